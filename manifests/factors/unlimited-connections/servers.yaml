# This is a JSON patch (RFC 6902), because kustomize cannot merge commands. Its first step fails if container 0 is not the server.
- op: test
  path: /spec/template/spec/containers/0/name
  value: consul
- op: add
  path: /spec/template/spec/containers/0/command/-
  value: -hcl=limits { http_max_conns_per_client = 0 }
