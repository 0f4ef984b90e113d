# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
extends: queries.yaml
name: default-timers
title: The cascade with Kubernetes' default grace period, tolerations and eviction rates
outage_s: 260
recovery_s: 780
stop_early: true
workload:
  # The flood must outlast the grace period and the toleration. Use five times the backlog that a run of queries.yaml chooses on your machine.
  backlog_s: 5000
shape:
  pods_weight: 275          # This imitates a kernel before 6.18, which gives a starved kubelet no CPU beyond its weight.
  node_grace_period_s: 40   # This was the default in 2019.
kubernetes:
  toleration_s: 300
  node_eviction_rate: 0.1
  unhealthy_zone_threshold: 0.55
  large_cluster_size_threshold: 0   # The lab's seven nodes count as a large cluster. With the default of 50, they are a small one.
