# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
name: default-timers
title: The cascade with Kubernetes' default grace period, tolerations and eviction rates
hypothesis: >-
  While Kafka is away and after it is back, nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]
seed: 20190115
steady_s: 30
outage_s: 260
flood_s: 60
recovery_s: 780
metastable_after_s: 60
stop_early: true
workload:
  pods: 10
  services: per-pod
  watches: 2000
  requests_per_s: 4
  lines_per_request: 150
  # The flood must outlast the grace period and the toleration. Use five times the backlog that a run of queries.yaml chooses on your machine.
  backlog_s: 5000
  through: balancer
shape:
  cap_multiple: 2.4
  cap_period_s: 0.5
  pods_weight: 275          # This imitates a kernel before 6.18, which gives a starved kubelet no CPU beyond its weight.
  pinned: true
  core_cap_cores: 0.3
  consul_cap_multiple: 3.0
  node_grace_period_s: 40   # This was the default in 2019.
kubernetes:
  toleration_s: 300
  node_eviction_rate: 0.1
  unhealthy_zone_threshold: 0.55
  large_cluster_size_threshold: 0   # The lab's seven nodes count as a large cluster. With the default of 50, they are a small one.
faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 260
expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
