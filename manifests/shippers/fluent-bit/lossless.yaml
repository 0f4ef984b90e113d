# This config survives an outage of Kafka. A kill still loses the lines that librdkafka holds in memory.
service:
  storage.path: ${STATE_DIR}/buffer
pipeline:
  inputs:
    - name: tail
      path: ${LOG_FILE}
      read_from_head: true
      refresh_interval: 1
      db: ${STATE_DIR}/tail.db
      storage.type: filesystem
      rotate_wait: 60
  outputs:
    - name: kafka
      match: "*"
      brokers: ${KAFKA}
      topics: ${KAFKA_TOPIC}
      retry_limit: no_limits
      # By default, librdkafka drops a line after 300 s, and Fluent Bit does not send it again.
      rdkafka.message.timeout.ms: 0
