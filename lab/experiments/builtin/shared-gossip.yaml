# yaml-language-server: $schema=../experiment.schema.json
name: shared-gossip
title: Two clusters share a gossip pool, and agents are killed in one of them
hypothesis: >-
  When half of the large cluster's agents are killed without leaving, three times in 45 s, a second cluster without faults stays calm:
  its nodes stay Ready, its agents see no churn, and Consul answers them as fast as before.
seed: 20190115

# In the incident the agents of all clusters were in one gossip pool, so clusters without a fault were affected too. The large cluster is
# like that of gossip-poison, but with 60 agents, because the neighbour needs CPU of the same machine.
# Control arm, with the neighbour's agents in their own pool: --set neighbour.pool=own --set expected.neighbour=calm
steady_s: 20
outage_s: 55
flood_s: 0
recovery_s: 80
metastable_after_s: 60

workload:
  pods: 10
  agents_per_pod: 6
  logging: false
  requests_per_s: 5
  through: balancer

shape:
  cap_multiple: 2.0     # This uses what the neighbour and the core node leave of 2 cores.
  core_cap_cores: 0.4   # The core node runs three servers of a pool of 68, Vault and the balancer.

consul:
  version: 1.2.2
  encryption: "off"

neighbour:
  pods: 5
  pool: shared
  cap_cores: 0.25

faults:
  - fault: kill-agents
    inject_at_s: 0
    heal_at_s: 50       # Agents are killed at 0, 20 and 40 s.
    share: 0.5
    every_s: 20

expected:
  verdict: deviated
  links: [5]
  neighbour: poisoned
