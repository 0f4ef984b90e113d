# lab/platform/neighbour.py sets the server's fixed address.
apiVersion: v1
kind: Service
metadata:
  name: neighbour-consul
  namespace: lab
  labels:
    app.kubernetes.io/name: consul
    app.kubernetes.io/part-of: cascade-lab
spec:
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: consul
  ports:
    - name: serf
      port: 8301
      targetPort: serf
