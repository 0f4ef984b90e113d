# These values give the official chart (fluent/fluent-bit) a Kafka output, and change nothing else.
config:
  outputs: |
    [OUTPUT]
        Name kafka
        Match kube.*
        Brokers kafka.example.com:9092
        Topics fluent-bit
