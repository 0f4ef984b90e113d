# The coordinator relays commands to the agents (lab/agent/coordinator.py), and probes to the services (lab/agent/tunnel.py).
apiVersion: apps/v1
kind: Deployment
metadata:
  name: coordinator
  labels: &labels
    app.kubernetes.io/name: coordinator
    app.kubernetes.io/part-of: cascade-lab
spec:
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: coordinator
  template:
    metadata:
      labels: *labels
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The coordinator has no state to save.
      terminationGracePeriodSeconds: 1
      containers:
        - name: coordinator
          image: cascade-lab/node-agent:1
          command: [python3, -S, -m, agent.coordinator]
          workingDir: /opt/lab
          env:
            - name: POD_IP
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            - name: TOKEN
              valueFrom:
                secretKeyRef: {name: agents, key: token}
          # The coordinator has more CPU weight than Kafka, so that probes are not late when the core node is busy.
          resources:
            requests: {cpu: 200m, memory: 64Mi}
            limits: {memory: 1Gi}
          volumeMounts:
            - {name: program, mountPath: /opt/lab/agent, readOnly: true}
      volumes:
        - name: program
          configMap: {name: agent}
---
apiVersion: v1
kind: Service
metadata:
  name: coordinator
spec:
  selector:
    app.kubernetes.io/name: coordinator
  publishNotReadyAddresses: true
  ports:
    - port: 7000
