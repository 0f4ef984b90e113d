# These values give the official chart (fluent/fluent-bit) the settings of lossless.yaml, which explains why there is no `db`.
# Each text replaces the chart's, so it repeats the chart's own settings.
config:
  service: |
    [SERVICE]
        Daemon Off
        Flush {{ .Values.flush }}
        Log_Level {{ .Values.logLevel }}
        Parsers_File /fluent-bit/etc/parsers.conf
        Parsers_File /fluent-bit/etc/conf/custom_parsers.conf
        HTTP_Server On
        HTTP_Listen 0.0.0.0
        HTTP_Port {{ .Values.metricsPort }}
        Health_Check On
        scheduler.cap 60
        storage.path /var/lib/fluent-bit
  inputs: |
    [INPUT]
        Name tail
        Path /var/log/containers/*.log
        multiline.parser docker, cri
        Tag kube.*
        Mem_Buf_Limit 5MB
        Skip_Long_Lines On
        read_from_head true
        storage.type filesystem
        rotate_wait 60
        refresh_interval 1

    [INPUT]
        Name systemd
        Tag host.*
        Systemd_Filter _SYSTEMD_UNIT=kubelet.service
        Read_From_Tail On
  outputs: |
    [OUTPUT]
        Name kafka
        Match kube.*
        Brokers kafka.example.com:9092
        Topics fluent-bit-lossless
        retry_limit no_limits
        rdkafka.message.timeout.ms 0
        queue_full_retries 0
        rdkafka.queue.buffering.max.messages 10000
        storage.total_limit_size 1G
        rdkafka.message.max.bytes 50000000
# Fluent Bit sends every chunk that it finds in its buffer, so each release needs its own folder on the node.
env:
  - {name: STATE_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - {name: STATE_RELEASE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app.kubernetes.io/instance']"}}}
extraVolumes:
  - {name: state, hostPath: {path: /var/lib/log-shipper/fluent-bit, type: DirectoryOrCreate}}
extraVolumeMounts:
  - {name: state, mountPath: /var/lib/fluent-bit, subPathExpr: $(STATE_NAMESPACE)/$(STATE_RELEASE)}
