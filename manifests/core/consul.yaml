apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: consul
  namespace: lab
  labels:
    app.kubernetes.io/name: consul
    app.kubernetes.io/part-of: cascade-lab
spec:
  serviceName: consul
  replicas: 3
  # Start all servers at once. By default the others would wait for the first, which is only ready once it has found them.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: consul
  template:
    metadata:
      labels:
        app.kubernetes.io/name: consul
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      # On SIGTERM a server does not leave the pool; it only has to write its last log entry.
      terminationGracePeriodSeconds: 5
      containers:
        - name: consul
          image: cascade-lab/consul:1.2.2
          imagePullPolicy: Never
          # Both flags have the pod's address. Consul cannot find it, because it does not count 198.18.0.0/15 as private.
          command:
            - consul
            - agent
            - -config-file=/etc/cascade-lab/server.hcl
            - -node=$(POD_NAME)
            - -bind=$(POD_IP)
            - -advertise=$(POD_IP)
            - -disable-host-node-id=true
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            # The value is fixed, because old versions of Go count the host's cores, and new ones use the quota.
            - name: GOMAXPROCS
              value: "2"
          ports:
            - name: http
              containerPort: 8500
            - name: server
              containerPort: 8300
            - name: serf
              containerPort: 8301
          # A server is ready if there is a leader. Without one, this read fails with status 500.
          readinessProbe:
            httpGet:
              path: /v1/catalog/service/consul
              port: http
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              # The leader holds all blocking queries, and cgroup v2 also counts their sockets. An OOM kill would look like the cascade.
              memory: 1Gi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
            - name: data
              mountPath: /consul/data
      volumes:
        - name: config
          configMap:
            name: consul-config
        - name: data
          emptyDir: {}
