apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: vault
  namespace: lab
  labels:
    app.kubernetes.io/name: vault
    app.kubernetes.io/part-of: cascade-lab
spec:
  serviceName: vault
  replicas: 2
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: vault
  template:
    metadata:
      labels:
        app.kubernetes.io/name: vault
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A standby of this version may take longer than 10 s to stop, and killing it is safe, because its data is in Consul.
      terminationGracePeriodSeconds: 2
      containers:
        - name: vault
          image: cascade-lab/vault:1.1.2
          imagePullPolicy: Never
          command: ["vault", "server", "-config=/etc/cascade-lab/server.hcl", "-log-level=warn"]
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: NUMBER
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            # Each instance always uses the same server (consul-address-*.yaml), like the agent on its host in a real cluster. Its session depends
            # on that member: if it is marked as failed by mistake, Vault loses its lock.
            - name: CONSUL_HTTP_ADDR
              value: 198.19.192.2$(NUMBER):8500
            - name: VAULT_API_ADDR
              value: http://$(POD_IP):8200
            - name: VAULT_CLUSTER_ADDR
              value: https://$(POD_IP):8201
            - name: GOMAXPROCS
              value: "2"
          ports:
            - name: http
              containerPort: 8200
            - name: cluster
              containerPort: 8201
          # An instance is ready if it listens, because a sealed one must be reachable to be unsealed.
          # There is no liveness probe, because a restart would seal it.
          readinessProbe:
            tcpSocket:
              port: http
            periodSeconds: 3
            timeoutSeconds: 2
          resources:
            requests:
              cpu: 10m
              memory: 64Mi
            limits:
              # An instance uses 50 to 59 MB.
              memory: 256Mi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: vault-config
