# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: baseline
title: The load of cascade for the same time, and nothing is broken
hypothesis: >-
  Without an outage, nodes stay Ready, pods stay where they are, Consul answers as fast as at the start,
  and every log line written is delivered.
hypothesis_links: []

# This is cascade without its fault, so a link that fires there and not here is caused by the outage.
workload:
  backlog_s: 0

faults: []

expected:
  verdict: held
  links: []
