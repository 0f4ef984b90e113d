# This Loki listens on loopback, and sends no usage reports. It has the default limits for pushes; those for queries are raised.
analytics: {reporting_enabled: false}
server: {http_listen_address: 127.0.0.1, grpc_listen_address: 127.0.0.1, log_level: warn}
common:
  instance_addr: 127.0.0.1
  path_prefix: loki-data
  replication_factor: 1
  ring: {kvstore: {store: inmemory}}
  storage: {filesystem: {chunks_directory: loki-data/chunks, rules_directory: loki-data/rules}}
schema_config:
  configs: [{from: "2020-01-01", store: tsdb, object_store: filesystem, schema: v13, index: {prefix: index_, period: 24h}}]
querier: {query_ingesters_within: 0s}
limits_config: {max_entries_limit_per_query: 10000, split_queries_by_interval: 0s}
