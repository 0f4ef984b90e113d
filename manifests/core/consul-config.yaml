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
    # HashiCorp advises this for production. The default of 5 is for test machines, and makes the first election take 10 s longer.
    performance {
      raft_multiplier = 1
    }
    telemetry {
      disable_hostname = true
    }
