# yaml-language-server: $schema=../experiment.schema.json
name: cascade
title: Kafka goes away, comes back, and takes the platform with it
hypothesis: >-
  While Kafka is away and after it is back, nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]   # The outage is injected and the backlog follows from it, so their links do not count.
seed: 20190115

# Its control is the same without the fault: lab run baseline
steady_s: 30      # This gives 30 samples per series.
outage_s: 75      # The loggers need about as long to catch up, which is twice the time until pods are evicted.
flood_s: 60       # There is no synthetic log burst; the loggers only ship their backlog.
recovery_s: 120   # Consul, Vault and the balancer fail once the nodes are back and replace their pods.
metastable_after_s: 60

workload:
  pods: 25                # Two slow cores can run them with some spare CPU.
  watches: 1000           # These blocking queries are harmless in the steady state.
  requests_per_s: 10
  lines_per_request: 150  # Each pod writes 60 lines a second. More would raise the caps, which follow the steady use.
  through: balancer

shape:
  cap_multiple: 1.5     # The nodes are two thirds full. docs/results.md has a run with less headroom.
  cap_period_s: 0.5     # With shorter periods the kubelet gets far more than its weight allows.
  pinned: true          # Otherwise the kubelet also uses this machine's idle cores.
  core_cap_cores: 0.3

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 75

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
