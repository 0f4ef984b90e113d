# The single server has the same settings as the workload's three (manifests/core/consul-config.yaml). Its data is deleted with the pod,
# because the neighbour only lasts for one run.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: neighbour-consul
  namespace: lab
  labels:
    app.kubernetes.io/name: consul
    app.kubernetes.io/part-of: cascade-lab
spec:
  replicas: 1
  strategy:
    type: Recreate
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
        lab.role: app
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      containers:
        - name: consul
          image: cascade-lab/consul:1.2.2
          imagePullPolicy: Never
          command:
            - consul
            - agent
            - -server
            - -bootstrap-expect=1
            - -node=$(POD_NAME)
            - -bind=$(POD_IP)
            - -advertise=$(POD_IP)
            - -client=0.0.0.0
            - -data-dir=/consul/data
            - -log-level=WARN
            - -disable-host-node-id=true
            - -hcl=disable_update_check = true
            - -hcl=telemetry { disable_hostname = true }
            - -hcl=performance { raft_multiplier = 1 }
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
            - name: http
              containerPort: 8500
            - name: serf
              containerPort: 8301
          readinessProbe:
            httpGet:
              path: /v1/catalog/service/consul
              port: http
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests:
              cpu: 5m
              memory: 64Mi
            limits:
              memory: 512Mi
          volumeMounts:
            - name: data
              mountPath: /consul/data
      volumes:
        - name: data
          emptyDir: {}
