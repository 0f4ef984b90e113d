# Remedy: the logging sidecars ship at most twice as many lines a second as the app writes. After an outage the log arrives late, and the
# node keeps its CPU.
#
# Your own shipper may have a setting for this, such as a rate limit on its output.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: logger.yaml
