- name: no-message-timeout
  scenarios: [outage]
  cause: Fluent Bit counts a line as sent once librdkafka has it, and librdkafka drops it after 300 s.
  config: |
    pipeline:
      outputs:
        - name: kafka
          rdkafka.message.timeout.ms: 0
          retry_limit: no_limits
  note: >-
    Waiting lines then stay in memory, so keep a `mem_buf_limit` on the input, or buffer on disk. Fluent Bit logs each line that
    librdkafka drops as `message delivery failed`.

- name: read-from-head
  scenarios: [rolling-update, update-full-log, update-in-outage, kill-in-outage]
  cause: A new process skips the lines that the old one had not read, or that were still in librdkafka's memory.
  config: |
    pipeline:
      inputs:
        - name: tail
          read_from_head: true
          db: /var/lib/fluent-bit/tail.db
      outputs:
        - name: kafka
          retry_limit: no_limits
          rdkafka.queue.buffering.max.messages: 10000
  optional: [db]
  state_folder: /var/lib/fluent-bit
  note: >-
    A restart during an outage still loses the lines in librdkafka's queue, here up to 10,000, because the offset in `db` is ahead of
    Kafka. You can accept that, or leave `db` out. Without it, every restart sends each container's current log file again: about
    500 MiB on a node with 100 half-full logs, and that much for each restart of a crash loop. Lines whose file is gone are still lost.

- name: disk-buffer
  scenarios: [backlog]
  cause: >-
    When librdkafka's queue of 100,000 lines is full, Fluent Bit drops chunks after one retry, or stops reading until the kubelet has
    removed the file. It can also miss a log that is rotated within its 60 s between scans.
  config: |
    service:
      storage.path: /var/lib/fluent-bit
      scheduler.base: 1
      scheduler.cap: 10
    pipeline:
      inputs:
        - name: tail
          storage.type: filesystem
          refresh_interval: 1
          rotate_wait: 60
      outputs:
        - name: kafka
          retry_limit: no_limits
          storage.total_limit_size: 1G
          queue_full_retries: 0
          rdkafka.message.timeout.ms: 0
  state_folder: /var/lib/fluent-bit
  note: >-
    At the limit, Fluent Bit drops the oldest lines. 1 GB holds an outage of about 2.5 hours at 100 KB of records a second. Choose a
    limit that the node's disk has room for, because Kubernetes does not limit a hostPath volume.

- name: frequent-scan
  outputs: all
  scenarios: [short-lived-pods, fast-rotation]
  cause: Fluent Bit looks for new files every 60 s, and a log that is deleted or rotated sooner is gone before that.
  config: |
    pipeline:
      inputs:
        - name: tail
          refresh_interval: 1
  note: A log that exists for less than a second can still be missed.

- name: join-long-lines
  outputs: all
  scenarios: [long-lines]
  cause: The runtime splits a line every 16 KB, and only the `cri` parser joins the pieces.
  config: |
    pipeline:
      inputs:
        - name: tail
          multiline.parser: docker, cri
          skip_long_lines: on

- name: let-the-broker-refuse
  scenarios: [oversized-line]
  cause: When librdkafka refuses a line as too large, Fluent Bit drops the rest of that line's chunk.
  config: |
    pipeline:
      outputs:
        - name: kafka
          rdkafka.message.max.bytes: 50000000
  note: The broker then refuses only that line, and no metric counts it.

- name: unknown-topic
  scenarios: [topic-recreated]
  cause: librdkafka discards its queued lines when the topic is gone, and Fluent Bit has already counted them as sent.
  note: >-
    Stop the shipper before you delete a topic, or accept the loss. `rdkafka.topic.metadata.propagation.max.ms` only helps in the
    first hour of a process.

- name: keep-offsets
  outputs: other
  scenarios: [rolling-update, update-full-log]
  cause: A new process starts at the end of each file, and so skips the lines that the old one had not read.
  config: |
    pipeline:
      inputs:
        - name: tail
          read_from_head: true
          db: /var/lib/fluent-bit/tail.db
  state_folder: /var/lib/fluent-bit
  note: The offset in `db` is ahead of the destination, so a restart still loses the lines that wait in memory.
