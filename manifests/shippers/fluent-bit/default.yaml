# This config keeps Fluent Bit's defaults for buffers, retries and time-outs.
pipeline:
  inputs:
    - name: tail
      path: ${LOG_FILE}
      read_from_head: true
      refresh_interval: 1
  outputs:
    - name: kafka
      match: "*"
      brokers: ${KAFKA}
      topics: ${KAFKA_TOPIC}
