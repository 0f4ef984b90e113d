"""Tests on the real cluster that the controller manager gets a run's eviction flags, and that the next run gets its own."""

import contextlib
from collections.abc import Callable

import pytest

from lab.clusters.kind.cluster import open_main
from lab.experiments.kubernetes import Kubernetes
from lab.platform import evictions
from lab.platform.redeploy import APP_PATH
from tests.cluster.command import wait_for
from tests.support.fakes import FakeProgress

pytestmark = [pytest.mark.cluster, pytest.mark.long]

KUBERNETES_DEFAULTS = Kubernetes(
    node_eviction_rate=0.1, unhealthy_zone_threshold=0.55, large_cluster_size_threshold=50
)


def test_the_eviction_flags_are_applied_and_restored(up: Callable[[], None]) -> None:
    up()
    cluster = open_main()
    for wanted, rate in ((KUBERNETES_DEFAULTS, 0.1), (Kubernetes(), 5)):
        evictions.set_eviction_flags(FakeProgress(), cluster, wanted)
        with contextlib.closing(cluster.kube()) as kube:
            kube.merge(
                APP_PATH, {"metadata": {"annotations": {"cascade-lab/test": f"{rate}"}}}
            )  # This starts a new generation, and no pod.
            generation = kube.get(APP_PATH)["metadata"]["generation"]
            wait_for(lambda: kube.get(APP_PATH)["status"]["observedGeneration"] >= generation, 60)  # noqa: B023  # It is called at once.
        assert (
            evictions.read_kubernetes_settings(cluster, wanted)["controller_manager"][
                "node-eviction-rate"
            ]
            == rate
        )
