# Give the app nodes as much CPU as shed-and-add-cpu does, and shed nothing. The two runbooks then differ only in the shed queries.
runbook:
  - action: add-app-cpu
    after_link: 4   # The first pod is evicted.
    wait_s: 60
    factor: 4
