# This is the patch of agents.yaml for the servers. Its first step fails if container 0 is not the server.
- op: test
  path: /spec/template/spec/containers/0/name
  value: consul
- op: add
  path: /spec/template/spec/containers/0/command/-
  value: -hcl=gossip_lan { gossip_interval = "$(GOSSIP_INTERVAL)" probe_interval = "$(PROBE_INTERVAL)" probe_timeout = "$(PROBE_TIMEOUT)" }
# The defaults are 200 ms, 1 s and 500 ms (memberlist's DefaultLANConfig).
- op: add
  path: /spec/template/spec/containers/0/env/-
  value:
    name: GOSSIP_INTERVAL
    value: 800ms
- op: add
  path: /spec/template/spec/containers/0/env/-
  value:
    name: PROBE_INTERVAL
    value: 4000ms
- op: add
  path: /spec/template/spec/containers/0/env/-
  value:
    name: PROBE_TIMEOUT
    value: 2000ms
