# These values give the official chart (fluent/fluent-bit) the settings of lossless.yaml, which explains why there is no `db`.
config:
  service: |
    [SERVICE]
        Flush 1
        Parsers_File /fluent-bit/etc/parsers.conf
        HTTP_Server On
        HTTP_Port {{ .Values.metricsPort }}
        Health_Check On
        storage.path /var/lib/fluent-bit
        storage.max_chunks_up 32
        scheduler.base 1
        scheduler.cap 10
  inputs: |
    [INPUT]
        Name tail
        Path /var/log/containers/*.log
        Tag kube.*
        multiline.parser docker, cri
        Skip_Long_Lines On
        Read_from_Head true
        Refresh_Interval 1
        Rotate_Wait 60
        storage.type filesystem
  outputs: |
    [OUTPUT]
        Name kafka
        Match kube.*
        Brokers kafka.example.com:9092
        Topics fluent-bit-lossless
        Retry_Limit no_limits
        storage.total_limit_size 1G
        queue_full_retries 0
        rdkafka.message.timeout.ms 0
        rdkafka.message.max.bytes 50000000
        rdkafka.queue.buffering.max.messages 10000
extraVolumes:
  - {name: state, hostPath: {path: /var/lib/fluent-bit, type: DirectoryOrCreate}}
extraVolumeMounts:
  - {name: state, mountPath: /var/lib/fluent-bit}
