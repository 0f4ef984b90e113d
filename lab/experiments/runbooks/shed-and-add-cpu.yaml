# Take the blocking queries off Consul while more CPU brings the nodes back. The queries return once the pods have stopped changing.
runbook:
  - action: shed-queries
    after_link: 4   # The first pod is evicted.
    wait_s: 60
    for_s: 150
  - action: add-app-cpu
