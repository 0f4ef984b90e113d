# Recover without new hardware: remove all load, and let it back in the order of its cost. The log backlog is lost with the pods.
runbook:
  - action: shed-queries
    after_link: 4   # The first pod is evicted.
    wait_s: 60
    for_s: 200
  - action: pause-shippers   # This leaves CPU for the kubelets, which must stop the pods.
    for_s: 80
    steps: 1
  - action: scale-app
    for_s: 90
    step_s: 20
