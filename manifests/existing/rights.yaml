# These are all RBAC permissions that the lab needs on an existing cluster. It checks them before it starts.
# An administrator applies this file and binds both roles to a user; the lab prints the commands.
# The lab does not delete a namespace that it did not create.
apiVersion: v1
kind: Namespace
metadata:
  name: lab
  labels:
    app.kubernetes.io/part-of: cascade-lab
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/audit: privileged
    pod-security.kubernetes.io/warn: privileged
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cascade-lab
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [list, watch]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [list, watch]}
  # The lab checks which other pods run on its nodes.
  - {apiGroups: [""], resources: [pods], verbs: [list]}
  - {apiGroups: [""], resources: [namespaces], resourceNames: [lab], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cascade-lab
  namespace: lab
rules:
  - {apiGroups: [""], resources: [pods, services, configmaps, secrets], verbs: &all [get, list, create, patch, delete, deletecollection]}
  - {apiGroups: [apps], resources: [deployments, statefulsets, daemonsets], verbs: *all}
  - {apiGroups: [networking.k8s.io], resources: [networkpolicies], verbs: *all}
  - {apiGroups: [apps], resources: [deployments/scale, statefulsets/scale], verbs: [patch]}
  - {apiGroups: [""], resources: [pods, events], verbs: [list, watch]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [get, create]}
  - {apiGroups: [""], resources: [serviceaccounts], verbs: [get]}
