# yaml-language-server: $schema=../../lab/experiments/experiment.schema.json
name: settle
title: Half of 100 Consul agents are killed, three times
hypothesis: >-
  When half of the pool's agents are killed without leaving, three times in 45 s, and are replaced, the pool forgets the dead
  and marks no running member as failed a minute after the last kill, and Consul answers as fast as before.
seed: 20190115
steady_s: 20
outage_s: 45
flood_s: 0
recovery_s: 75
metastable_after_s: 60
workload:
  pods: 10
  agents_per_pod: 10
  gossip_slowdown: 1
  logging: false
  requests_per_s: 5
  through: balancer
shape:
  cap_multiple: 2.5
  core_cap_cores: 0.4
consul:
  version: 1.2.2
  encryption: "off"
faults:
  - fault: kill-agents
    inject_at_s: 0
    heal_at_s: 35
    share: 0.5
    every_s: 15
expected:
  verdict: deviated
  links: [5]
