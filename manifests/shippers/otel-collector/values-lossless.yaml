# These values give the official chart (open-telemetry/opentelemetry-collector) the settings of lossless.yaml, which explains them.
mode: daemonset
image:
  repository: otel/opentelemetry-collector-contrib
command:
  # Without this, a file's offset is stored while its lines are still in memory.
  extraArgs: [--feature-gates=stanza.synchronousLogEmitter]
presets:
  logsCollection:
    enabled: true
    maxRecombineLogSize: 524288
config:
  extensions:
    file_storage:
      directory: /var/lib/otelcol
      fsync: true
      compaction: {on_rebound: true, directory: /var/lib/otelcol}
  receivers:
    filelog:
      start_at: beginning
      storage: file_storage
      retry_on_failure: {enabled: true, max_elapsed_time: 0}
  exporters:
    kafka:
      brokers: [kafka.example.com:9092]
      logs: {topic: otel-collector-lossless}
      protocol_version: 2.7.0
      retry_on_failure:
        max_elapsed_time: 0
      sending_queue:
        storage: file_storage
        block_on_overflow: true
        sizer: bytes
        queue_size: 1000000000
        batch: {sizer: bytes, min_size: 1, max_size: 900000, flush_timeout: 200ms}
  service:
    extensions: [health_check, file_storage]
    pipelines:
      logs:
        # The chart's `batch` processor would hold lines in memory before the queue. This list replaces yours, so add your own processors.
        processors: [memory_limiter]
        exporters: [kafka]
# The chart's `storeCheckpoints` would give all releases the same folder on the node. Only root can write to a new one.
securityContext: {runAsUser: 0}
extraEnvs:
  - {name: STATE_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - {name: STATE_RELEASE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['app.kubernetes.io/instance']"}}}
extraVolumes:
  - {name: state, hostPath: {path: /var/lib/log-shipper/otel-collector, type: DirectoryOrCreate}}
extraVolumeMounts:
  - {name: state, mountPath: /var/lib/otelcol, subPathExpr: $(STATE_NAMESPACE)/$(STATE_RELEASE)}
# Shipping logs needs none of the chart's host ports. Without them, this release can run next to another one.
ports:
  otlp: {enabled: false}
  otlp-http: {enabled: false}
  jaeger-compact: {enabled: false}
  jaeger-thrift: {enabled: false}
  jaeger-grpc: {enabled: false}
  zipkin: {enabled: false}
