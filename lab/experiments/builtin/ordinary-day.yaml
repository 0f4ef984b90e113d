# yaml-language-server: $schema=../experiment.schema.json
extends: baseline
name: ordinary-day
title: Pods are replaced one at a time, and Kafka is away for 10 s
hypothesis: >-
  During a rolling update and a short outage of Kafka, nodes stay Ready, no pod is evicted,
  and Consul, Vault, the load balancer and the deploys keep working.
hypothesis_links: [3, 4, 5, 6, 7, 8, 9, 10]   # The outage is injected, and a starting pod fills its node for a while.

# This is the control of cascade: the same platform and load, with what happens on any day.
outage_s: 330     # The faults are active in this phase. A pod takes 20 to 70 s to start on a capped node.
flood_s: 0
recovery_s: 45
metastable_after_s: 45

faults:
  - fault: pause-broker
    inject_at_s: 160
    heal_at_s: 170
  - fault: rolling-update
    inject_at_s: 0
    heal_at_s: 330
    pause_s: 2
