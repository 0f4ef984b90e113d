"""Tests on the real cluster that a run after a collapse inherits nothing from the last one."""

import json
from collections.abc import Callable
from contextlib import closing

import pytest

from lab.adapters import shell
from lab.adapters.kafka import Broker
from lab.clusters.kind import bring_up
from lab.clusters.kind.cluster import open_main
from lab.core import paths
from lab.experiments.load import load_experiment
from lab.faults.stop_evictions import controller_manager_commands
from lab.platform import evictions
from tests.cluster.cpu_limits import NO_LIMITS, cpu_limits
from tests.support.fakes import FakeProgress

pytestmark = [pytest.mark.cluster, pytest.mark.long]

TRACE = "last-run"

LEAVE_TRACES_SCRIPT = f"""
iptables --new-chain {TRACE}
ip route add blackhole 198.19.127.0/24
systemd-run --unit {TRACE} sleep infinity
"""

LIST_NODE_STATE_SCRIPT = f"""
ctr --namespace k8s.io containers list --quiet
ctr --namespace k8s.io snapshots list | awk '$NF == "Active" {{ print $1 }}'
find /var/lib/kubelet/pods /var/log/pods -type f -printf '%p %T@\\n'
for process in /proc/[0-9]*; do cut -d ' ' -f 1,22 $process/stat 2>/dev/null || true; done
iptables-save 2>&1 | grep -e {TRACE} || true
ip route show type blackhole
journalctl --quiet --unit {TRACE}
"""
"""This prints a line for each container, writable layer, file of a pod, process and trace."""

KINDS_WITH_GENERATED_NAMES = {
    "CertificateSigningRequest",
    "EndpointSlice",
    "Event",
    "IPAddress",
    "Pod",
    "ReplicaSet",
}


def kubectl(*arguments):
    program = paths.cache() / "bin" / "kubectl"
    return shell.run(
        [str(program), "--kubeconfig", str(paths.KUBECONFIG), *arguments], timeout_s=180
    )


def stored_objects():
    """Return the kind, namespace and name of every object that the API server stores, by uid."""
    kinds = kubectl("api-resources", "--verbs=list,delete", "--output=name").split()
    listing = json.loads(kubectl("get", ",".join(kinds), "--all-namespaces", "--output=json"))
    return {
        item["metadata"]["uid"]: (
            item["kind"],
            item["metadata"].get("namespace"),
            item["metadata"]["name"],
        )
        for item in listing["items"]
    }


def lasting_names(objects):
    return {name for name in objects.values() if name[0] not in KINDS_WITH_GENERATED_NAMES}


def node_state(cluster):
    return {
        (node, line)
        for node in cluster.roles
        for line in cluster.nodes.shell(node, LIST_NODE_STATE_SCRIPT, timeout_s=60).splitlines()
    }


def leave_traces(cluster):
    """Change what a run can change, and delete the pods as an eviction from a lost node does."""
    cluster.consul().write(TRACE, "was here")
    with closing(Broker(cluster.clock, port=cluster.endpoints.kafka)) as broker:
        broker.create_topics([TRACE], timeout_s=30)
    kubectl("create", "namespace", TRACE)
    kubectl("cordon", cluster.app_nodes[0])

    slow_evictions = load_experiment("cascade", ["kubernetes.node_eviction_rate=0.1"])
    evictions.set_eviction_flags(FakeProgress(), cluster, slow_evictions)

    for node in cluster.roles:
        cluster.nodes.shell(node, LEAVE_TRACES_SCRIPT)
    for node in cluster.app_nodes:
        cluster.nodes.shell(node, "systemctl stop kubelet")
    kubectl("delete", "pods", "--namespace=lab", "--selector=app.kubernetes.io/name=app", "--force")

    cluster.pin_nodes()
    cluster.set_cpu_weights(120)
    cluster.cap(dict.fromkeys(cluster.app_nodes, 0.1))


def test_a_wiped_cluster_is_like_a_new_one_and_has_nothing_of_the_last_run(
    up: Callable[[], None],
) -> None:
    paths.CLUSTER_STAMP.unlink(missing_ok=True)  # The comparison needs a cluster that kind made.
    up()
    cluster = open_main()
    containers = cluster.docker.nodes()
    new_objects = stored_objects()
    new_flags = controller_manager_commands(cluster)

    leave_traces(cluster)
    used_objects, used_state = stored_objects(), node_state(cluster)
    used_members, used_counters = cluster.consul().members(), cluster.nodes.read_counter_files()
    assert used_counters

    bring_up.mark_collapsed()
    up()
    assert cluster.docker.nodes() == containers, "the nodes were replaced, and not wiped"

    objects = stored_objects()
    assert [objects[uid] for uid in objects.keys() & used_objects.keys()] == []
    assert lasting_names(objects) == lasting_names(new_objects)
    assert node_state(cluster) & used_state == set()

    assert controller_manager_commands(cluster) == new_flags
    assert cpu_limits(cluster) == NO_LIMITS
    assert cluster.nodes.read_counter_files().keys() & used_counters.keys() == set()

    members = cluster.consul().members()
    assert set(members.values()) == {"alive"}
    assert members.keys() & used_members.keys() == {"consul-0", "consul-1", "consul-2"}
    assert cluster.consul().read(TRACE) is None
    kafka_files = kubectl("exec", "--namespace=lab", "kafka-0", "--", "ls", "/var/lib/kafka/data")
    assert "meta.properties" in kafka_files
    assert TRACE not in kafka_files
