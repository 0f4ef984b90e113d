# The policy in network.yaml treats this pod like a host outside the lab. The pod exists only during lab/clusters/existing/egress.py.
apiVersion: v1
kind: Pod
metadata:
  name: network-check
  labels:
    app.kubernetes.io/name: network-check
    app.kubernetes.io/part-of: cascade-lab
spec:
  nodeSelector:
    lab.role: core
  automountServiceAccountToken: false
  enableServiceLinks: false
  terminationGracePeriodSeconds: 0
  containers:
    - name: listener
      image: cascade-lab/node-agent:1
      command:
        - python3
        - -S
        - -c
        - |
          import select, socket, sys
          servers = [socket.create_server((sys.argv[1], int(port))) for port in sys.argv[2:]]
          while True:
              for server in select.select(servers, [], [])[0]:
                  server.accept()[0].close()
      # The policy blocks the first port, and allows the second one everywhere, for DNS.
      args: ["$(POD_IP)", "9092", "5353"]
      env:
        - name: POD_IP
          valueFrom:
            fieldRef: {fieldPath: status.podIP}
      resources:
        requests: {cpu: 10m, memory: 16Mi}
        limits: {memory: 64Mi}
