"""A cluster that a run has damaged is recreated, and one that only needs a moment is reused."""

import pytest

from lab.platform.recreate import pause_unrecoverable, why_must_recreate
from tests.support.fakes import FakeProgress, silent


@pytest.mark.parametrize(
    ("age_s", "keep", "why"),
    [(10, True, None), (100, True, "1 of 8 pods not ready"), (100, False, None)],
)
def test_a_pod_that_is_not_ready_counts_unless_it_is_new_or_may_be_deleted(
    cluster, kube, age_s, keep, why
):
    kube.status["app"] = {}
    cluster.clock.sleep(age_s)
    assert why_must_recreate(cluster, kube, FakeProgress(), keep=keep) == why
    assert (bool(kube.sets["app"]), cluster.caps) == (keep, {"core": 0, "one": 0, "two": 0})


@pytest.mark.parametrize(
    ("lost_s", "strays", "stay_s", "why", "waited_s"),
    [
        (0, 0, 0, None, 0),
        (5, 0, 0, None, 5),
        (500, 0, 0, "not Ready: one", 40),
        (5, 1, 20, "not Ready: one", 0),
        (0, 2, 20, None, 20),
        (0, 2, 500, "2 deleted pods are still running", 40),
        (0, 98, 20, "98 deleted pods are still running", 0),
    ],
)
def test_a_recoverable_cluster_is_awaited_and_an_unrecoverable_one_is_paused(
    cluster, lost_s, strays, stay_s, why, waited_s
):
    kube, clock, began_s = cluster.api, cluster.clock, cluster.clock.now
    kube.lost_until_s = began_s + lost_s
    cluster.agent.pods = lambda nodes: [
        "kube-proxy",
        *range(strays if clock.now < began_s + stay_s else 0),
    ]
    pause_unrecoverable(cluster, kube)
    assert cluster.frozen == (["one", "two"] if why and not waited_s else [])
    assert (why_must_recreate(cluster, kube, FakeProgress(), keep=True), clock.now - began_s) == (
        why,
        waited_s,
    )


def test_a_cluster_whose_api_is_silent_is_neither_waited_for_nor_paused(cluster, kube):
    kube.nodes = silent
    pause_unrecoverable(cluster, kube)
    assert (why_must_recreate(cluster, kube, FakeProgress(), keep=True), cluster.frozen) == (
        "its API server does not answer",
        [],
    )


def test_a_new_cluster_whose_services_start_slowly_is_not_created_again(cluster, kube):
    kube.status["kafka"] = {}
    cluster.clock.sleep(100)
    cluster.mark_pristine(0)
    assert why_must_recreate(cluster, kube, FakeProgress(), keep=False) is None
    cluster.mark_dirty()
    assert "not ready" in why_must_recreate(cluster, kube, FakeProgress(), keep=False)
