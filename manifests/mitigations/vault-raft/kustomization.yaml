# Remedy: Vault uses integrated storage. Its instances replicate data and lock with raft, so a lost session or a slow Consul cannot take the
# leader away. It costs a newer version (integrated storage is stable since 1.4) and a third instance, because with two, the loss of one
# stops both.
#
# To use it on your own cluster: instances find each other by the pod names of the stateful set, and each one must be unsealed. Use
# persistent volumes; here the data is deleted with the pod.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - external.yaml
patches:
  - path: config.yaml
  - path: servers.yaml
