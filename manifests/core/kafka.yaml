apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: kafka
  namespace: lab
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/part-of: cascade-lab
spec:
  serviceName: kafka
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: kafka
  template:
    metadata:
      labels:
        app.kubernetes.io/name: kafka
        app.kubernetes.io/part-of: cascade-lab
    spec:
      nodeSelector:
        lab.role: core
      automountServiceAccountToken: false
      enableServiceLinks: false
      # A broker stops within 2 s. A frozen one does not react, and `lab down` should not wait for it.
      terminationGracePeriodSeconds: 10
      containers:
        - name: kafka
          image: cascade-lab/kafka:4.3.1
          imagePullPolicy: Never
          # Starts the broker's class directly, because the image's start script does a lot that one broker does not need. The storage is only
          # formatted, by a second JVM, if neither an earlier container nor the image has done it. One compiler tier, the serial collector and the
          # image's class archive more than halve the CPU time of a start.
          command: ["/bin/sh", "-ec"]
          args:
            - |
              if [ ! -f /var/lib/kafka/data/meta.properties ] && [ -f /opt/kafka/formatted/meta.properties ]; then
                cp -r /opt/kafka/formatted/. /var/lib/kafka/data/
              fi
              if [ ! -f /var/lib/kafka/data/meta.properties ]; then
                java -Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dlog4j2.configurationFile=/etc/cascade-lab/log4j2.properties \
                  -cp '/opt/kafka/libs/*' kafka.tools.StorageTool format --ignore-formatted \
                  --cluster-id Y2FzY2FkZS1sYWItMDAwMQ --config /etc/cascade-lab/server.properties >/dev/null
              fi
              config=/etc/cascade-lab/server.properties
              if [ -f /etc/kafka-listeners/append.sed ]; then
                sed -f /etc/kafka-listeners/append.sed $config | cat - /etc/kafka-listeners/listeners.properties >/dev/shm/server.properties
                config=/dev/shm/server.properties
              fi
              exec java -Xms128m -Xmx384m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData \
                -XX:SharedArchiveFile=/opt/kafka/kafka.jsa -Dlog4j2.configurationFile=/etc/cascade-lab/log4j2.properties \
                -cp "$(printf %s: /opt/kafka/libs/*.jar)" kafka.Kafka $config
          ports:
            - name: internal
              containerPort: 9092
            - name: external
              containerPort: 19092
          # There is no liveness probe, because it would restart a broker that is frozen on purpose.
          readinessProbe:
            tcpSocket:
              port: internal
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          resources:
            requests:
              cpu: 100m
              memory: 384Mi
            limits:
              # The heap has 384 MB, and the broker uses 255 to 321 MB. The rest is for the log's page cache.
              memory: 1Gi
          volumeMounts:
            - name: config
              mountPath: /etc/cascade-lab
              readOnly: true
            - name: listeners
              mountPath: /etc/kafka-listeners
              readOnly: true
            # The official image declares a volume at exactly this path. That would hide a volume mounted at the parent folder, and is
            # deleted with the container.
            - name: data
              mountPath: /var/lib/kafka/data
      volumes:
        - name: config
          configMap:
            name: kafka-config
        # This Secret exists only while a shipper's deployment is installed, and adds its listeners (lab/deployments/destinations/kafka).
        - name: listeners
          secret:
            secretName: kafka-listeners
            optional: true
        # The volume is deleted with the pod; nobody needs the log lines after that.
        - name: data
          emptyDir: {}
