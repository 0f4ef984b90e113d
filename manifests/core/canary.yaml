apiVersion: apps/v1
kind: Deployment
metadata:
  name: canary
  namespace: lab
  labels:
    app.kubernetes.io/name: canary
    app.kubernetes.io/part-of: cascade-lab
spec:
  # Every canary deploy registers this pod with the balancer. It always runs, so a deploy includes no container start.
  replicas: 1
  revisionHistoryLimit: 1
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: canary
  template:
    metadata:
      labels:
        app.kubernetes.io/name: canary
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 2
      containers:
        - name: canary
          image: cascade-lab/haproxy:2.6
          imagePullPolicy: Never
          command: ["haproxy", "-db", "-f", "/etc/cascade-lab/haproxy.cfg"]
          ports:
            - name: http
              containerPort: 8090
          readinessProbe:
            tcpSocket:
              port: http
            periodSeconds: 5
            timeoutSeconds: 2
          resources:
            requests:
              cpu: 5m
              memory: 16Mi
            limits:
              memory: 64Mi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
      volumes:
        - name: config
          configMap:
            name: canary-config
