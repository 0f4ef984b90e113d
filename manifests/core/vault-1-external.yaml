apiVersion: v1
kind: Service
metadata:
  name: vault-1-external
  namespace: lab
  labels:
    app.kubernetes.io/name: vault
    app.kubernetes.io/part-of: cascade-lab
spec:
  type: NodePort
  # This Service selects one instance, because the probes ask each one whether it leads and whether it is sealed.
  selector:
    statefulset.kubernetes.io/pod-name: vault-1
  publishNotReadyAddresses: true
  ports:
    - name: http
      port: 8200
      targetPort: http
      nodePort: 30821
