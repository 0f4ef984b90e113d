apiVersion: v1
kind: Service
metadata:
  name: canary
  namespace: lab
  labels:
    app.kubernetes.io/name: canary
    app.kubernetes.io/part-of: cascade-lab
spec:
  # The deploys register this fixed address (lab/adapters/balancer.py). Kubernetes assigns none from this part of the range.
  clusterIP: 198.19.192.90
  selector:
    app.kubernetes.io/name: canary
  # Keep the address of a slow canary, so that the lab measures that it is slow.
  publishNotReadyAddresses: true
  ports:
    - name: http
      port: 8090
      targetPort: http
