# yaml-language-server: $schema=../experiment.schema.json
name: baseline
title: The load of cascade for the same time, and nothing is broken
hypothesis: >-
  Without an outage, nodes stay Ready, pods stay where they are, Consul answers as fast as at the start,
  and every log line written is delivered.
seed: 20190115

# This is cascade without its fault, so a link that fires there and not here is caused by the outage.
steady_s: 30
outage_s: 60
flood_s: 60
recovery_s: 420
metastable_after_s: 60

workload:
  pods: 10
  services: per-pod
  requests_per_s: 4
  lines_per_request: 150
  backlog_nodes_share: 0.6
  drain_s: 90
  through: balancer

shape:
  cap_multiple: 2.4
  cap_period_s: 0.5
  pods_weight: 120
  pinned: true
  core_cap_cores: 0.3
  consul_cap_multiple: 3.0
  node_grace_period_s: 20

kubernetes:
  max_skew: 3

rest_of_pool:
  members: 41000

faults: []

expected:
  verdict: held
  links: []
