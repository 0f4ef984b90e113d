"""Tests the rolling redeployment: servers restart first, pods follow a share at a time, and stopping it keeps the replaced pods."""

import hashlib
import json
import signal

import pytest

from lab.adapters.kube import PODS, REDEPLOYED_ANNOTATION
from lab.core.errors import LabError
from lab.faults.redeploy_agents import RedeployAgents
from lab.platform import overlays
from lab.platform.gossip_key import gossip_key
from lab.platform.redeploy import APP_PATH, restore_deployment
from lab.platform.reset import reset_platform
from tests.support.fakes import FakeProgress, silent

REDEPLOY = RedeployAgents(remedy="redeploy-agents")


@pytest.fixture(autouse=True)
def restarts(cluster, kube):
    """Record the signals to the servers. Their kubelet writes the new key only after their pods have changed for the second time."""

    def sha256sum(node, argv, timeout_s):
        nudged = kube.objects.get(f"{PODS}/consul-2", {}).get("metadata", {}).get(
            "annotations"
        ) == {REDEPLOYED_ANNOTATION: "1.2"}
        digest = hashlib.sha256(
            json.dumps(kube.secrets["gossip"] if nudged else {}).encode()
        ).hexdigest()
        return 0, "\n".join(f"{digest}  {file}" for file in argv[1:])

    sent = []
    cluster.agent.run = sha256sum
    cluster.agent.send_signal = lambda nodes, program, number: (
        sent.append((nodes, program, number)) or 3
    )
    return sent


@pytest.mark.parametrize(
    ("encryption", "verify", "number", "verifies"),
    [
        ("off", True, 2, True),
        ("on", False, 2, False),
        ("on-without-verify", True, 2, False),
        ("same-key-everywhere", True, 1, True),
    ],
)
def test_the_key_depends_on_the_initial_encryption_and_the_next_run_reapplies_its_overlay(
    cluster, encryption, verify, number, verifies
):
    kube, arm, key = (
        cluster.api,
        overlays.Overlay(encryption=encryption),
        gossip_key(number).get_secret_value(),
    )
    overlays.record_applied(kube, arm.annotation)
    RedeployAgents(remedy="redeploy-agents", verify=verify).inject(cluster)
    assert (
        kube.secrets["gossip"]["encrypt"],
        kube.secrets["gossip"]["encrypt_verify_incoming"],
    ) == (key, verifies)
    assert key not in str(kube.objects)
    assert not overlays.is_applied(kube, arm)


def test_a_second_redeployment_has_a_key_of_its_own(cluster, kube):
    keys = set()
    for _ in range(2):
        REDEPLOY.inject(cluster)
        keys.add(kube.secrets["gossip"]["encrypt"])
        restore_deployment(kube)
    assert len(keys - {gossip_key(1).get_secret_value()}) == 2


@pytest.mark.parametrize("key", ["new", "unchanged"])
def test_the_servers_restart_once_and_the_pods_follow_a_share_at_a_time(
    cluster, kube, restarts, key
):
    for _ in range(2):
        RedeployAgents(remedy="redeploy-agents", key=key).inject(cluster)
    assert (restarts, bool(kube.secrets)) == ([(["core"], "consul", signal.SIGTERM)], key == "new")
    assert kube.get(APP_PATH)["spec"]["strategy"]["rollingUpdate"] == {
        "maxUnavailable": "25%",
        "maxSurge": 0,
    }


@pytest.mark.parametrize(
    ("order", "answer", "cause"),
    [
        ("run", silent, "0 of 3 have it"),
        ("run", lambda **_: (0, "old"), "0 of 3 have it"),
        ("send_signal", lambda **_: 0, "no server"),
    ],
)
def test_nothing_is_replaced_unless_the_servers_have_the_key(
    cluster, restarts, order, answer, cause
):
    setattr(cluster.agent, order, answer)
    with pytest.raises(LabError, match=cause):
        REDEPLOY.inject(cluster)
    assert (restarts, REDEPLOY.is_active(cluster)) == ([], False)


@pytest.mark.parametrize(("new", "active"), [(0, True), (5, True), (20, False)])
def test_a_rollout_lasts_until_all_pods_are_new_or_it_is_stopped_and_can_be_undone(
    cluster, kube, new, active
):
    before = kube.get(APP_PATH)["spec"]
    REDEPLOY.heal(cluster)
    assert kube.get(APP_PATH)["spec"] == before
    REDEPLOY.inject(cluster)
    kube.merge(
        APP_PATH,
        {
            "status": {
                "observedGeneration": 2,
                "replicas": 20,
                "updatedReplicas": new,
                "availableReplicas": 20,
            }
        },
    )
    marked = {"annotations": {REDEPLOYED_ANNOTATION: "1"}}
    kube.sets["app"] += [
        {"annotations": {REDEPLOYED_ANNOTATION: "0"}},
        {**marked, "deletionTimestamp": "soon"},
        *[marked] * new,
    ]
    assert (REDEPLOY.is_active(cluster), cluster.redeployment().count_replaced_pods()) == (
        active,
        new,
    )
    REDEPLOY.heal(cluster)
    assert (REDEPLOY.is_active(cluster), kube.get(APP_PATH)["spec"]["paused"]) == (False, active)
    reset_platform(cluster, kube, FakeProgress(), 1, overlays.Overlay())
    assert kube.get(APP_PATH)["spec"] == before
