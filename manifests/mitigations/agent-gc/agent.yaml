apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
  namespace: lab
spec:
  template:
    spec:
      containers:
        - name: consul
          env:
            # By default (100), Go collects when the heap has doubled, but not below 4 MB. With 800, that minimum is 32 MB, an eighth of the
            # agent's memory limit (manifests/workload/app.yaml).
            - name: GOGC
              value: "800"
