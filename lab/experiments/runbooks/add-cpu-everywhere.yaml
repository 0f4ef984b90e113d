# Add capacity and shed nothing: first for the nodes that fail, and a minute later for Consul.
runbook:
  - action: add-app-cpu
    after_link: 4   # The first pod is evicted.
    wait_s: 60
  - action: add-consul-cpu
    wait_s: 60
