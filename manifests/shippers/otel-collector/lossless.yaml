# This config keeps offsets and queue on disk, retries without a time limit, and applies backpressure when the queue is full.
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
    sending_queue: {storage: file_storage, block_on_overflow: true, queue_size: 100000}
service:
  extensions: [file_storage]
  # Two Collectors in one pod would compete for the metrics port.
  telemetry: {metrics: {level: none}}
  pipelines:
    logs: {receivers: [file_log], exporters: [kafka]}
