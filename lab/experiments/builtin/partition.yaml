# yaml-language-server: $schema=../experiment.schema.json
extends: log-burst
name: partition
title: Packets to Kafka are dropped for a moment, then for long, then every second one
hypothesis: >-
  While the network takes Kafka away for a planned moment, then for 40 s, then loses every second packet to it, and after it is repaired,
  nodes stay Ready, pods stay where they are, and Consul answers as fast as before.

# This follows the published incident: a planned blip became an outage of hours (40 s here), then Kafka was reachable intermittently.
# The broker runs the whole time, but its packets are lost, so the loggers reconnect one by one over about 10 s, not all at once.
# Load and caps are those of log-burst. Its 7,000 synthetic lines a second do harm even without a fault: lab run flood-only
outage_s: 90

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
