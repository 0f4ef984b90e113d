# yaml-language-server: $schema=../experiment.schema.json
extends: log-burst
name: flapping
title: Kafka comes and goes, and each time it is back every logger ships
hypothesis: >-
  While Kafka comes and goes four times in 80 s and after it is back for good, nodes stay Ready, pods stay where they are,
  and Consul answers as fast as before.

# This is log-burst, except that Kafka is down four times for 15 s instead of once for 40 s.
# The synthetic log burst of 7,000 lines a second does harm even without a fault: lab run flood-only
outage_s: 80

faults:
  - fault: flap-broker
    inject_at_s: 0
    heal_at_s: 80
    away_s: 15      # This is three times the 5 s of silence that count as an outage.
    back_s: 5       # Every logger can send a burst, but not its whole backlog.
