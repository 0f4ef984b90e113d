apiVersion: apps/v1
kind: Deployment
metadata:
  name: balancer
  namespace: lab
spec:
  template:
    spec:
      containers:
        - name: consul-template
          args: ["-max-stale=0s"]
