"""Tests on the cluster that a shipper test starts a light lab, and that `lab up` replaces it."""

import pytest

from lab.adapters.docker import Docker
from lab.clusters.kind.cluster import open_main
from lab.platform.kube_status import is_pod_ready
from tests.cluster.command import docker, lab, status, wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def images_in_nodes():
    listings = (
        docker("exec", node.name, "ctr", "--namespace", "k8s.io", "images", "list", "--quiet")
        for node in Docker().nodes()
    )
    names = (name.partition(":")[0] for listing in listings for name in listing.split())
    return {name.rpartition("/")[2] for name in names if "/cascade-lab/" in name}


def test_a_shipper_test_starts_without_consul_and_lab_up_adds_it(tmp_path):
    assert lab("down").code == 0
    tested = lab(
        "shipper",
        "test",
        "syslog-ng",
        "--scenario",
        "control",
        "--out",
        str(tmp_path / "run"),
        timeout_s=3600,
    )
    assert tested.code == 0, tested.text
    assert "Applying the experiment's manifests" not in tested.text
    assert images_in_nodes() == {"kafka", "workload", "syslog-ng"}
    wait_for(
        lambda: (
            [pod["metadata"]["name"] for pod in open_main().kube().pods() if is_pod_ready(pod)]
            == ["kafka-0"]
        ),
        60,
    )
    assert [lab(command).code for command in ("doctor", "heal")] == [0, 0]
    assert status() == {"clusters": ["cascade-lab"], "open_faults": [], "leftovers": []}
    started = lab("up", timeout_s=3600)
    assert (started.code, "was started for a shipper test" in started.words) == (0, True), (
        started.text
    )
    assert open_main().consul().leader()
