# These values make the official chart (open-telemetry/opentelemetry-collector) ship the pods' logs to Kafka, and change nothing else.
mode: daemonset
image:
  repository: otel/opentelemetry-collector-contrib
presets:
  logsCollection:
    enabled: true
config:
  exporters:
    kafka:
      brokers: [kafka.example.com:9092]
      logs: {topic: otel-collector}
  service:
    pipelines:
      logs:
        exporters: [kafka]
