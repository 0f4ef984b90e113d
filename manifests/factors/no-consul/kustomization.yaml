# This component removes Consul, Vault, the load balancer and its canary, for experiments that are only about logs.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replicas:
  - {name: consul, count: 0}
  - {name: vault, count: 0}
  - {name: balancer, count: 0}
  - {name: canary, count: 0}
patches:
  - path: pods.yaml
