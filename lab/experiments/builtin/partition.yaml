# yaml-language-server: $schema=../experiment.schema.json
name: partition
title: Packets to Kafka are dropped for a moment, then for long, then every second one
hypothesis: >-
  While the network takes Kafka away for a planned moment, then for 40 s, then loses every second packet to it, and after it is whole again,
  nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]   # not the others: the Kafka outage and the flood are the injected cause
seed: 20190115

# The published course of the incident: a planned blip became an outage of hours (40 s here, as in cascade), then Kafka was reachable now
# and then. The broker is running the whole time, but its packets are lost. So the loggers reconnect one by one, over about 10 s, not all at
# once as after a freeze.
# The flood is ordered, and such a flood does harm without any fault: lab run flood-only
steady_s: 40
outage_s: 90
flood_s: 45
recovery_s: 90
metastable_after_s: 60

workload:
  pods: 25
  watches: 450
  requests_per_s: 10
  flood_lines_per_s: 7000
  through: balancer

shape:
  cap_multiple: 1.5
  core_cap_cores: 0.3

faults:
  - fault: partition-broker     # the planned blip
    inject_at_s: 0
    heal_at_s: 8
  - fault: partition-broker     # the unplanned outage
    inject_at_s: 20
    heal_at_s: 60
  - fault: partition-broker     # reachable now and then
    inject_at_s: 60
    heal_at_s: 90
    loss_ratio: 0.5

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
