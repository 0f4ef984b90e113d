# yaml-language-server: $schema=../experiment.schema.json
name: gossip-poison
title: Half of the Consul agents are killed, three times; no Kafka
hypothesis: >-
  When half of the pool's agents are killed without leaving, three times in 45 s, and are replaced, the pool forgets the dead and
  marks no running member as failed a minute after the last kill, and Consul answers as fast as before.
seed: 20190115

# 200 agents in 20 pods. A killed agent is replaced by one with a new name, as when a pod is replaced, so a name that returns belongs to a
# dead agent. Gossip runs at a quarter of its speed. A healthy pool then needs 4 x log10(203) x 4 s = 37 s to declare a member dead, and
# cannot be calm sooner. Larger machines can run more agents: workload.pods, workload.agents_per_pod. An agent needs about 40 MB of memory,
# with Consul 1.22.3 130 MB.
# Control arms: faults=[] expected.verdict=held expected.links=[] (no kills)
#               consul.encryption=same-key-everywhere (a shared key changes nothing)
steady_s: 60
outage_s: 60
flood_s: 0
recovery_s: 240
metastable_after_s: 60

workload:
  pods: 20
  agents_per_pod: 10
  gossip_slowdown: 4    # At full speed, 200 agents would use all CPU for gossip.
  logging: false
  requests_per_s: 5
  through: balancer

shape:
  cap_multiple: 1.5     # This is not enough CPU for the gossip after 100 deaths.
  core_cap_cores: 0.4   # Three servers, Vault and the balancer use 0.1 when idle.

consul:
  version: 1.2.2
  encryption: "off"

faults:
  - fault: kill-agents
    inject_at_s: 0
    heal_at_s: 50       # Agents are killed at 0, 20 and 40 s.
    share: 0.5
    every_s: 20

expected:
  verdict: deviated
  links: [5]
