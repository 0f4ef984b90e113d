# Take the blocking queries off Consul while more CPU brings the nodes back. The queries return once the pods have stopped changing.
runbook:
  - action: shed-queries
    after_link: 4   # The first pod is evicted.
    wait_s: 60
    for_s: 240
  - action: add-app-cpu
    factor: 4   # The node that returned first may have most of the replacement pods to start and to stop.
