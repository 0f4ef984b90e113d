# This component keeps the workload's pods on a lost node, because a toleration without tolerationSeconds never expires.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Deployment, name: app}
    patch: |
      - {op: remove, path: /spec/template/spec/tolerations/0/tolerationSeconds}
      - {op: remove, path: /spec/template/spec/tolerations/1/tolerationSeconds}
