apiVersion: v1
kind: Service
metadata:
  name: kafka-external
  namespace: lab
  labels:
    app.kubernetes.io/name: kafka
    app.kubernetes.io/part-of: cascade-lab
spec:
  type: NodePort
  selector:
    app.kubernetes.io/name: kafka
  publishNotReadyAddresses: true
  ports:
    # This port is published as 127.0.0.1:19092, which the broker advertises on this listener.
    - name: external
      port: 19092
      targetPort: external
      nodePort: 30092
