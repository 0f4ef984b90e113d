apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
  namespace: lab
spec:
  template:
    spec:
      containers:
        - name: app
          env:
            - name: LINES_PER_REQUEST
              value: "0"
        - name: logger
          $patch: delete
        - name: metrics
          $patch: delete
        - name: consul
          env:
            # This is the fixed address of the main cluster's first server (manifests/core/consul-address-0.yaml). One is enough to join.
            - name: JOIN
              value: 198.19.192.20:8301
          # The agent runs as in manifests/workload/app.yaml, except for the servers to join, and the service's name, so that the load
          # balancer sends no users here.
          command:
            - consul
            - agent
            - -node=$(POD_NAME)
            - -bind=$(POD_IP)
            - -advertise=$(POD_IP)
            - -client=0.0.0.0
            - -data-dir=/consul/data
            - -log-level=WARN
            - -disable-host-node-id=true
            - -retry-join=$(JOIN)
            - -retry-interval=2s
            - -hcl=disable_update_check = true
            - -hcl=telemetry { disable_hostname = true }
            - -hcl=service { name = "neighbour" port = 8080 check { http = "http://127.0.0.1:8080/healthz" interval = "10s" timeout = "5s" } }
