# yaml-language-server: $schema=../experiment.schema.json
name: cascade
title: Kafka goes away, comes back, and takes the platform with it
hypothesis: >-
  While Kafka is away and after it is back, nodes stay Ready, pods stay where they are, and Consul answers as fast as before.
hypothesis_links: [3, 4, 6]   # The outage is injected and the backlog follows from it, so their links do not count.
seed: 20190115

# The lab adapts the first line to the machine, and the second to --context. A value that you set stays.
adaptable: [outage_s, workload.backlog_s, shape.cap_multiple, shape.consul_cap_multiple,
            rest_of_pool, workload.watches, kubernetes.max_skew, expected.verdict, expected.links]

# Its controls: lab run ordinary-day, and the same without any fault: lab run baseline
steady_s: 30      # This gives 30 samples per series.
outage_s: 60      # This is enough to write workload.backlog_s. Setting it gives an outage of that length in real time.
flood_s: 60       # There is no synthetic log burst; the loggers only ship their backlog.
recovery_s: 420   # The balancer fails once the nodes are back and replace their pods, which can take minutes.
metastable_after_s: 60

workload:
  pods: 10
  services: per-pod
  requests_per_s: 4
  lines_per_request: 150  # Each pod writes 60 lines a second. More would raise the caps, which follow the steady use.
  backlog_s: 600          # The lab adapts this to the cost of a line, so that shipping it takes drain_s on any machine.
  backlog_nodes_share: 0.6  # Three of the five nodes are flooded, so that the failure can spread to the others.
  drain_s: 110            # A quarter less still gave the whole chain, which leaves room for cores that become faster.
  through: balancer

shape:
  cap_multiple: 2.4         # The nodes are about 40 % full.
  cap_period_s: 0.5         # With shorter periods the kubelet gets far more than its weight allows.
  pods_weight: 120          # The lab's choice, so that a flood starves the kubelet. A host with 96 cores has 96 at most.
  pinned: true              # Otherwise the kubelet also uses this machine's idle cores.
  core_cap_cores: 0.3
  consul_cap_multiple: 3.0  # Each of Consul's servers may use this many times its CPU at rest.
  node_grace_period_s: 20   # A pod's start delays its node's heartbeat by less than that.

kubernetes:
  max_skew: 3     # Otherwise the first node that returns gets all replacements, and never starts them.

rest_of_pool:
  members: 41000  # As many came and went at Target. They come while replacements of evicted pods wait to start.

faults:
  - fault: pause-broker
    inject_at_s: 0
    heal_at_s: 60

expected:
  verdict: deviated
  links: [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
