# This is a JSON patch (RFC 6902), because kustomize cannot merge commands. Its first step fails if container 3 is not the agent.
- op: test
  path: /spec/template/spec/containers/3/name
  value: consul
- op: add
  path: /spec/template/spec/containers/3/command/-
  value: -hcl=gossip_lan { gossip_interval = "$(GOSSIP_INTERVAL)" probe_interval = "$(PROBE_INTERVAL)" probe_timeout = "$(PROBE_TIMEOUT)" }
# The defaults are 200 ms, 1 s and 500 ms (memberlist's DefaultLANConfig).
- op: add
  path: /spec/template/spec/containers/3/env/-
  value:
    name: GOSSIP_INTERVAL
    value: 800ms
- op: add
  path: /spec/template/spec/containers/3/env/-
  value:
    name: PROBE_INTERVAL
    value: 4000ms
- op: add
  path: /spec/template/spec/containers/3/env/-
  value:
    name: PROBE_TIMEOUT
    value: 2000ms
