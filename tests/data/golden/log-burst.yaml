# yaml-language-server: $schema=../experiment.schema.json
name: log-burst
title: What volume of log lines can the nodes take? A synthetic log burst follows a short outage
hypothesis: >-
  7,000 synthetic log lines a second after an outage of 40 s leave nodes Ready, pods in place and Consul fast.
hypothesis_links: [3, 4, 6]   # The outage and the log burst are injected, so their links do not count.
seed: 20190115

# Without the outage: lab run flood-only. To find the volume: --vary workload.flood_lines_per_s=2000,4000,7000
steady_s: 40      # This gives 40 samples per series.
outage_s: 40
flood_s: 20       # The burst then adds about as many lines as an outage of 10 minutes.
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
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 40

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
