# Multiplies the gossip intervals and time-outs of servers and agents, here by four, so that a small machine can run a large pool. By
# default, each agent sends 15 packets per second while there is news, and a packet costs about a millisecond of CPU. So 2 cores can run
# about 130 agents in a pool that always has news, and four times as many at a quarter of the speed.
#
# Some times cannot be set and stay the same: the interval of push/pulls (30 s or more), and how long dead members are remembered.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: agents.yaml
    target:
      kind: Deployment
      name: app
  - path: servers.yaml
    target:
      kind: StatefulSet
      name: consul
