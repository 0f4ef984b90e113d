# These values make the official chart (open-telemetry/opentelemetry-collector) ship the pods' logs with OTLP over gRPC, and change
# nothing else.
mode: daemonset
image:
  repository: otel/opentelemetry-collector-contrib
presets:
  logsCollection:
    enabled: true
config:
  exporters:
    otlp:
      endpoint: otlp.example.com:4317
  service:
    pipelines:
      logs:
        exporters: [otlp]
