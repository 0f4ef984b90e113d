- name: keep-files-open
  outputs: all
  scenarios: [backlog, deleted-pods]
  cause: Filebeat stops reading at 3,200 queued lines, and this config closes a file with its unread lines when the kubelet removes it.
  config: |
    queue.disk:
      max_size: 1GB
    filebeat.inputs:
      - type: filestream
        close.on_state_change.removed: false
        prospector.scanner.check_interval: 500ms
  note: The queue is in Filebeat's data folder (`path.data`), which must be a hostPath volume.

- name: frequent-scan
  outputs: all
  scenarios: [short-lived-pods]
  cause: Filebeat looks for new files every 10 s, and ignores a file until it has 1,024 bytes.
  config: |
    filebeat.inputs:
      - type: filestream
        close.on_state_change.removed: false
        prospector.scanner.check_interval: 500ms
        prospector.scanner.fingerprint.length: 64
  note: A new fingerprint length makes Filebeat send the existing files once more.

- name: join-long-lines
  outputs: all
  scenarios: [long-lines]
  cause: The runtime splits a line every 16 KB, and only the `container` parser joins the pieces.
  config: |
    filebeat.inputs:
      - type: filestream
        parsers:
          - container:
              stream: all
