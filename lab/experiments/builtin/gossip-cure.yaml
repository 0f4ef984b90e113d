# yaml-language-server: $schema=../experiment.schema.json
name: gossip-cure
title: Half of the Consul agents are killed, then all are replaced, with a new gossip key
hypothesis: >-
  When half of the pool's agents were killed three times, and then all agents are replaced, half of the pods at a time, by ones with a key that the
  old ones do not have, the pool stays as calm as without any kill, and Consul answers as fast as before.
seed: 20190115

# This is like gossip-poison, but with half of the agents, so that the redeployment can finish within the run.
# Control arms:
#   --set runbook=[]                                   no redeployment
#   --set runbook.0.key=unchanged                      redeployment without a new key
#   --set runbook.0.verify=false                       old agents without the key can still take part
#   --set consul.encryption=same-key-everywhere        the new key is the same as the old one
steady_s: 20
outage_s: 45
flood_s: 0
recovery_s: 180
metastable_after_s: 60

workload:
  pods: 10
  agents_per_pod: 10
  logging: false
  requests_per_s: 5
  through: balancer

shape:
  cap_multiple: 2.5     # With this little CPU the pool does not recover on its own; with 2.75 it mostly does.
  core_cap_cores: 0.4

consul:
  version: 1.2.2
  encryption: "off"

faults:
  - fault: kill-agents
    inject_at_s: 0
    heal_at_s: 35       # Agents are killed at 0, 15 and 30 s.
    share: 0.5
    every_s: 15

runbook:
  - action: new-gossip-key
    wait_s: 60          # Dead members begin to return 30 s after the last kill.
    key: new
    share_at_once: 0.5

expected:
  verdict: deviated
  links: [5]
