# yaml-language-server: $schema=../experiment.schema.json
name: cascade
title: Kafka goes away, comes back, and takes the platform with it
hypothesis: >-
  While Kafka is away and after it is back, nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]   # not the others: the outage is the injected cause, and the logs that wait follow from it
seed: 20190115

# Its control is the same without the fault: lab run baseline
steady_s: 30      # chosen: gives 30 samples per series
outage_s: 75      # chosen: the loggers need about as long to catch up, twice the time until pods are evicted
flood_s: 60       # nothing is ordered: the loggers ship what waited in the pods' files
recovery_s: 90    # chosen: Consul, Vault and the balancer fail once the nodes are back and replace their pods
metastable_after_s: 60

workload:
  pods: 25                # chosen: 2 slow cores can run them with some spare CPU
  watches: 700            # chosen: harmless in the steady state; with 450, Vault did not always fall
  requests_per_s: 10
  lines_per_request: 150  # chosen: 60 lines a second in each pod; more would raise the caps, which follow the steady use
  through: balancer

shape:
  cap_multiple: 1.25    # chosen: nodes are 80 % full
  cap_period_s: 0.5     # in shorter periods the kubelet gets far more than its weight allows
  pinned: true          # otherwise the kubelet also uses this machine's idle cores
  core_cap_cores: 0.3

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 75

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
