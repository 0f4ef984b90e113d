# The node agent (lab/agent/daemon.py). It has no rights in the API and opens no port.
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: node-agent
  labels: &labels
    app.kubernetes.io/name: node-agent
    app.kubernetes.io/part-of: cascade-lab
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: node-agent
  updateStrategy:
    rollingUpdate:
      maxUnavailable: 100%
  template:
    metadata:
      labels: *labels
    spec:
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions:
                  - {key: lab.role, operator: In, values: [core, app]}
      automountServiceAccountToken: false
      enableServiceLinks: false
      # It finds the lab's processes there, and reads the node's control groups through the first process.
      hostPID: true
      terminationGracePeriodSeconds: 15
      containers:
        - name: agent
          image: cascade-lab/node-agent:1
          command: [python3, -S, -m, agent.daemon]
          workingDir: /opt/lab
          env:
            - {name: COORDINATOR, value: "coordinator:7000"}
            - name: NODE_NAME
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
            - name: TOKEN
              valueFrom:
                secretKeyRef: {name: agents, key: token}
          securityContext:
            privileged: true
            # Bottlerocket does not count these as part of privileged (bottlerocket-os/bottlerocket#3791).
            capabilities:
              add: [KILL, SYS_PTRACE, DAC_OVERRIDE]
          # No CPU limit: it must answer on a starved node. Chosen: the weight of five workload pods.
          resources:
            requests: {cpu: 100m, memory: 32Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: program, mountPath: /opt/lab/agent, readOnly: true}
            - {name: undo, mountPath: /var/lib/lab-agent}
      volumes:
        - name: program
          configMap: {name: agent}
        # How to undo each fault. It outlives a killed container; when the pod is deleted, the agent undoes first.
        - name: undo
          emptyDir: {}
