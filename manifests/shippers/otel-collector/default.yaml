# This config keeps the Collector's defaults for queues, retries and time-outs.
receivers:
  file_log:
    include: ["${env:LOG_FILE}"]
    start_at: beginning
exporters:
  kafka:
    brokers: ["${env:KAFKA}"]
    logs: {topic: "${env:KAFKA_TOPIC}"}
service:
  # Two Collectors in one pod would compete for the metrics port.
  telemetry: {metrics: {level: none}}
  pipelines:
    logs: {receivers: [file_log], exporters: [kafka]}
