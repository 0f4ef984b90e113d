# This component replaces the logging sidecar with rsyslog and omkafka (images/rsyslog). Your own components can build on it; in an
# experiment, use `workload.shipper: rsyslog`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pods.yaml
