# These are the values of values.yaml with a processor that masks card numbers, and a word of the lab's lines so that a run shows it.
mode: daemonset
image:
  repository: otel/opentelemetry-collector-contrib
presets:
  logsCollection:
    enabled: true
config:
  processors:
    transform/mask:
      log_statements:
        - replace_pattern(log.body, "[0-9]{16}", "****")
        - replace_pattern(log.body, "upstreams", "xxxxxxxxx")
  exporters:
    kafka:
      brokers: [kafka.example.com:9092]
      logs: {topic: otel-collector}
  service:
    pipelines:
      logs:
        processors: [memory_limiter, transform/mask, batch]
        exporters: [kafka]
