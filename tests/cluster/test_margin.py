"""Checks `lab margin` and both forms of its fix on real nodes. `pytest -s` prints the figures."""

import json
from collections import Counter
from contextlib import contextmanager
from functools import partial

import pytest

from lab.adapters.clock import SystemClock
from tests.cluster.command import docker, wait_for
from tests.cluster.usual_hosts import AUDIT_LOG, NAME, SHELL_IMAGE, WORKERS, usual_hosts

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KUBELET_CONFIG = "/var/lib/kubelet/config.yaml"
RESERVATION = """
kubeReserved: {cpu: 500m}
kubeReservedCgroup: /system.slice
enforceNodeAllocatable: [pods, kube-reserved]
"""

BURST_S = 60
CAP_CORES = 0.2
BUSY_LOOPS = "for i in 1 2 3 4; do (while :; do sleep 2; while [ -e /shared/burst ]; do :; done; done) & done; wait"


@pytest.fixture(scope="module")
def fresh_lab():
    """Leave the lab alone, because these tests need only its engine and its images."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with usual_hosts(tmp_path_factory.mktemp(NAME)) as running:
        yield running


def assert_weights_equal_the_files(cluster, group, node, source):
    weights = {entry["cgroup"]: entry for entry in group["figures"]["weights"]}
    assert {cgroup: entry["weight"] for cgroup, entry in weights.items()} == cluster.weights(node)
    assert weights["/system.slice"]["source"] == source


def service_weight(cluster, node):
    return cluster.weights(node)["/system.slice"]


def have_equal_weights(cluster, first_node, second_node):
    return cluster.weights(first_node) == cluster.weights(second_node)


def set_weight(cluster, unit, weight):
    """Return the manual's line. An empty weight undoes it."""
    name = "CPUWeight" if cluster.is_v2() else "CPUShares"
    return f"systemctl set-property {unit} {name}={weight}"


def restart_kubelet(cluster, node):
    """Return when the new kubelet has set its weights, which it does before it runs any pod."""
    cluster.on_node(node, "systemctl restart kubelet")
    wait_for(lambda: cluster.reports_its_use(node))


@contextmanager
def enforced_reservation(cluster, node):
    cluster.on_node(node, f"cp {KUBELET_CONFIG} /root/plain.yaml")
    cluster.on_node(node, f"echo '{RESERVATION}' >>{KUBELET_CONFIG}")
    restart_kubelet(cluster, node)
    try:
        yield
    finally:
        cluster.on_node(node, f"cp /root/plain.yaml {KUBELET_CONFIG}")
        cluster.on_node(node, set_weight(cluster, "--runtime system.slice", ""))
        restart_kubelet(cluster, node)


@contextmanager
def daemonset(cluster, node):
    try:
        cluster.apply_daemonset(node)
        yield
    finally:
        cluster.delete_daemonset()


def test_the_weights_equal_the_files_and_the_daemonset_keeps_and_restores_them(cluster):
    plain, enforced, fixed = WORKERS
    default = service_weight(cluster, plain)

    def is_raised():
        weights = cluster.weights(fixed)
        return weights["/system.slice"] == max(default, weights["/kubepods.slice"] // 3)

    with enforced_reservation(cluster, enforced), enforced_reservation(cluster, fixed):
        reserved = service_weight(cluster, fixed)
        assert reserved < default

        with daemonset(cluster, fixed):
            wait_for(is_raised, 30)
            groups = cluster.margin()
            for node, source in zip(WORKERS, ("default", "reservation", "daemonset"), strict=True):
                assert_weights_equal_the_files(cluster, groups[node], node, source)

            restart_kubelet(cluster, fixed)
            wait_for(is_raised, 30)

            cluster.on_node(fixed, "systemctl daemon-reload")
            wait_for(is_raised, 30)

            docker("restart", "--time", "0", fixed)
            wait_for(
                lambda: (
                    "kubelet-weight/system.slice"
                    in cluster.on_node(fixed, "find /run/kubelet-weight || true")
                )
            )
            wait_for(is_raised, 30)

        assert service_weight(cluster, fixed) == reserved


def test_the_audit_log_has_only_get_and_list(cluster):
    def read_log():
        return cluster.on_node(f"{NAME}-control-plane", f"cat {AUDIT_LOG}")

    if not read_log():
        cluster.margin()

    requests = Counter()
    for event in map(json.loads, read_log().splitlines()):
        target = event["objectRef"]
        requests[event["verb"], target["resource"], target.get("subresource")] += 1

    print(f"The audit log has these requests: {requests}")  # noqa: T201
    assert set(requests) - {("get", "pods", "log")} == {
        ("list", "nodes", None),
        ("list", "pods", None),
        ("get", "nodes", "proxy"),
    }


def test_a_hidden_weight_that_was_raised_is_shown_by_the_step_that_is_printed(cluster):
    node = WORKERS[0]
    heaviest = 10_000 if cluster.is_v2() else 262_144
    cluster.on_node(node, set_weight(cluster, "--runtime kubepods.slice", heaviest))
    cluster.cap(node, 0.5, core=0)
    try:
        before = cluster.margin(cluster.kubeconfig)[node]
        assert before["status"] in ("low", "critical")

        cluster.type_step(before, "systemctl", node)
        unseen = cluster.margin(cluster.kubeconfig)[node]
        assert unseen["step"].startswith("If you have raised the weight already")

        cluster.type_step(unseen, "--kustomize")
        after = cluster.margin(cluster.reports_kubeconfig)[node]
        assert_weights_equal_the_files(cluster, after, node, "daemonset")
        assert after["status"] == "ok"
    finally:
        cluster.delete_reports()
        cluster.on_node(node, set_weight(cluster, "system.slice", ""))


def make_starvable(cluster, cap_cores_by_node):
    """Give each worker a pod for bursts, a CPU cap, and the pods' weight of 96 cores."""
    for node in WORKERS:
        container = {
            "name": "burst",
            "image": SHELL_IMAGE,
            "command": ["sh", "-c", BUSY_LOOPS],
            "volumeMounts": [{"name": "shared", "mountPath": "/shared"}],
        }
        spec = {
            "nodeName": node,
            "containers": [container],
            "tolerations": [{"operator": "Exists"}],
            "volumes": [{"name": "shared", "hostPath": {"path": "/shared"}}],
        }
        cluster.apply({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": node}, "spec": spec})
    cluster.kubectl("wait", "pods", *WORKERS, "--for=condition=Ready", "--timeout=120s")

    pods_weight = 3750 if cluster.is_v2() else 96 * 1024
    for number, node in enumerate(WORKERS):
        cluster.on_node(node, set_weight(cluster, "--runtime kubepods.slice", pods_weight))
        cluster.cap(node, cap_cores_by_node[node], core=number % 2)


def nodes_lost_in_a_burst(cluster):
    clock = SystemClock()
    wait_for(lambda: not cluster.not_ready())
    print({node: cluster.weights(node) for node in WORKERS})  # noqa: T201

    lost_after_s = {}
    started_s = clock.now_s()
    (cluster.shared / "burst").touch()
    try:
        while (elapsed_s := clock.now_s() - started_s) < BURST_S:
            for node in cluster.not_ready():
                lost_after_s.setdefault(node, round(elapsed_s))
            clock.sleep(2)
    finally:
        (cluster.shared / "burst").unlink()

    print(f"NotReady after these seconds: {lost_after_s}")  # noqa: T201
    wait_for(lambda: not cluster.not_ready())
    return set(lost_after_s)


def test_a_burst_takes_down_a_node_with_a_low_margin_unless_it_has_the_fix(cluster):
    make_starvable(cluster, dict.fromkeys(WORKERS, CAP_CORES))
    groups = cluster.margin()
    assert set(groups[WORKERS[0]]["nodes"]) == set(WORKERS)
    assert groups[WORKERS[0]]["figures"]["margin"] < 0.3

    lost = []
    for turn in range(len(WORKERS)):  # Each node runs without a fix, and with each form of it.
        _, by_hand, by_daemonset = WORKERS[turn:] + WORKERS[:turn]
        cluster.type_step(groups[by_hand], "systemctl", by_hand)
        with daemonset(cluster, by_daemonset):
            wait_for(partial(have_equal_weights, cluster, by_hand, by_daemonset), 30)
            lost.append(nodes_lost_in_a_burst(cluster))
        cluster.on_node(by_hand, set_weight(cluster, "system.slice", ""))

    assert lost == [{node} for node in WORKERS]
