# This component removes Kafka, the logging sidecars and the app's log, so logging cannot be what disturbs the gossip pool.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: pods.yaml
  - path: broker.yaml
