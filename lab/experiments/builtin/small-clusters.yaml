# yaml-language-server: $schema=../experiment.schema.json
name: small-clusters
title: Several small clusters against one large cluster
hypothesis: >-
  Nodes stay Ready and pods stay where they are. The expectation, written before the first run: small clusters contain a local cause,
  although a lost node raises the load of its neighbours more, and they do not help against a common cause.
hypothesis_links: [3, 4]
seed: 20190115
adaptable: [workload.pods, workload.requests_per_s, expected.verdict, expected.links]

# This file has the small clusters and the common cause. The local cause is the lost node of domino. All four combinations:
#   lab sweep small-clusters --repeat 3 --out clusters --vary clusters.split=false,true \
#     --arm kafka --arm 'node: faults.0.fault=stress-node faults.0.freeze_kubelet=true'
steady_s: 20
outage_s: 170
recovery_s: 150
metastable_after_s: 60

clusters:
  count: 3
  app_nodes: 6
  split: true

# Each pod has the load of one in cascade.
workload:
  pods: 18
  requests_per_s: 7.2
  lines_per_request: 150

shape:
  cap_multiple: 1.6
  cap_period_s: 0.5
  pinned: true
  core_cap_cores: 0.3
  node_grace_period_s: 20

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 170

expected:
  verdict: deviated
  links: [3, 4]
