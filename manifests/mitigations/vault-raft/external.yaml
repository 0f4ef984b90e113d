apiVersion: v1
kind: Service
metadata:
  name: vault-2-external
  namespace: lab
  labels:
    app.kubernetes.io/name: vault
    app.kubernetes.io/part-of: cascade-lab
spec:
  type: NodePort
  # This Service reaches the third instance. It stays when an overlay without that instance is applied, and then has no pod.
  selector:
    statefulset.kubernetes.io/pod-name: vault-2
  publishNotReadyAddresses: true
  ports:
    - name: http
      port: 8200
      targetPort: http
      nodePort: 30822
