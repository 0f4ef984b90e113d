# These values make the official chart (vector/vector) an agent that sends to OpenSearch, with TLS and a password.
# Buffers, retries and the interval between scans keep their defaults.
role: Agent
env:
  - name: OPENSEARCH_PASSWORD
    valueFrom:
      secretKeyRef: {name: opensearch-login, key: password}
customConfig:
  data_dir: /vector-data-dir
  sources:
    pods: {type: kubernetes_logs}
    own_metrics: {type: internal_metrics}
  transforms:
    parsed:
      type: remap
      inputs: [pods]
      source: |
        . = merge(., object(parse_json(.message) ?? {}) ?? {})
  sinks:
    opensearch:
      type: elasticsearch
      inputs: [parsed]
      endpoints: ["https://opensearch.example.com:9200"]
      auth: {strategy: basic, user: vector, password: "${OPENSEARCH_PASSWORD}"}
    metrics: {type: prometheus_exporter, inputs: [own_metrics], address: "0.0.0.0:9598"}
