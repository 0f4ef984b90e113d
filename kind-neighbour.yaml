# Some experiments add this small neighbour cluster (`neighbour.pods`). It joins the lab's network with its own address ranges.
# It uses the node images of kind-config.yaml, so nothing is built or loaded for it. It exists for one run.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: cascade-lab-neighbour
networking:
  apiServerAddress: 127.0.0.1
  apiServerPort: 16444
  # These ranges adjoin those of the main cluster. Static routes connect the pods of both (lab/clusters/kind/cluster.py).
  podSubnet: 198.19.128.0/20
  serviceSubnet: 198.19.208.0/20
  disableDefaultCNI: true
  kubeProxyMode: iptables
# The patches equal those of kind-config.yaml without the eviction settings, because there is only one app node.
kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    scheduler:
      extraArgs:
        leader-elect: "false"
    controllerManager:
      extraArgs:
        leader-elect: "false"
        allocate-node-cidrs: "false"
        node-monitor-period: 2s
        node-monitor-grace-period: 12s
  - |
    kind: KubeletConfiguration
    nodeStatusUpdateFrequency: 4s
    nodeLeaseDurationSeconds: 8
    featureGates:
      KubeletInUserNamespace: true
    maxPods: 110
nodes:
  - role: control-plane
    image: cascade-lab/node:v1.34.3
  - role: worker
    image: cascade-lab/node-app:v1.34.3
    labels:
      lab.role: app
    extraPortMappings:
      - {listenAddress: 127.0.0.1, hostPort: 18502, containerPort: 30501}  # the Consul agent of some pod of the neighbour
