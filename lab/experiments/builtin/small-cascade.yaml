# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: small-cascade
title: The cascade on three app nodes, for a machine that cascade saturates

# Each node has the load of one in cascade. Two of them are flooded, and one is quiet.
workload:
  app_nodes: 3
  pods: 6
  requests_per_s: 2.4
  backlog_nodes_share: 0.67
