# In this control, the neighbour has its own Consul server and gossip pool, without any agent of the other cluster. The clusters can still
# reach each other. The server's address depends on the cluster (lab/platform/neighbour.py).
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - address.yaml
  - server.yaml
