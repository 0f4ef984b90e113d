# This component is for Consul 1.6.3 and later, whose servers answer 429 if one client address has more than 200 connections. The lab's
# users share one address, and have 700 connections in `cascade`. Older versions have no such limit and reject the setting.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: servers.yaml
    target:
      kind: StatefulSet
      name: consul
