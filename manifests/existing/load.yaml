# These pods are idle until a run starts a Locust worker in each (lab/workload/in_pods.py). The run also sets their number.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: load
  labels: &labels
    app.kubernetes.io/name: load
    app.kubernetes.io/part-of: cascade-lab
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: load
  template:
    metadata:
      labels: *labels
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 1
      containers:
        - name: load
          image: cascade-lab/locust:1
          command: [sleep, infinity]
          workingDir: /opt/lab
          resources:
            requests: {cpu: 100m, memory: 192Mi}
            limits: {memory: 512Mi}
          volumeMounts:
            - {name: program, mountPath: /opt/lab/loadtests, readOnly: true}
      volumes:
        - name: program
          configMap: {name: load}
