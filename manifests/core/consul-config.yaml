apiVersion: v1
kind: ConfigMap
metadata:
  name: consul-config
  namespace: lab
  labels:
    app.kubernetes.io/name: consul
    app.kubernetes.io/part-of: cascade-lab
data:
  server.hcl: |
    server               = true
    bootstrap_expect     = 3
    ui                   = true
    client_addr          = "0.0.0.0"
    data_dir             = "/consul/data"
    log_level            = "WARN"
    disable_update_check = true
    # A run saves the stacks of the goroutines with its logs.
    enable_debug         = true

    # These are the addresses of consul-address-*.yaml.
    retry_join     = ["198.19.192.20:8301", "198.19.192.21:8301", "198.19.192.22:8301"]
    retry_interval = "1s"
    # HashiCorp advises 1 for production, and the default is 5. With 1 the leader's lease lasts 0.5 s, but under the lab's CPU cap a
    # healthy leader can stall for 0.7 s.
    performance {
      raft_multiplier = 2
    }
    telemetry {
      disable_hostname = true
    }
