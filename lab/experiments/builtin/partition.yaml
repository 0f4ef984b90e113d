# yaml-language-server: $schema=../experiment.schema.json
name: partition
title: Packets to Kafka are dropped for a moment, then for long, then every second one
hypothesis: >-
  While the network takes Kafka away for a planned moment, then for 40 s, then loses every second packet to it, and after it is repaired,
  nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]   # The outage and the log burst are injected, so their links do not count.
seed: 20190115

# This follows the published incident: a planned blip became an outage of hours (40 s here), then Kafka was reachable intermittently.
# The broker runs the whole time, but its packets are lost, so the loggers reconnect one by one over about 10 s, not all at once.
# Load and caps are those of log-burst. Its 7,000 synthetic lines a second do harm even without a fault: lab run flood-only
steady_s: 40
outage_s: 90
flood_s: 20
recovery_s: 300
metastable_after_s: 60

workload:
  pods: 10
  services: per-pod
  watches: 2000
  requests_per_s: 4
  lines_per_request: 150
  flood_lines_per_s: 7000
  through: balancer

shape:
  cap_multiple: 1.6
  cap_period_s: 0.5
  pods_weight: 120
  pinned: true
  core_cap_cores: 0.3
  consul_cap_multiple: 3.0
  node_grace_period_s: 20

faults:
  - fault: partition-broker     # This is the planned blip.
    inject_at_s: 0
    heal_at_s: 8
  - fault: partition-broker     # This is the unplanned outage.
    inject_at_s: 20
    heal_at_s: 60
  - fault: partition-broker     # Kafka is reachable intermittently.
    inject_at_s: 60
    heal_at_s: 90
    loss_ratio: 0.5

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
