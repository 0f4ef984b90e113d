"""Tests that all pods are replaced before each run, with the run's overlay."""

import pytest

from lab.adapters import shell
from lab.core.errors import Aborted, Unavailable
from lab.logs.table import SHIPPERS
from lab.platform import kube_status, overlays, reset
from lab.platform.gossip_key import gossip_key
from lab.platform.overlays import Overlay
from tests.support.fakes import FakeProgress, silent


def fresh(cluster, pods=2, **arm):
    """Reset the cluster, and return the number of old pods that are still there."""
    before = set(map(kube_status.uid_of, cluster.api.pods()))
    reset.reset_platform(cluster, cluster.api, FakeProgress(), pods, Overlay(**arm))
    assert overlays.is_applied(cluster.api, Overlay(**arm))
    assert (len(cluster.api.sets["app"]), cluster.pristine_pods()) == (pods, None)
    return len(before & set(map(kube_status.uid_of, cluster.api.pods())))


@pytest.mark.parametrize(
    ("arm", "pods"),
    [
        ({"logging": False}, 8),
        ({"vault": "raft"}, 10),
        ({"shippers": (SHIPPERS["rsyslog-daemonset"],)}, 11),
    ],
)
def test_all_pods_are_replaced_when_an_overlay_is_applied_kept_or_removed(cluster, kube, arm, pods):
    cluster.agent.tallies["old-pod"] = b""
    assert [(fresh(cluster, **wanted), len(kube.pods())) for wanted in (arm, arm, {})] == [
        (0, pods),
        (0, pods),
        (0, 9),
    ]
    assert cluster.agent.tallies == {}


@pytest.mark.parametrize(
    ("pods", "arm", "kept"), [(1, {}, 8), (3, {}, 0), (1, {"consul": "1.2.3"}, 0)]
)
def test_an_unused_cluster_is_kept_unless_it_has_more_pods_or_another_overlay(
    cluster, pods, arm, kept
):
    cluster.mark_pristine(pods)
    assert fresh(cluster, **arm) == kept


@pytest.mark.parametrize(
    "stale", [{"gone": "failed"}, {"gone": "left"}, {"app-0-a1-0": "failed", "app-0-a1-1": "alive"}]
)
def test_a_pool_that_remembers_departed_members_is_restarted(cluster, stale):
    cluster.mark_pristine(1)
    cluster.stale = stale
    assert fresh(cluster) == 0


@pytest.mark.parametrize(
    ("stale", "cause"),
    [
        ({"app-0-a1-0": "failed"}, "4 alive, 1 missing"),
        ({"other": "alive"}, "1 unexpected"),
        ({"app-0-a1-1": "alive"}, "1 unexpected"),
    ],
)
def test_a_pool_that_may_still_correct_itself_is_waited_for(cluster, stale, cause):
    cluster.mark_pristine(1)
    cluster.stale = stale
    with pytest.raises(Aborted, match=cause):
        fresh(cluster)


def test_a_busy_api_server_is_asked_again_but_not_for_ever(cluster, kube):
    kube.busy = reset.DELETE_TRIES - 1
    assert fresh(cluster) == 0
    kube.busy = reset.DELETE_TRIES
    with pytest.raises(Unavailable):
        fresh(cluster)


def test_old_pods_that_are_still_ready_do_not_count(cluster, kube):
    kube.delete_pods = lambda selector: None
    with pytest.raises(reset.PlatformNotReady, match="0 of 3 consul ready"):
        fresh(cluster)


def test_services_that_do_not_become_ready_are_named(cluster, kube):
    cluster.healthy = False
    with pytest.raises(reset.PlatformNotReady, match="0 of 2 backends are healthy"):
        fresh(cluster)
    kube.status["vault"] = {
        "containerStatuses": [
            {"state": {"waiting": {"reason": "ErrImageNeverPull"}}},
            {"state": {"running": {}}},
        ]
    }
    with pytest.raises(reset.PlatformNotReady, match=r"0 of 2 vault ready \(ErrImageNeverPull\)"):
        fresh(cluster)


@pytest.mark.parametrize(("agents", "at_once"), [(1, 7), (10, 2), (100, 1)])
def test_many_agents_come_up_in_steps(cluster, kube, agents, at_once):
    fresh(cluster, 7, agents_per_pod=agents)
    assert kube.largest_step == at_once


@pytest.mark.parametrize(
    ("name", "value", "cause"),
    [("idle", 0.28, "they leave 28% of the host's CPU"), ("members", dict, "of 20 are members")],
)
def test_a_pool_that_overloads_the_machine_is_removed(cluster, kube, name, value, cause):
    setattr(cluster, name, value)
    with pytest.raises(
        Aborted, match=f"bring up 20 agents on this machine\n.*{cause}.*\n.*fewer agents"
    ):
        fresh(cluster, 7, agents_per_pod=10)
    assert kube.sets["app"] == []


def test_an_interrupted_change_of_the_overlay_is_repeated(cluster, kube, monkeypatch):
    monkeypatch.setattr(shell, "run", silent)
    with pytest.raises(Unavailable):
        fresh(cluster, consul="1.2.3")
    assert overlays.read_applied_annotation(kube) == overlays.UNFINISHED_ANNOTATION_VALUE


@pytest.mark.parametrize(
    ("encryption", "verify"),
    [("off", None), ("on", True), ("on-without-verify", False), ("same-key-everywhere", True)],
)
def test_the_key_is_in_the_secret_and_nowhere_else(cluster, kube, encryption, verify):
    fresh(cluster, encryption=encryption)
    key = gossip_key(1).get_secret_value()
    settings = {
        "encrypt": key,
        "encrypt_verify_incoming": verify,
        "encrypt_verify_outgoing": verify,
        "disable_keyring_file": True,
    }
    assert kube.secrets["gossip"] == ({} if verify is None else settings)
    assert key not in f"{kube.objects} {(overlays.FOLDER / 'kustomization.yaml').read_text()}"
