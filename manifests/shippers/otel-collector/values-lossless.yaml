# These values give the official chart (open-telemetry/opentelemetry-collector) the settings of lossless.yaml, which explains them.
mode: daemonset
image:
  repository: otel/opentelemetry-collector-contrib
command:
  # Without this, a file's offset is stored while its lines are still in memory.
  extraArgs: [--feature-gates=stanza.synchronousLogEmitter]
presets:
  logsCollection:
    enabled: true
    # The chart keeps the state in the node's /var/lib/otelcol, so only one release on a node may turn this on.
    storeCheckpoints: true
    maxRecombineLogSize: 524288
config:
  extensions:
    file_storage:
      fsync: true
      compaction: {on_rebound: true, directory: /var/lib/otelcol}
  receivers:
    filelog:
      start_at: beginning
      retry_on_failure: {enabled: true, max_elapsed_time: 0}
  exporters:
    kafka:
      brokers: [kafka.example.com:9092]
      logs: {topic: otel-collector-lossless}
      protocol_version: 2.7.0
      retry_on_failure:
        max_elapsed_time: 0
      sending_queue:
        storage: file_storage
        block_on_overflow: true
        sizer: bytes
        queue_size: 1000000000
        batch: {sizer: bytes, min_size: 1, max_size: 900000, flush_timeout: 200ms}
  service:
    pipelines:
      logs:
        # The chart's `batch` processor would hold lines in memory before the queue. This list replaces yours, so add your own processors.
        processors: [memory_limiter]
        exporters: [kafka]
# Shipping logs needs none of the chart's host ports. Without them, this release can run next to another one.
ports:
  otlp: {enabled: false}
  otlp-http: {enabled: false}
  jaeger-compact: {enabled: false}
  jaeger-thrift: {enabled: false}
  jaeger-grpc: {enabled: false}
  zipkin: {enabled: false}
