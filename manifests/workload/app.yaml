apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
  namespace: lab
  labels:
    app.kubernetes.io/name: app
    app.kubernetes.io/part-of: cascade-lab
spec:
  # One pod is enough to check that everything works. Each run sets the number of its experiment.
  replicas: 1
  revisionHistoryLimit: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: app
  template:
    metadata:
      labels:
        app.kubernetes.io/name: app
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: app
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The metrics sidecar must see all processes of its pod.
      shareProcessNamespace: true
      # This is the default of 30 s, scaled like the cluster's other timers (about 1 : 6). Normally an agent announces at once that it
      # leaves. On a starved node it is killed before anyone hears that, and is marked as failed, as in the incident.
      terminationGracePeriodSeconds: 5
      # Spread the pods evenly if possible. If a node is lost, its pods must still move to the remaining ones (link 4).
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: app
      # This is Kubernetes' default of 300 s, scaled down like the other timers. The field kubernetes.toleration_s changes it.
      tolerations:
        - key: node.kubernetes.io/not-ready
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 10
        - key: node.kubernetes.io/unreachable
          operator: Exists
          effect: NoExecute
          tolerationSeconds: 10
      containers:
        # There are no CPU limits, as in the incident. Requests are small and equal, so that the sidecars have the same CPU weight as the
        # app, and the scheduler puts all evicted pods on the remaining nodes.
        - name: app
          image: cascade-lab/workload:1
          imagePullPolicy: Never
          command: ["python3", "-S", "app.py"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: LINES_PER_REQUEST
              value: "20"
          ports:
            - name: http
              containerPort: 8080
          # The app is checked every second until the first answer, and at the default interval of 10 s after that. With a readiness probe
          # alone, an app that starts just after a check would only be ready 10 s later.
          startupProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 1
            timeoutSeconds: 5
            # Never restart the app because it is slow; that did not happen in the incident.
            failureThreshold: 3600
          readinessProbe:
            httpGet:
              path: /healthz
              port: http
            periodSeconds: 10
            timeoutSeconds: 5
          # The app has no memory limit, because the log's page cache counts as this container's memory, and a limit would slow down its
          # writes.
          resources:
            requests:
              cpu: 5m
              memory: 16Mi
          volumeMounts:
            - name: log
              mountPath: /var/log/app
            - name: tally
              mountPath: /var/lib/cascade-lab/tally
        - name: logger
          image: cascade-lab/workload:1
          imagePullPolicy: Never
          command: ["python3", "-S", "logger.py"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: KAFKA
              value: kafka:9092
            # The fault kill-shipper finds the processes by this variable.
            - name: LAB_SHIPPER
              value: kafka-python
          resources:
            requests:
              cpu: 5m
              memory: 32Mi
            limits:
              # The logger uses 30 MB in a flood.
              memory: 256Mi
          volumeMounts:
            - name: log
              mountPath: /var/log/app
            - name: tally
              mountPath: /var/lib/cascade-lab/tally
        - name: metrics
          image: cascade-lab/workload:1
          imagePullPolicy: Never
          command: ["python3", "-S", "metrics.py"]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: KAFKA
              value: kafka:9092
          resources:
            requests:
              cpu: 5m
              memory: 32Mi
            limits:
              memory: 256Mi
          volumeMounts:
            - name: tally
              mountPath: /var/lib/cascade-lab/tally
        # The agent joins the pods' gossip pool as soon as the pod starts, before the app is ready.
        - name: consul
          image: cascade-lab/consul:1.2.2
          imagePullPolicy: Never
          command:
            - consul
            - agent
            - -node=$(POD_NAME)
            - -bind=$(POD_IP)
            - -advertise=$(POD_IP)
            - -client=0.0.0.0
            - -data-dir=/consul/data
            - -log-level=WARN
            # Use a different node id in each pod. By default, all pods of a node would have the same one.
            - -disable-host-node-id=true
            # These are the servers' fixed addresses (manifests/core/consul-address-*.yaml).
            - -retry-join=198.19.192.20:8301
            - -retry-join=198.19.192.21:8301
            - -retry-join=198.19.192.22:8301
            - -retry-interval=2s
            - -hcl=disable_update_check = true
            - -hcl=telemetry { disable_hostname = true }
            - -hcl=service { name = "app" port = 8080 check { http = "http://127.0.0.1:8080/healthz" interval = "10s" timeout = "5s" } }
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: GOMAXPROCS
              value: "2"
          ports:
            - name: agent
              containerPort: 8500
            - name: serf
              containerPort: 8301
          resources:
            requests:
              cpu: 5m
              memory: 48Mi
            limits:
              # It uses 33 to 41 MB with 150 members.
              memory: 256Mi
          volumeMounts:
            - name: agent
              mountPath: /consul/data
      volumes:
        - name: log
          emptyDir: {}
        - name: agent
          emptyDir: {}
        # The counters are on the node, so that they outlive the pod.
        - name: tally
          hostPath:
            path: /var/lib/cascade-lab/tally
            type: DirectoryOrCreate
