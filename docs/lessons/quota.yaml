# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
extends: queries.yaml
name: quota
title: A real shipper sends its backlog under a quota on Kafka
workload:
  backlog_s: 310
shape:
  cap_multiple: 2.1
  pods_weight: 96
  adapt: false
  kubelet_housekeeping_s: 2
kafka:
  quota: true
expected:
  verdict: held
