"""These tests cover when a running cluster is reused and when it is recreated."""

import hashlib
import json
from types import SimpleNamespace

import pytest

from lab.agent.priority import CGROUP_NAME
from lab.clusters.kind import bring_up
from lab.core import paths
from lab.experiments.runtime import CONTAINERD, DOCKERD
from lab.platform import overlays
from tests.support.fake_engine import FakeDocker, clusters
from tests.support.fakes import FakeProgress

NODES = [
    "cascade-lab-control-plane",
    "cascade-lab-worker",
    *(f"cascade-lab-worker{number}" for number in range(2, 7)),
]


@pytest.fixture
def cluster():
    paths.KUBECONFIG.touch()
    cluster = clusters(FakeDocker("cascade-lab"))[0]
    paths.CLUSTER_STAMP.write_text(bring_up._cluster_stamp(cluster))
    return cluster


def test_a_complete_cluster_is_used(cluster):
    assert bring_up.why_unusable(cluster) is None
    cluster.docker.started = "after the reboot"
    assert "restarted" in bring_up.why_unusable(cluster)
    paths.CLUSTER_STAMP.unlink()
    assert "creation was interrupted" in bring_up.why_unusable(cluster)
    cluster.docker.clusters = {}
    assert bring_up.why_unusable(cluster) is None, "there is nothing to remove"


def test_a_cluster_whose_kubelets_share_a_slice_with_the_pods_is_not_used(cluster):
    _, *nodes = paths.CLUSTER_STAMP.read_text().splitlines()
    older_hash = hashlib.sha256(
        json.dumps([cluster.config.document, CGROUP_NAME]).encode()
    ).hexdigest()
    paths.CLUSTER_STAMP.write_text("\n".join([older_hash, *nodes]))
    assert "the lab has changed" in bring_up.why_unusable(cluster)


def test_a_cluster_without_its_credentials_is_not_used(cluster):
    paths.KUBECONFIG.unlink()
    assert bring_up.why_unusable(cluster).endswith("kubeconfig is gone")


def test_a_cluster_that_lost_nodes_is_not_used(cluster):
    cluster.docker.states = {NODES[1]: "exited"}
    assert bring_up.why_unusable(cluster) == "1 of 7 nodes are not running"
    cluster.docker.states = {}
    cluster.docker.clusters = {"cascade-lab": NODES[:2]}
    assert bring_up.why_unusable(cluster) == "it has 2 nodes instead of 7"


@pytest.mark.parametrize(
    ("image", "wanted", "why"),
    [
        ("cascade-lab/node-app:v1", None, None),
        ("cascade-lab/node-dockerd:v1", None, None),
        ("cascade-lab/node-dockerd:v1", DOCKERD, None),
        (
            "cascade-lab/node-app:v1",
            DOCKERD,
            "its app nodes have containerd instead of dockerd 20.10.24 and cri-dockerd",
        ),
        (
            "cascade-lab/node-dockerd:v1",
            CONTAINERD,
            "its app nodes have dockerd 20.10.24 and cri-dockerd instead of containerd",
        ),
    ],
)
def test_another_runtime_needs_another_cluster(cluster, image, wanted, why):
    cluster.docker.image = image
    assert bring_up.runtime_mismatch(cluster, wanted) == why


@pytest.mark.parametrize(
    ("carried", "why", "done"),
    [
        ("", None, "consul"),
        ('{"vault": "raft"}', None, "raft"),
        ("", "12 of 40 pods not ready", "renew: 12 of 40 pods not ready"),
        (
            overlays.UNFINISHED_ANNOTATION_VALUE,
            None,
            "renew: a change of its manifests was interrupted",
        ),
    ],
)
def test_vault_is_unsealed_unless_the_cluster_is_recreated(
    cluster, monkeypatch, carried, why, done
):
    seen = []
    monkeypatch.setattr(bring_up.host, "apply_host_settings", lambda _: None)
    monkeypatch.setattr(bring_up, "why_must_recreate", lambda *_, keep: why)
    monkeypatch.setattr(overlays, "read_applied_annotation", lambda _: carried)
    monkeypatch.setattr(bring_up, "recreate", lambda *call, light: seen.append(f"renew: {call[2]}"))
    cluster.kube = lambda: SimpleNamespace(close=lambda: None)
    cluster.unseal_vault = lambda _, storage: seen.append(storage)
    bring_up.up(FakeProgress(), cluster)
    assert seen == [done]


def test_down_does_not_start_a_node_agent():
    asked = []
    cluster = clusters(FakeDocker())[0]
    cluster.docker.has_agent = lambda: False
    cluster.nodes.transport = lambda order, **_: asked.append(order)
    bring_up.down(FakeProgress(), [cluster])
    assert asked == []
