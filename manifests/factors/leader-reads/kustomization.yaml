# This component makes the load balancer read the catalog from Consul's leader. By default, consul-template accepts a stale answer from any
# server that has heard from the leader in the last 2 s.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: balancer.yaml
