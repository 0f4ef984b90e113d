# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: production
title: The cascade, beside a cluster with CPU to spare that shares its gossip pool

recovery_s: 240   # The pool is then poisoned for over three minutes.

# Two clusters fit 2 cores only if the first is smaller. Each of its nodes has the load of one in cascade.
workload:
  app_nodes: 3
  pods: 6
  requests_per_s: 2.4
  backlog_nodes_share: 0.67

# Target's production cluster was in the same pool, had CPU to spare, and survived. The neighbour plays it, and gets no fault.
# evidence.neighbour in the verdict says whether its nodes stayed Ready.
# Control arm, with a neighbour that is as full as the first cluster: --set neighbour.tight=true --set expected.neighbour=lost
neighbour:
  pods: 1         # In the poisoned pool, two agents need more CPU than the first cluster leaves of 2 cores.
  pool: shared
  cap_cores: 0.4  # This is over ten times the node's use at rest.

expected:
  neighbour: poisoned   # Its node stays Ready, but its agent becomes slow.
