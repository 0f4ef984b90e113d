# yaml-language-server: $schema=../experiment.schema.json
name: ordinary-day
title: Pods are replaced one at a time, and Kafka is away for 10 s
hypothesis: >-
  During a rolling update and a short outage of Kafka, nodes stay Ready, no pod is evicted,
  and Consul, Vault, the load balancer and the deploys keep working.
hypothesis_links: [3, 4, 5, 6, 7, 8, 9, 10]   # The outage is injected, and a starting pod fills its node for a while.
seed: 20190115

# This is the control of cascade: the same platform and load, with what happens on any day.
steady_s: 30
outage_s: 330     # The faults are active in this phase. A pod takes 20 to 70 s to start on a capped node.
recovery_s: 45
metastable_after_s: 45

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

faults:
  - fault: pause-broker
    inject_at_s: 160
    heal_at_s: 170
  - fault: rolling-update
    inject_at_s: 0
    heal_at_s: 330
    pause_s: 2

expected:
  verdict: held
  links: []
