# yaml-language-server: $schema=../experiment.schema.json
name: shared-runtime
title: Kafka is away for four minutes while pods come and go, on nodes with a Docker daemon
hypothesis: >-
  While Kafka is away, nodes that have CPU to spare stop and start pods as before and stay Ready.
hypothesis_links: [2, 3, 4]
seed: 20190115
adaptable: [expected.verdict, expected.links]

# Control arm, with another way to ship the logs:
# --set shape.runtime=containerd --set workload.shipper=rsyslog-daemonset --set expected.verdict=held --set expected.links=[0]
#
# This takes longer than cascade, because a kubelet reports its node as not Ready only after 3 minutes without a list of containers.
steady_s: 20
outage_s: 255         # This covers 45 s until the churn, those 3 minutes, and the evictions.
recovery_s: 90
metastable_after_s: 60

workload:
  pods: 15
  requests_per_s: 10
  shipper: docker-fluentd

shape:
  runtime: dockerd
  cap_multiple: 3.5   # The nodes must not be short of CPU, and more does not fit on 2 cores.
  core_cap_cores: 0.3

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 255
  - fault: churn-pods   # Two pods of each node are replaced, as in a normal deployment.
    inject_at_s: 45     # By then every container's log is blocked on the collector.
    heal_at_s: 255
    pods_low: 5
    pods_high: 15
    half_period_s: 60

expected:
  verdict: deviated
  links: [0, 2, 3, 4]
