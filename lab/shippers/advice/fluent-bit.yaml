- name: no-message-timeout
  scenarios: [outage]
  cause: Fluent Bit counts a line as sent once librdkafka has it, and librdkafka drops it after 300 s.
  config: |
    pipeline:
      outputs:
        - name: kafka
          rdkafka.message.timeout.ms: 0
          retry_limit: no_limits

- name: read-from-head
  scenarios: [rolling-update, update-in-outage, kill-in-outage]
  cause: A new process skips the lines that the old one had not read, or that were still in librdkafka's memory.
  config: |
    pipeline:
      inputs:
        - name: tail
          read_from_head: true
  remove: [db]
  note: >-
    Every restart then sends the current log files again. With `db` there are no such duplicates, but a restart during an outage
    loses up to `rdkafka.queue.buffering.max.messages` lines, because the stored offset is ahead of Kafka.

- name: disk-buffer
  scenarios: [backlog]
  cause: When its queue is full, Fluent Bit drops chunks after one retry, or stops reading until the kubelet has removed the file.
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
          queue_full_retries: 0
          rdkafka.message.timeout.ms: 0
  state_folder: /var/lib/fluent-bit
  note: The buffer grows for as long as Kafka is away.

- name: frequent-scan
  scenarios: [short-lived-pods]
  cause: Fluent Bit looks for new files every 60 s, and a short-lived pod's log is gone before that.
  config: |
    pipeline:
      inputs:
        - name: tail
          refresh_interval: 1
  note: A log that exists for less than a second can still be missed.

- name: join-long-lines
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
