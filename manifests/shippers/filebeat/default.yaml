# This config keeps Filebeat's defaults for its queue, retries, compression and encoding. It stops reading at 3,200 queued lines.
filebeat.inputs:
  - type: filestream
    id: app
    # The star also matches the files that the kubelet has rotated. With Docker, the files are links.
    paths: ["${LOG_FILE}*"]
    prospector.scanner: {symlinks: true, exclude_files: ['\.(gz|tmp)$']}
output.kafka:
  hosts: ["${KAFKA}"]
  topic: ${KAFKA_TOPIC}
