# The cluster has 1 control plane, 1 core node (Kafka, Consul servers, Vault, load balancer) and 5 app nodes (the workload).
# `kind create cluster` and the lab read this file. The CPU caps are not set here, because `lab calibrate` measures them.
kind: Cluster
apiVersion: kind.x-k8s.io/v1alpha4
name: cascade-lab
networking:
  apiServerAddress: 127.0.0.1
  apiServerPort: 16443
  # 198.18.0.0/15 is reserved for benchmarks (RFC 2544). The lab uses and blackholes its upper half, 198.19.0.0/16.
  podSubnet: 198.19.0.0/17
  serviceSubnet: 198.19.192.0/20
  # A CNI daemon would starve with its node and distort the result, so each node gets a static ptp/host-local configuration.
  disableDefaultCNI: true
  kubeProxyMode: iptables
kubeadmConfigPatches:
  - |
    kind: ClusterConfiguration
    scheduler:
      extraArgs:
        # There is only one instance of each. With leader election, both would restart whenever the API server is slow for 10 s.
        leader-elect: "false"
    controllerManager:
      extraArgs:
        leader-elect: "false"
        # The lab assigns pod ranges itself (lab/clusters/kind/network.py), so that pods need not wait for the controller.
        allocate-node-cidrs: "false"
        # These timers are scaled down. Kubernetes' defaults are 5 s and 40 s (2019) or 50 s (since 1.32).
        node-monitor-period: 2s
        # Each run replaces the next four values with its own. These are those of cascade, which then needs no restart.
        node-monitor-grace-period: 20s
        # Below 50 nodes, Kubernetes stops all evictions once 55 % are NotReady. A large cluster would not, so this is turned off.
        unhealthy-zone-threshold: "1"
        large-cluster-size-threshold: "0"
        # The default is 0.1 nodes a second. Do not use 1: Kubernetes 1.34.3 then never taints a node again, because SwapLimiter
        # keeps its blocking limiter when the rates are equal.
        node-eviction-rate: "5"
  - |
    kind: KubeletConfiguration
    # These timers are scaled down from 10 s and 40 s. The kubelet renews its lease after a quarter of its duration.
    nodeStatusUpdateFrequency: 4s
    nodeLeaseDurationSeconds: 8
    # This gate makes the kubelet ignore denied sysctls and OOM scores, so that it starts on hosts that withhold capabilities.
    featureGates:
      KubeletInUserNamespace: true
    maxPods: 110
nodes:
  - role: control-plane
    image: cascade-lab/node:v1.34.3
  - role: worker
    image: cascade-lab/node-core:v1.34.3
    labels:
      lab.role: core
    # The host reaches only these ports, and only on 127.0.0.1.
    extraPortMappings:
      - {listenAddress: 127.0.0.1, hostPort: 18500, containerPort: 30500}  # Consul servers: HTTP API and UI
      - {listenAddress: 127.0.0.1, hostPort: 18501, containerPort: 30501}  # the Consul agent of some workload pod
      - {listenAddress: 127.0.0.1, hostPort: 18080, containerPort: 30080}  # the app
      - {listenAddress: 127.0.0.1, hostPort: 18090, containerPort: 30090}  # the app through the load balancer
      - {listenAddress: 127.0.0.1, hostPort: 18404, containerPort: 30404}  # the load balancer's own state
      - {listenAddress: 127.0.0.1, hostPort: 18200, containerPort: 30820}  # Vault, first instance
      - {listenAddress: 127.0.0.1, hostPort: 18201, containerPort: 30821}  # Vault, second instance
      - {listenAddress: 127.0.0.1, hostPort: 18202, containerPort: 30822}  # Vault, third instance (integrated storage only)
      - {listenAddress: 127.0.0.1, hostPort: 19092, containerPort: 30092}  # Kafka
  - &app
    role: worker
    image: cascade-lab/node-app:v1.34.3
    labels:
      lab.role: app
    # The counters in this folder outlive the pods, and the lab reads them without running anything on the node.
    extraMounts:
      - {hostPath: /var/lib/docker/volumes/cascade-lab-node-agent/_data/tally, containerPath: /var/lib/cascade-lab/tally}
  - *app
  - *app
  - *app
  - *app
