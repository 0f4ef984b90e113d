# The app logs to stdout, and one rsyslog per app node ships the lines (images/rsyslog). Your own components can build on this one; in an
# experiment, use `workload.shipper: rsyslog-daemonset`.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components:
  - ../stdout
resources:
  - collector.yaml
