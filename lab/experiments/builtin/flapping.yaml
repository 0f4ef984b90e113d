# yaml-language-server: $schema=../experiment.schema.json
name: flapping
title: Kafka comes and goes, and each time it is back every logger ships
hypothesis: >-
  While Kafka comes and goes four times in 80 s and after it is back for good, nodes stay Ready, pods stay where they are,
  and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]   # The outage and the log burst are injected, so their links do not count.
seed: 20190115

# This is log-burst, except that Kafka is down four times for 15 s instead of once for 40 s.
# The synthetic log burst of 7,000 lines a second does harm even without a fault: lab run flood-only
steady_s: 40
outage_s: 80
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
  - fault: flap-broker
    inject_at_s: 0
    heal_at_s: 80
    away_s: 15      # This is three times the 5 s of silence that count as an outage.
    back_s: 5       # Every logger can send a burst, but not its whole backlog.

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
