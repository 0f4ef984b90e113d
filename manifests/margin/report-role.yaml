# `lab margin` needs only these permissions for nodes that run kubelet-report or kubelet-weight.
# Bind the first role with a ClusterRoleBinding, and the second with a RoleBinding.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cascade-lab-margin-reports
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list]
---
# RBAC cannot select the pods of one DaemonSet, so this opens all logs of the namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cascade-lab-margin-reports
  namespace: kube-system
rules:
  - apiGroups: [""]
    resources: [pods/log]
    verbs: [get]
