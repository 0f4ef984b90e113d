# This config reads on during an outage, into a queue on disk, so that the kubelet cannot remove unread lines.
filebeat.inputs:
  - type: filestream
    id: containers
    # The star also matches the files that the kubelet has rotated. With Docker, the files are links.
    paths: ["${LOG_FILE}*"]
    prospector.scanner.symlinks: true
    prospector.scanner.exclude_files: ['\.(gz|tmp)$', '^/var/log/app/']
    prospector.scanner.check_interval: 500ms
    prospector.scanner.fingerprint.length: 64
    close.on_state_change.removed: false
    parsers:
      - container: {stream: all}
  # A sidecar's file is not in the runtime's format.
  - type: filestream
    id: app
    paths: ["${LOG_FILE}*"]
    prospector.scanner.include_files: ['^/var/log/app/']
queue.disk: {max_size: 1GB}
output.kafka:
  hosts: ["${KAFKA}"]
  topic: ${KAFKA_TOPIC}
  # This waits for all replicas. The lab has one broker, so it cannot test that.
  required_acks: -1
# The usual port stays free for another Filebeat in the same pod.
http: {enabled: true, host: 0.0.0.0, port: 15066}
