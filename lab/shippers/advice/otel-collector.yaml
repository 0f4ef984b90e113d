- name: retry-for-ever
  scenarios: [outage]
  cause: The Kafka exporter drops a batch after 300 s of retries, and refuses new ones when its queue has 1,000.
  config: |
    exporters:
      kafka:
        retry_on_failure:
          max_elapsed_time: 0
        sending_queue:
          block_on_overflow: true
  note: With a full queue the Collector then stops reading, and the lines wait in the log files until the kubelet removes those.

- name: state-on-disk
  scenarios: [rolling-update, update-full-log, update-in-outage, kill-in-outage, backlog, deleted-pods-then-update]
  cause: Offsets and queue are in memory, so a restart empties the queue and skips to the end of each file, and a full queue drops lines.
  config: |
    extensions:
      file_storage:
        directory: /var/lib/otelcol
        compaction:
          on_rebound: true
          directory: /var/lib/otelcol
    receivers:
      file_log:
        start_at: beginning
        storage: file_storage
    exporters:
      kafka:
        retry_on_failure:
          max_elapsed_time: 0
        sending_queue:
          storage: file_storage
          block_on_overflow: true
          sizer: bytes
          queue_size: 1000000000
    service:
      extensions:
        - file_storage
  values: |
    command:
      extraArgs: [--feature-gates=stanza.synchronousLogEmitter]
    presets:
      logsCollection:
        storeCheckpoints: true
    config:
      extensions:
        file_storage:
          compaction:
            on_rebound: true
            directory: /var/lib/otelcol
      receivers:
        filelog:
          start_at: beginning
      exporters:
        kafka:
          retry_on_failure:
            max_elapsed_time: 0
          sending_queue:
            storage: file_storage
            block_on_overflow: true
            sizer: bytes
            queue_size: 1000000000
  optional: [sizer, queue_size, on_rebound]
  without_batch_processor: true
  state_folder: /var/lib/otelcol
  note: >-
    Lines that wait in memory before the queue die with the process. So remove the `batch` processor from the logs pipelines, keep all
    other processors, and run the Collector with the alpha option `--feature-gates=stanza.synchronousLogEmitter`, which the `container`
    operator obeys only in versions since May 2026. 1 GB holds an outage of about 2.5 hours at 100 KB of records a second; after that
    the Collector stops reading. Its user must be able to write to the folder: with `storeCheckpoints` the chart runs it as root, unless
    you set a `securityContext`.

- name: join-long-lines
  scenarios: [long-lines, oversized-line]
  cause: >-
    Only the `container` operator joins the pieces of a long line, up to `max_log_size`, and a batch is one Kafka message, so all of
    it is dropped if it exceeds 1 MB.
  config: |
    receivers:
      file_log:
        include_file_path: true
        operators:
          - type: container
            max_log_size: 524288
    exporters:
      kafka:
        sending_queue:
          batch:
            sizer: bytes
            min_size: 1
            max_size: 900000
  values: |
    presets:
      logsCollection:
        maxRecombineLogSize: 524288
    config:
      exporters:
        kafka:
          sending_queue:
            batch:
              sizer: bytes
              min_size: 1
              max_size: 900000
  note: A line above 512 KiB arrives in pieces. `max_size` measures protobuf, so choose a lower one for the larger encoding `otlp_json`.

- name: no-topic-ids
  scenarios: [topic-recreated]
  cause: The Kafka client refuses a topic whose ID has changed, until the Collector is restarted.
  config: |
    exporters:
      kafka:
        protocol_version: 2.7.0
  note: Topic IDs came with version 2.8 of the protocol, so an older version identifies a topic by its name.

- name: keep-offsets
  outputs: other
  scenarios: [rolling-update, update-full-log]
  cause: The offsets are in memory, so a new process skips to the end of each file.
  config: |
    extensions:
      file_storage:
        directory: /var/lib/otelcol
    receivers:
      file_log:
        start_at: beginning
        storage: file_storage
    service:
      extensions:
        - file_storage
  values: |
    presets:
      logsCollection:
        storeCheckpoints: true
    config:
      receivers:
        filelog:
          start_at: beginning
  state_folder: /var/lib/otelcol
  note: The offsets are ahead of the destination, so a restart still loses the lines that wait in memory.
