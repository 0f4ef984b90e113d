# Remedy: Consul agents collect garbage an eighth as often. memberlist allocates 64 KiB for each packet that it receives, so in a busy pool
# the heap of 4 MB is full after a second, and collecting garbage takes CPU that a starved node does not have. It costs memory: the heap
# grows to about 32 MB.
#
# To use it on your own cluster, change the names of the workload and the container in agent.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: agent.yaml
