# yaml-language-server: $schema=../experiment.schema.json
extends: log-burst
name: flood-only
title: A synthetic log burst as in log-burst, without the outage
hypothesis: >-
  A burst of log lines alone, met by a Kafka that never went away, leaves nodes Ready, pods in place and Consul fast.
hypothesis_links: []

# This control shows which failures come from the volume of the flood, and not from the backlog of an outage.
faults: []

# The flood itself fires link 1; the question is which other links fire.
expected:
  verdict: deviated
  links: [1]
