"""Makes a used cluster a new one, on the nodes that it already has.

A *wipe* reboots each node, deletes its containers, volumes and logs, and starts Kubernetes on an
empty etcd. No process, cgroup, firewall rule or API object survives that. Only the images and the
cluster's certificates stay, which saves copying and unpacking the images, and joining the nodes.
"""

import json
import shlex
import signal
from functools import partial

from lab.adapters import forwarder, shell
from lab.agent.commands import Handlers
from lab.clusters.kind.cluster import KindCluster
from lab.core.errors import START_OVER, Aborted
from lab.core.nodes import in_parallel
from lab.experiments.runtime import CONTAINERD

STEP_TIMEOUT_S = 120.0
"""The longest step, the start of the control plane, takes 20 s on 2 cores."""

IDENTITY_ARCHIVE = "/kind/identity.tar"
KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
WITHHELD_KUBELET_CONFIG = "/kind/kubelet-config.yaml"

BEFORE_REBOOT_SCRIPT = f"""
mv {KUBELET_CONFIG} {WITHHELD_KUBELET_CONFIG}
rm -rf /var/log/journal/*
"""
"""Without its configuration, the kubelet does not start again, and so neither do the old pods."""

CLEAN_SCRIPT = f"""
until [ -S "$socket" ]; do sleep 0.2; done

# These files are saved only now, because the boot writes the node's new address into them.
cd /
tar --create --file {IDENTITY_ARCHIVE} etc/kubernetes/pki etc/kubernetes/*.conf \\
    var/lib/kubelet/pki var/lib/kubelet/instance-config.yaml var/lib/kubelet/kubeadm-flags.env

# The runtime refuses requests until it has loaded its containers, and kubeadm only warns of that.
clean_up() {{ kubeadm reset phase cleanup-node --cri-socket "unix://$socket" 2>&1; }}
until output=$(clean_up) && ! echo "$output" | grep 'Failed to remove'; do sleep 0.2; done
rm -rf /var/lib/etcd /var/log/pods/* /var/log/containers/*

tar --extract --file {IDENTITY_ARCHIVE}
rm {IDENTITY_ARCHIVE}
mv {WITHHELD_KUBELET_CONFIG} {KUBELET_CONFIG}
"""
"""This script needs the path of the runtime's socket in the variable `socket`."""

STORAGE_CLASS = {
    "apiVersion": "storage.k8s.io/v1",
    "kind": "StorageClass",
    "metadata": {
        "name": "standard",
        "annotations": {"storageclass.kubernetes.io/is-default-class": "true"},
    },
    "provisioner": "kubernetes.io/host-path",
}
"""This is the one object that kind adds to those of kubeadm. A user's chart may need it."""

INIT_SCRIPT = f"""
kubeadm init --config /kind/kubeadm.conf \\
    --skip-phases preflight,certs,kubeconfig,kubelet-finalize,show-join-command
echo {shlex.quote(json.dumps(STORAGE_CLASS))} |
    kubectl --kubeconfig /etc/kubernetes/admin.conf create --validate=false --filename -
"""
"""This is kind's own call of kubeadm, without the phases that make certificates."""


def wipe(cluster: KindCluster) -> None:
    """Wipe a cluster whose nodes are all running. Its workers are still registering afterwards.

    Raises:
        LabError: a step failed, and the cluster must be removed.
    """
    _kill_kubernetes(cluster)
    cluster.remove_cpu_limits()  # The engine would apply them to the rebooted nodes.
    forwarder.stop(cluster.name)  # The nodes may get other addresses.

    in_parallel(cluster.roles, cluster.docker.restart)
    if not cluster.connect():
        raise Aborted("connect the nodes", "some of them have no address", START_OVER)

    in_parallel(cluster.roles, partial(_clean_and_initialize, cluster))

    # A kubelet that has found no API server would wait for up to 30 s before it asks again.
    start_kubelet = partial(cluster.nodes.shell, script="systemctl start --no-block kubelet")
    in_parallel(cluster.nodes_with_role("core", "app"), start_kubelet)


def _kill_kubernetes(cluster: KindCluster) -> None:
    """Kill the kubelets and all pods, which after a collapse leave the engine no CPU."""
    names = list(cluster.roles)
    for node in names:
        cluster.nodes.shell(node, BEFORE_REBOOT_SCRIPT, timeout_s=STEP_TIMEOUT_S)
    cluster.nodes.signal(names, "kubelet", signal.SIGKILL)
    cluster.nodes.kill_pods(names)

    # A killed runc can leave a cgroup frozen, and with cgroup v1 its node cannot be rebooted.
    for node in names:
        cluster.nodes.send_to(node, Handlers.thaw)


def _clean_and_initialize(cluster: KindCluster, node: str) -> None:
    runtime = cluster.runtime if node in cluster.app_nodes else CONTAINERD
    script = f"socket=/{runtime.socket}{CLEAN_SCRIPT}"
    cluster.nodes.shell(node, script, timeout_s=STEP_TIMEOUT_S)

    if node == cluster.control:
        # kubeadm passes the node's proxy variables on to its pods, and the node agent lacks them.
        shell.run(["docker", "exec", node, "sh", "-ec", INIT_SCRIPT], timeout_s=STEP_TIMEOUT_S)
