# This component runs AGENTS Consul agents in each pod (agents.sh), so that a small machine can run a large pool.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: agents
    namespace: lab
    files:
      - agents.sh
    options:
      disableNameSuffixHash: true
      labels:
        app.kubernetes.io/name: app
        app.kubernetes.io/part-of: cascade-lab
patches:
  - path: agents.yaml
    target:
      kind: Deployment
      name: app
