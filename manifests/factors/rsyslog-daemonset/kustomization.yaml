# The app logs to stdout, the container runtime stores the lines, and one rsyslog per app node ships them (images/rsyslog). So the pods do
# not pay for shipping.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components:
  - ../stdout
resources:
  - collector.yaml
