# This config keeps offsets and queue on disk, retries without a time limit, and applies backpressure when the queue is full.
# Start the Collector with --feature-gates=stanza.synchronousLogEmitter, or a kill can lose the lines of the last 0.1 s.
# These settings need version 0.130.0 or later.
extensions:
  file_storage:
    directory: ${env:STATE_DIR}
    # Without this, a power loss can damage the file, and the Collector then crashes at each start.
    fsync: true
    # Without compaction, the queue's file keeps its largest size.
    compaction: {on_rebound: true, directory: "${env:STATE_DIR}"}
receivers:
  file_log:
    include: ["${env:LOG_FILE}"]
    start_at: beginning
    storage: file_storage
    retry_on_failure: {enabled: true, max_elapsed_time: 0}
    include_file_path: true
    operators:
      # This joins the pieces of a long line. A sidecar's file is not in the runtime's format.
      - type: container
        if: 'not (attributes["log.file.path"] startsWith "/var/log/app/")'
        add_metadata_from_filepath: false
        max_log_size: 524288
exporters:
  kafka:
    brokers: ["${env:KAFKA}"]
    logs: {topic: "${env:KAFKA_TOPIC}"}
    # This version has no topic IDs, so the client accepts a topic that was created again.
    protocol_version: 2.7.0
    retry_on_failure: {max_elapsed_time: 0}
    sending_queue:
      storage: file_storage
      block_on_overflow: true
      sizer: bytes
      queue_size: 1000000000
      # A batch is one Kafka message, which may have 1 MB.
      batch: {sizer: bytes, min_size: 1, max_size: 900000, flush_timeout: 200ms}
service:
  extensions: [file_storage]
  telemetry:
    metrics:
      # The usual port stays free for another Collector in the same pod.
      readers: [{pull: {exporter: {prometheus: {host: 0.0.0.0, port: 18888}}}}]
  pipelines:
    logs: {receivers: [file_log], exporters: [kafka]}
