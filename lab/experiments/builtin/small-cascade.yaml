# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: small-cascade
title: The cascade on two app nodes, for a machine that cascade saturates

# Each node has the load of one in cascade. One is flooded, and one is quiet.
workload:
  app_nodes: 2    # On 2 cores, no two app nodes then share a core.
  pods: 4
  requests_per_s: 1.6
  backlog_nodes_share: 0.5

# The simulated members come while replacements wait. One that started on the quiet node would halve their rate, and could end the cascade.
kubernetes:
  max_skew: 2         # No pod moves to the quiet node.
rest_of_pool:
  members_per_s: 80   # Half of the pods wait, so 40 members come each second, as in cascade.
