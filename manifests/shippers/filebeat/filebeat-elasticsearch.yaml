# This config sends to Elasticsearch, and keeps Filebeat's defaults for its queue, retries, compression and index.
filebeat.inputs:
  - type: filestream
    id: app
    # The star also matches the files that the kubelet has rotated. With Docker, the files are links.
    paths: ["${LOG_FILE}*"]
    prospector.scanner: {symlinks: true, exclude_files: ['\.(gz|tmp)$']}
output.elasticsearch:
  hosts: ["http://elasticsearch.example.com:9200"]
