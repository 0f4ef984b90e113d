# The cluster tests share this experiment. It has no CPU caps, so it runs on a slow or busy machine too.
name: small
title: Kafka is paused under two pods
hypothesis: While Kafka is away and after it is back, nodes stay Ready and pods stay where they are.
hypothesis_links: [3, 4]

steady_s: 10
outage_s: 40   # Link 1 fires at the latest when the backlog has the logs of 30 s.
recovery_s: 20
metastable_after_s: 20

workload:
  pods: 2
  services: per-pod
  requests_per_s: 4
  through: balancer

shape:
  capped: false
  node_grace_period_s: 20   # This is the value of `lab up`. Another one would restart kube-controller-manager.

faults:
  - fault: pause-broker

expected:
  verdict: held
  links: [0, 1]
