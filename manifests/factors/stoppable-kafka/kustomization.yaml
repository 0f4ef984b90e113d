# The fault stop-broker needs this component. The broker runs under a shell that restarts it, so freezing that shell keeps a stopped
# broker down, and the kubelet's restart back-off does not delay its return.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: broker.yaml
