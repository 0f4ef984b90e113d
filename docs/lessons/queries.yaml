# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
extends: cascade
name: queries
title: The cascade, with blocking queries as the load on Consul

# Unlike cascade, this has no stand-in for the rest of the pool, no max_skew, and a longer flood on all nodes.
workload:
  watches: 2000   # One pod's change wakes 200 of these blocking queries.
  backlog_nodes_share: 1
  drain_s: 110
kubernetes:
  max_skew: 0
rest_of_pool:
  members: 0
