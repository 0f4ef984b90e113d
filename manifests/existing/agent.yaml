# This DaemonSet runs the node agent (lab/agent/daemon.py), which has no RBAC permissions and opens no port.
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
      # The agent finds the lab's processes in the host's PID namespace, and reads the node's cgroups through PID 1.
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
            # Bottlerocket does not grant these capabilities to privileged containers (bottlerocket-os/bottlerocket#3791).
            capabilities:
              add: [KILL, SYS_PTRACE, DAC_OVERRIDE]
          # The agent must answer on a starved node, so it has no CPU limit and the CPU weight of five workload pods.
          resources:
            requests: {cpu: 100m, memory: 32Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: program, mountPath: /opt/lab/agent, readOnly: true}
            - {name: undo, mountPath: /var/lib/lab-agent}
      volumes:
        - name: program
          configMap: {name: agent}
        # The undo steps of the faults outlive a killed container here. When the pod is deleted, the agent runs them first.
        - name: undo
          emptyDir: {}
