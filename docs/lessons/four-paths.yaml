name: four-paths
title: Each path is slow in turn
hypothesis: No request fails.
steady_s: 25
outage_s: 130
recovery_s: 10
workload: {pods: 10, through: balancer}
shape: {capped: false, node_grace_period_s: 20}
faults:
  - {fault: slow-network, path: clients-to-kafka, delay_ms: 100 ms, inject_at_s: 0, heal_at_s: 22}
  - {fault: slow-network, path: clients-to-consul, delay_ms: 100 ms, inject_at_s: 26, heal_at_s: 48}
  - {fault: slow-network, path: between-consul-servers, delay_ms: 100 ms, inject_at_s: 52, heal_at_s: 74}
  - {fault: slow-network, path: balancer-to-app, delay_ms: 100 ms, inject_at_s: 78, heal_at_s: 100}
  - {fault: slow-network, path: clients-to-kafka, delay_ms: 20 ms, jitter_ms: 10 ms, loss_ratio: 5 %, inject_at_s: 104, heal_at_s: 130}
limits: [{name: errors, series: requests_failed, max: 0}]
