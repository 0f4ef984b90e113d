# yaml-language-server: $schema=../experiment.schema.json
name: domino
title: One node is lost, and its pods move to the others
hypothesis: >-
  When one node is lost and nothing else is broken, the other nodes stay Ready.
hypothesis_links: [3]   # Link 3 does not count the node whose kubelet the fault freezes.
seed: 20190115
adaptable: [workload.pods, workload.requests_per_s, expected.verdict, expected.links]

# Its control is the same run without evictions: --set kubernetes.evict_pods=false
# With this little headroom, the control often loses nodes too. Compare the two with more: --set shape.cap_multiple=1.25
steady_s: 20
outage_s: 150     # The first node is lost after about 13 s, and a second one can follow 60 to 80 s later.
recovery_s: 0     # The recovery is not measured. To see it: --set recovery_s=90 --set metastable_after_s=60
metastable_after_s: 0

# Each pod has the load of one in cascade. There are no blocking queries and no load balancer. The nodes have less headroom.
workload:
  pods: 25
  requests_per_s: 10
  lines_per_request: 150

shape:
  cap_multiple: 1.15    # The nodes are 87 % full, so four of them have less CPU than five use.
  cap_period_s: 0.5
  pinned: true
  core_cap_cores: 0.3

faults:
  - fault: stress-node
    freeze_kubelet: true   # The node is then lost whatever its cap.
    inject_at_s: 0
    heal_at_s: 150

expected:
  verdict: deviated
  links: [2, 3, 4]
