# A toleration without tolerationSeconds never expires.
- {op: remove, path: /spec/template/spec/tolerations/0/tolerationSeconds}
- {op: remove, path: /spec/template/spec/tolerations/1/tolerationSeconds}
