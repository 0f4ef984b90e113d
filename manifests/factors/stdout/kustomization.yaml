# This component removes the logging sidecar. The app logs to stdout, and the container runtime stores the lines or passes them on.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: to-stdout
    namespace: lab
    files:
      - to_stdout.py
    options:
      disableNameSuffixHash: true
      labels:
        app.kubernetes.io/name: app
        app.kubernetes.io/part-of: cascade-lab
patches:
  - path: pods.yaml
