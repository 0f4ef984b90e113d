# These values give the chart that Fluent Bit's makers recommend (fluent/fluent-bit-collector) a Kafka output, and change nothing else.
config:
  pipeline:
    outputs:
      - name: kafka
        match: "kube.*"
        brokers: kafka.example.com:9092
        topics: fluent-bit-collector
