# yaml-language-server: $schema=../experiment.schema.json
name: log-loss
title: Log shippers run side by side in a long Kafka outage, and their lost lines are counted
hypothesis: >-
  Nodes stay Ready and pods stay where they are, so every line that goes missing was lost by its shipper.
hypothesis_links: [3, 4]
seed: 20190115

# For a verdict on your own shipper, use lab shipper test. To run it next to the stock ones:
#   --set workload.deployment.path=fluent-bit.conf
# Stop Kafka instead of freezing it:
#   --set faults.0.fault=stop-broker
steady_s: 30
outage_s: 390     # Most shippers drop lines after 300 s.
recovery_s: 90    # Filebeat waits up to 60 s between retries.
metastable_after_s: 60

workload:
  pods: 5
  requests_per_s: 20
  lines_per_request: 30   # At 120 lines a second, the kubelet rotates a pod's stdout log (10 MiB) during the outage.
  consul_and_vault: false
  shipper: rsyslog
  compared_shippers:
    - rsyslog
    - rsyslog-daemonset
    - filebeat
    - filebeat-lossless
    - fluent-bit
    - fluent-bit-lossless
    - otel-collector
    - otel-collector-lossless
    - syslog-ng
    - syslog-ng-lossless
    - filebeat-daemonset
    - filebeat-lossless-daemonset
    - fluent-bit-daemonset
    - fluent-bit-lossless-daemonset
    - otel-collector-daemonset
    - otel-collector-lossless-daemonset
    - syslog-ng-daemonset
    - syslog-ng-lossless-daemonset

shape:
  capped: false

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 390

expected:
  verdict: held
  links: [0, 1]
