# Each server has a fixed address, so that the servers find each other without DNS, which starts last on a busy host.
# With one Service for all servers, a server could join itself, and there would be two pools.
apiVersion: v1
kind: Service
metadata:
  name: consul-0
  namespace: lab
  labels:
    app.kubernetes.io/name: consul
    app.kubernetes.io/part-of: cascade-lab
spec:
  clusterIP: 198.19.192.20
  # Servers must reach each other before they are ready, because they are only ready when they have a leader.
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: consul-0
  # http is for clients that always use the same server (Vault), like the agent on their host in a real cluster.
  ports:
    - name: serf
      port: 8301
      targetPort: serf
    - name: http
      port: 8500
      targetPort: http
