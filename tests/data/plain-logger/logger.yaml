apiVersion: apps/v1
kind: Deployment
metadata: {name: app, namespace: lab}
spec:
  template:
    spec:
      containers:
        - name: logger
          image: plain-logger:1
          command: [python3, -S, plain.py]
