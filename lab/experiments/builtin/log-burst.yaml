# yaml-language-server: $schema=../experiment.schema.json
extends: cascade
name: log-burst
title: What volume of log lines can the nodes take? A synthetic log burst follows a short outage
hypothesis: >-
  7,000 synthetic log lines a second after an outage of 40 s leave nodes Ready, pods in place and Consul fast.

# Without the outage: lab run flood-only. To find the volume: --vary workload.flood_lines_per_s=2000,4000,7000
steady_s: 40      # This gives 40 samples per series.
outage_s: 40
flood_s: 20       # The burst then adds about as many lines as an outage of 10 minutes.
recovery_s: 300

# Unlike cascade, this has no time-lapse, and blocking queries instead of the stand-in.
workload:
  flood_lines_per_s: 7000
  watches: 2000
  backlog_s: 0
  backlog_nodes_share: 1
  drain_s: 110
shape:
  cap_multiple: 1.6
kubernetes:
  max_skew: 0
rest_of_pool:
  members: 0

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 40
