# Each entry has the fields of PlannedFix. It applies only to a Kafka output, unless it has `outputs: all`.
- name: commit-before-ack
  scenarios: [outage, update-in-outage, kill-in-outage, topic-recreated]
  cause: >-
    syslog-ng counts a line as sent once librdkafka has it, and librdkafka drops it after 300 s, when the process ends, or when the
    topic is gone.
  lines: |
    kafka-c(
      sync-send(yes)
      batch-lines(1000)
      batch-timeout(500)
      config("transactional.id" => "logs-`NODE_NAME`")
    );
  note: >-
    Each batch becomes a Kafka transaction, and instances with the same `transactional.id` lock each other out. An unset variable is
    empty, so add `{name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}` to the container's `env`. Consumers need
    `isolation.level=read_committed`. The persist file must be on a hostPath volume.

- name: disk-buffer
  scenarios: [backlog]
  cause: When its queue is full, syslog-ng drops lines, or with flow control stops reading until the kubelet has removed the file.
  lines: |
    kafka-c(
      disk-buffer(
        reliable(yes)
        disk-buf-size(1073741824)
        dir("/var/lib/syslog-ng")
      )
    );
  note: Mount a hostPath volume at /var/lib/syslog-ng. The log path also needs `flags(flow-control)`.

- name: join-long-lines
  outputs: all
  scenarios: [long-lines]
  cause: The runtime splits a line every 16 KB, and syslog-ng has no parser that joins the pieces.
  lines: |
    wildcard-file(
      log-msg-size(900000)
      multi-line-mode(prefix-suffix)
      multi-line-prefix('^$')
      multi-line-suffix('^(?!\S+ std(?:out|err) P ).*')
    );
    rewrite { subst('\n\S+ std(?:out|err) [PF] ', "", value("MESSAGE") flags(global)); };
  note: The rewrite rule goes between source and destination. A line above 900 KB arrives in pieces.
