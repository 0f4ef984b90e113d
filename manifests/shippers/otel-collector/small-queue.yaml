# This config keeps offsets and a small queue on disk, so the Collector stops reading a few seconds into an outage.
extensions:
  file_storage: {directory: "${env:STATE_DIR}"}
receivers:
  file_log:
    include: ["${env:LOG_FILE}"]
    start_at: beginning
    storage: file_storage
    retry_on_failure: {enabled: true, max_elapsed_time: 0}
exporters:
  kafka:
    brokers: ["${env:KAFKA}"]
    logs: {topic: "${env:KAFKA_TOPIC}"}
    retry_on_failure: {max_elapsed_time: 0}
    sending_queue: {storage: file_storage, block_on_overflow: true, queue_size: 10}
service:
  extensions: [file_storage]
  # Two Collectors in one pod would compete for the metrics port.
  telemetry: {metrics: {level: none}}
  pipelines:
    logs: {receivers: [file_log], exporters: [kafka]}
