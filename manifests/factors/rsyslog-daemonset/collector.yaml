apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: collector
  namespace: lab
  labels:
    app.kubernetes.io/name: collector
    app.kubernetes.io/part-of: cascade-lab
spec:
  revisionHistoryLimit: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: collector
  template:
    metadata:
      labels:
        app.kubernetes.io/name: collector
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: app
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The same as for the workload's pods.
      terminationGracePeriodSeconds: 5
      containers:
        - name: rsyslog
          image: cascade-lab/rsyslog:1
          imagePullPolicy: Never
          command: ["/bin/sh", "/etc/shipper/ship.sh", "collector"]
          env:
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: KAFKA
              value: kafka:9092
            # The logs of the app container in each workload pod: NAMESPACE_POD_UID/CONTAINER/STARTS.log.
            - name: LOG_FILE
              value: /var/log/pods/lab_app-*/app/*.log
            - name: WORK
              value: /var/lib/rsyslog
          resources:
            requests:
              # The same as the loggers of seven pods.
              cpu: 35m
              memory: 64Mi
            limits:
              # It uses 38 MB with 160,000 lines waiting; librdkafka can store 100,000 more.
              memory: 512Mi
          volumeMounts:
            - name: pods
              mountPath: /var/log/pods
              readOnly: true
            # With Docker, the files in /var/log/pods are links to this folder.
            - name: docker
              mountPath: /var/lib/docker/containers
              readOnly: true
            - name: tally
              mountPath: /var/lib/cascade-lab/tally
            - name: work
              mountPath: /var/lib/rsyslog
      volumes:
        - name: pods
          hostPath:
            path: /var/log/pods
            type: Directory
        - name: docker
          hostPath:
            path: /var/lib/docker/containers
            type: DirectoryOrCreate
        - name: tally
          hostPath:
            path: /var/lib/cascade-lab/tally
            type: DirectoryOrCreate
        # Deleted with the collector's pod, which is replaced for each run.
        - name: work
          emptyDir: {}
