# yaml-language-server: $schema=../experiment.schema.json
name: flood-only
title: A synthetic log burst as in log-burst, without the outage
hypothesis: >-
  A burst of log lines alone, met by a Kafka that never went away, leaves nodes Ready, pods in place and Consul fast.
seed: 20190115

# This control shows which failures come from the volume of the flood, and not from the backlog of an outage.
steady_s: 40
outage_s: 40
flood_s: 20
recovery_s: 300
metastable_after_s: 60

workload:
  pods: 10
  services: per-pod
  watches: 2000
  requests_per_s: 4
  lines_per_request: 150
  flood_lines_per_s: 7000
  through: balancer

shape:
  cap_multiple: 1.6
  cap_period_s: 0.5
  pods_weight: 120
  pinned: true
  core_cap_cores: 0.3
  consul_cap_multiple: 3.0
  node_grace_period_s: 20

faults: []

# The flood itself fires link 1; the question is which other links fire.
expected:
  verdict: deviated
  links: [1]
