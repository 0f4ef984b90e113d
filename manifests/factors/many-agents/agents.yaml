# This JSON patch (RFC 6902) passes the agent's command line to the script. Its first step fails if container 3 is not the agent.
- op: test
  path: /spec/template/spec/containers/3/name
  value: consul
- op: add
  path: /spec/template/spec/containers/3/command/0
  value: /bin/sh
- op: add
  path: /spec/template/spec/containers/3/command/1
  value: /etc/agents/agents.sh
# Each agent gets one thread. There are many agents per core anyway, and this saves the CPU time that two threads need to wake each other.
- op: test
  path: /spec/template/spec/containers/3/env/2/name
  value: GOMAXPROCS
- op: replace
  path: /spec/template/spec/containers/3/env/2/value
  value: "1"
- op: add
  path: /spec/template/spec/containers/3/env/-
  value:
    name: AGENTS
    value: "10"
# This is enough for 20 agents. One uses 36 to 43 MB in version 1.2.2, 125 to 129 MB in 1.22.3, and several times that in a storm.
- op: replace
  path: /spec/template/spec/containers/3/resources/limits/memory
  value: 5Gi
- op: add
  path: /spec/template/spec/containers/3/volumeMounts/-
  value:
    name: agents
    mountPath: /etc/agents
    readOnly: true
- op: add
  path: /spec/template/spec/volumes/-
  value:
    name: agents
    configMap:
      name: agents
