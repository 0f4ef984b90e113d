# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
extends: cascade
name: long-flood
title: A flood of 25 minutes under Kubernetes' default timers
# Stock node alerts wait 15 minutes. lab/alerts/README.md names the settings that are still no defaults.
flood_s: 1500
recovery_s: 300
workload:
  drain_s: 1500   # The lab adapts the backlog and Kafka's pause to this.
shape:
  node_grace_period_s: 50
kubernetes:
  toleration_s: 300
  node_eviction_rate: 0.1
  unhealthy_zone_threshold: 0.55
  large_cluster_size_threshold: 50
  max_skew: 0
