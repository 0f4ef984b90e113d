receivers:
  file_log/pods:
    include: [/var/log/pods/*/*/*.log]
    include_file_path: true
    operators: [{type: container}]
processors:
  # This step must stay.
  transform/mask:
    log_statements: ['replace_pattern(log.body, "upstreams", "xxxxxxxxx")']
exporters:
  kafka/central:
    brokers: [kafka.example.com:9092]
    logs: {topic: pods}
service:
  pipelines:
    logs: {receivers: [file_log/pods], processors: [transform/mask], exporters: [kafka/central]}
