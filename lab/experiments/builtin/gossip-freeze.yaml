# yaml-language-server: $schema=../experiment.schema.json
name: gossip-freeze
title: Consul agents freeze for 25 s, twice, while others are killed; no Kafka
hypothesis: >-
  When agents resume after a freeze of 25 s, while others die and join, none of them drops gossip messages, and
  the pool is as calm as before within a minute.
seed: 20190115

# Old and new gossip libraries differ when more than 1,024 messages are queued for an agent. Frozen agents reach this limit without being
# short of CPU, unlike the agents in gossip-poison.
# Arms: consul.version=1.2.3 (new gossip library) · faults.1.away_s=5 (too short to fill the queue)
steady_s: 30
outage_s: 60
flood_s: 0
recovery_s: 75
metastable_after_s: 60

workload:
  pods: 10
  agents_per_pod: 10
  logging: false
  requests_per_s: 5
  through: balancer

shape:
  cap_multiple: 3       # Resumed agents catch up within seconds; with 1.5 they would also starve.
  core_cap_cores: 0.4

consul:
  version: 1.2.2
  encryption: "off"

faults:
  - fault: kill-agents
    inject_at_s: 3      # The freeze comes first, because starting a fault on a starved node takes too long.
    heal_at_s: 50       # The kills at 3, 18, 33 and 48 s cause gossip messages.
    share: 0.3
    every_s: 15
  - fault: pause-agents
    inject_at_s: 0
    heal_at_s: 58       # There are two freezes of 25 s.
    share: 0.4
    away_s: 25          # This is long enough to fill an agent's queue.
    back_s: 5

expected:
  verdict: deviated
  links: [5]
