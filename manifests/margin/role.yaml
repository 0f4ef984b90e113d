# With these permissions, `lab margin` can ask the kubelets, and so needs no DaemonSet. Bind the role
# with a ClusterRoleBinding. Where every node runs a DaemonSet, report-role.yaml is enough.
#
# `get` on nodes/proxy is not read-only: it opens the whole API of every kubelet, which can also
# run commands in any container. Grant it only to those who may have root on the nodes.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: cascade-lab-margin
rules:
  - apiGroups: [""]
    resources: [nodes, pods]
    verbs: [list]
  - apiGroups: [""]
    resources: [nodes/proxy, pods/log]
    verbs: [get]
