# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
name: daemonsets
title: A real shipper sends the logs of 10 minutes
hypothesis: >-
  While Kafka is away and after it is back, nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]
seed: 20190115
steady_s: 30
outage_s: 60
flood_s: 60
recovery_s: 120
metastable_after_s: 60
workload:
  pods: 10
  services: per-pod
  watches: 2000
  requests_per_s: 4
  lines_per_request: 150
  backlog_s: 600
  through: balancer
  late_lines_s: 30
shape:
  cap_multiple: 2.1
  cap_period_s: 0.5
  pinned: true
  core_cap_cores: 0.3
  consul_cap_multiple: 3.0
  node_grace_period_s: 20
faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 60
expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
