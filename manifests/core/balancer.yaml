apiVersion: apps/v1
kind: Deployment
metadata:
  name: balancer
  namespace: lab
  labels:
    app.kubernetes.io/name: balancer
    app.kubernetes.io/part-of: cascade-lab
spec:
  replicas: 1
  revisionHistoryLimit: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: balancer
  template:
    metadata:
      labels:
        app.kubernetes.io/name: balancer
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 5
      # consul-template sends HAProxy's masters a signal to reload. For that, they must share a process table and a user; the official images have
      # different users.
      shareProcessNamespace: true
      securityContext:
        runAsUser: 0
      containers:
        - name: users
          image: cascade-lab/haproxy:2.6
          imagePullPolicy: Never
          command: ["/bin/sh", "/etc/cascade-lab/run.sh", "users"]
          ports:
            - name: http
              containerPort: 8080
            - name: lab
              containerPort: 8404
          # The balancer listens as soon as it has a configuration, which is generated from Consul's catalog.
          readinessProbe:
            tcpSocket:
              port: http
            periodSeconds: 3
            timeoutSeconds: 2
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              # This is enough for three more workers, which still have an earlier configuration.
              memory: 256Mi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
            - name: run
              mountPath: /run/balancer
        - name: canaries
          image: cascade-lab/haproxy:2.6
          imagePullPolicy: Never
          command: ["/bin/sh", "/etc/cascade-lab/run.sh", "canaries"]
          resources:
            requests:
              cpu: 5m
              memory: 24Mi
            limits:
              memory: 256Mi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
            - name: run
              mountPath: /run/balancer
        - name: consul-template
          image: cascade-lab/consul-template:0.41.1
          imagePullPolicy: Never
          command: ["consul-template", "-config=/etc/cascade-lab/consul-template.hcl"]
          env:
            - name: GOMAXPROCS
              value: "2"
          resources:
            requests:
              cpu: 10m
              memory: 24Mi
            limits:
              memory: 128Mi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
            - name: run
              mountPath: /run/balancer
      volumes:
        - name: config
          configMap:
            name: balancer-config
        - name: run
          emptyDir: {}
