# This server has a fixed address for the reasons given in consul-address-0.yaml.
apiVersion: v1
kind: Service
metadata:
  name: consul-1
  namespace: lab
  labels:
    app.kubernetes.io/name: consul
    app.kubernetes.io/part-of: cascade-lab
spec:
  clusterIP: 198.19.192.21
  # Servers must reach each other before they are ready, because they are only ready when they have a leader.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: consul-1
  ports:
    - name: serf
      port: 8301
      targetPort: serf
    - name: http
      port: 8500
      targetPort: http
