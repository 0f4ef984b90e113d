# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
extends: daemonsets.yaml
name: lossless
title: A real shipper sends the logs of 30 minutes
outage_s: 150
workload:
  backlog_s: 30m
