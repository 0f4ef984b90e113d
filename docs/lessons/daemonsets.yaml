# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
extends: queries.yaml
name: daemonsets
title: A real shipper sends the logs of 10 minutes
recovery_s: 120
workload:
  late_lines_s: 30
shape:
  cap_multiple: 2.1
  pods_weight: 96
