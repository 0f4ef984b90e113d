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
          $patch: delete
