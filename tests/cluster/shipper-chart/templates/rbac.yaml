apiVersion: v1
kind: ServiceAccount
metadata: {name: log-agent, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: log-agent}
rules:
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: log-agent}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: log-agent}
subjects:
  - {kind: ServiceAccount, name: log-agent, namespace: {{ .Release.Namespace }}}
