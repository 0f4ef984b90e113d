# This config buffers up to 1 GB on disk, and retries without a limit.
# Fluent Bit counts a line as sent once librdkafka has it, so a stored offset (`db`) would skip the lines that a restart finds in memory.
# Without one, every restart sends the current files again: about 500 MiB on a node with 100 half-full logs.
service:
  storage.path: ${STATE_DIR}/buffer
  scheduler.cap: 60
  http_server: on
  # The usual port stays free for another Fluent Bit in the same pod.
  http_port: 12020
pipeline:
  inputs:
    - name: tail
      path: ${LOG_FILE}
      read_from_head: true
      refresh_interval: 1
      rotate_wait: 60
      multiline.parser: docker, cri
      skip_long_lines: on
      storage.type: filesystem
      # With a buffer on disk, this unloads full chunks, so that retries have room. It does not stop the reading.
      mem_buf_limit: 32M
  outputs:
    - name: kafka
      match: "*"
      brokers: ${KAFKA}
      topics: ${KAFKA_TOPIC}
      retry_limit: no_limits
      # At this size the oldest lines are dropped. Without a limit, a long outage would fill the node's disk.
      storage.total_limit_size: 1G
      queue_full_retries: 0
      rdkafka.message.timeout.ms: 0
      # If the client refuses a line, Fluent Bit drops the rest of its chunk. If the broker does, only that line is lost.
      rdkafka.message.max.bytes: 50000000
      # A restart can still lose this many lines, if their file has been rotated or their pod deleted in the meantime.
      rdkafka.queue.buffering.max.messages: 10000
