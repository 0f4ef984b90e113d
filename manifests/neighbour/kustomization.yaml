# The neighbour's pods have the same app and Consul agent as the workload, in the same gossip pool. They have no sidecars, because the
# neighbour has no Kafka. The names of pods and agents start with `neighbour-`, to tell them from the workload's in a shared pool.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namePrefix: neighbour-
resources:
  - namespace.yaml
  - ../workload
patches:
  - path: pods.yaml
