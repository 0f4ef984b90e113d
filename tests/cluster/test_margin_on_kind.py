"""Follows the steps of `lab margin` as they are printed, on a node with kind's own cgroups."""

import pytest

from lab.adapters.clock import SystemClock
from tests.cluster.usual_hosts import CONTROL_PLANE, MANIFESTS, NAME, plain_kind

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KUBELET = "/kubelet.slice/kubelet.service"
PODS = "/kubelet.slice/kubelet-kubepods.slice"
CGROUPS = ("/kubelet.slice", PODS, KUBELET, "/system.slice")
TICKS_PER_S = 100
TOO_LOW = ("low", "critical")


@pytest.fixture(scope="module")
def fresh_lab():
    """Leave the lab alone, because these tests need only its engine and its images."""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    """Give the pods the highest weight, and cap the node, so that its margin is low."""
    with plain_kind(tmp_path_factory.mktemp(NAME)) as running:
        set_weight(running, "kubelet-kubepods.slice", 10_000 if running.is_v2() else 262_144)
        running.cap(CONTROL_PLANE, 2, core="0-1")
        yield running


@pytest.fixture(scope="module")
def low(cluster):
    group = cluster.margin(cluster.kubeconfig)[CONTROL_PLANE]
    assert group["status"] in TOO_LOW
    return group


def set_weight(cluster, unit, weight):
    name = "CPUWeight" if cluster.is_v2() else "CPUShares"
    cluster.on_node(CONTROL_PLANE, f"systemctl set-property {unit} {name}={weight}")


def kubelet_used_s(cluster):
    fields = cluster.on_node(CONTROL_PLANE, "cat /proc/$(pidof kubelet)/stat").split()
    return sum(map(int, fields[13:17])) / TICKS_PER_S


def weights_of(group):
    return {entry["cgroup"]: entry["weight"] for entry in group["figures"]["weights"]}


def test_the_systemctl_line_makes_the_node_ok(cluster, low):
    cluster.type_step(low, "systemctl", CONTROL_PLANE)
    try:
        assert cluster.margin()[CONTROL_PLANE]["status"] == "ok"
    finally:
        set_weight(cluster, "kubelet.service", "")


def test_the_report_equals_the_files_and_needs_only_the_smaller_role(cluster, low):
    clock = SystemClock()
    cluster.kubectl("apply", "--kustomize", str(MANIFESTS))
    try:
        cluster.await_rollout("daemonset/kubelet-report")
        started_s, used_before_s = clock.now_s(), kubelet_used_s(cluster)
        group = cluster.margin(cluster.reports_kubeconfig)[CONTROL_PLANE]
        cores = (kubelet_used_s(cluster) - used_before_s) / (clock.now_s() - started_s)
    finally:
        cluster.delete_reports()

    print(f"The kubelet's process used {cores:.4f} cores.")  # noqa: T201
    figures = group["figures"]
    assert weights_of(group) == cluster.weights(CONTROL_PLANE, CGROUPS)
    assert figures["margin"] == figures["margin_max"]
    assert (group["status"] in TOO_LOW, group["assumption"]) == (True, None)
    # The two measurements differ by up to one interval of the reports at each end.
    assert figures["uses"][0]["cores"] == pytest.approx(cores, rel=0.4)


def test_the_daemonset_makes_the_node_ok_until_it_is_deleted(cluster, low):
    before = cluster.weights(CONTROL_PLANE, CGROUPS)
    try:
        cluster.type_step(low, "kubelet-weight.yaml")
        group = cluster.margin(cluster.reports_kubeconfig)[CONTROL_PLANE]
        assert weights_of(group) == cluster.weights(CONTROL_PLANE, CGROUPS)
        assert weights_of(group) == before | {KUBELET: before[PODS] // 3}
        assert group["status"] == "ok"
    finally:
        cluster.delete_daemonset()
    assert cluster.weights(CONTROL_PLANE, CGROUPS) == before
