name: slow-drain
title: A backlog drains through 100 ms, and then without a delay
hypothesis: No line is lost.
steady_s: 15
outage_s: 160
recovery_s: 30
workload: {pods: 1, requests_per_s: 5, lines_per_request: 100, consul_and_vault: false}
shape: {capped: false, node_grace_period_s: 20}
faults:
  - {fault: pause-broker, heal_at_s: 50}
  - {fault: slow-network, path: clients-to-kafka, delay_ms: 100 ms, inject_at_s: 49, heal_at_s: 105}
  - {fault: pause-broker, inject_at_s: 110, heal_at_s: 160}
limits: [{name: errors, series: requests_failed, max: 0}]
