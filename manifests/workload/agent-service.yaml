apiVersion: v1
kind: Service
metadata:
  name: agent
  namespace: lab
  labels:
    app.kubernetes.io/name: app
    app.kubernetes.io/part-of: cascade-lab
spec:
  type: NodePort
  selector:
    app.kubernetes.io/name: app
  # The Service reaches the agent of any pod, even of a starved one, because users are affected there too.
  publishNotReadyAddresses: true
  ports:
    - name: http
      port: 8500
      targetPort: agent
      nodePort: 30501
