apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
  namespace: lab
spec:
  template:
    spec:
      containers:
        - name: kafka
          # The container's only argument, $0, is the usual start script. The fault finds this shell by the name that it sets here.
          command: ["/bin/sh", "-c", 'printf kafka-restarter >/proc/self/comm; while :; do /bin/sh -ec "$0"; sleep 0.5; done']
