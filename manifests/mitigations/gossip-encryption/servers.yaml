# This is a JSON patch (RFC 6902), because kustomize cannot merge commands. Its first step fails if container 0 is not the server.
- op: test
  path: /spec/template/spec/containers/0/name
  value: consul
- op: add
  path: /spec/template/spec/containers/0/command/-
  value: -config-file=/etc/gossip/gossip.json
- op: add
  path: /spec/template/spec/containers/0/volumeMounts/-
  value:
    name: gossip
    mountPath: /etc/gossip
    readOnly: true
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: gossip
    secret:
      secretName: gossip
      # 0400
      defaultMode: 256
