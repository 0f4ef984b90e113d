# This config reads on during an outage, into a queue on disk, so that rotation cannot delete unread lines.
filebeat.inputs:
  - type: filestream
    id: app
    # The star also matches the files that the kubelet has rotated. With Docker, the files are links.
    paths: ["${LOG_FILE}*"]
    prospector.scanner: {symlinks: true, exclude_files: ['\.(gz|tmp)$']}
queue.disk: {max_size: 1GB}
output.kafka:
  hosts: ["${KAFKA}"]
  topic: ${KAFKA_TOPIC}
  required_acks: -1
