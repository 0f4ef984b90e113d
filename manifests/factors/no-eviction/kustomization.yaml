# This component keeps the workload's pods on a lost node.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pods.yaml
    target: {kind: Deployment, name: app}
