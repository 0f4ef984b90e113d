"""Tests the rolling redeployment: servers restart first, and pods follow a share at a time."""

import hashlib
import json
import signal

import pytest

from lab.adapters.kube import PODS, REDEPLOYED_ANNOTATION
from lab.core.errors import LabError
from lab.faults.new_gossip_key import NewGossipKey
from lab.faults.operator_action import Targets
from lab.platform import overlays
from lab.platform.gossip_key import gossip_key
from lab.platform.redeploy import APP_PATH, restore_deployment
from lab.platform.reset import reset_platform
from tests.support.fakes import FakeProgress, silent

BASELINE = {"mark": "1"}


def redeploy(cluster, **settings):
    action = NewGossipKey(action="new-gossip-key", **settings)
    action.apply(Targets(cluster), BASELINE)
    return action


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
    redeploy(cluster, verify=verify)
    assert (
        kube.secrets["gossip"]["encrypt"],
        kube.secrets["gossip"]["encrypt_verify_incoming"],
    ) == (key, verifies)
    assert key not in str(kube.objects)
    assert not overlays.is_applied(kube, arm)


def test_a_second_redeployment_has_a_key_of_its_own(cluster, kube):
    keys = set()
    for _ in range(2):
        redeploy(cluster)
        keys.add(kube.secrets["gossip"]["encrypt"])
        restore_deployment(kube)
    assert len(keys - {gossip_key(1).get_secret_value()}) == 2


@pytest.mark.parametrize("key", ["new", "unchanged"])
def test_the_servers_restart_once(cluster, kube, restarts, key):
    for _ in range(2):
        redeploy(cluster, key=key)
    assert (restarts, bool(kube.secrets)) == ([(["core"], "consul", signal.SIGTERM)], key == "new")


@pytest.mark.parametrize(
    ("share", "pods", "down"), [(0.004, 10, 1), (0.004, 1000, 4), (0.29, 100, 29), (1.0, 10, 10)]
)
def test_the_share_of_pods_is_replaced_at_once_and_at_least_one(cluster, kube, share, pods, down):
    kube.merge(APP_PATH, {"spec": {"replicas": pods}})
    redeploy(cluster, share_at_once=share)
    limits = kube.get(APP_PATH)["spec"]["strategy"]["rollingUpdate"]
    assert limits == {"maxUnavailable": down, "maxSurge": 0}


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
        redeploy(cluster)
    assert restarts == []
    assert REDEPLOYED_ANNOTATION not in str(cluster.api.get(APP_PATH))


def test_the_action_is_effective_only_once_a_pod_is_replaced_and_a_reset_undoes_it(cluster, kube):
    before = kube.get(APP_PATH)["spec"]
    action = redeploy(cluster)

    marked = {"annotations": {REDEPLOYED_ANNOTATION: "1"}}
    kube.sets["app"] += [
        {"annotations": {REDEPLOYED_ANNOTATION: "0"}},
        {**marked, "deletionTimestamp": "soon"},
    ]
    assert action.prove_effect(Targets(cluster), BASELINE) is None
    kube.sets["app"] += [marked]
    assert "restarted with a new key" in action.prove_effect(Targets(cluster), BASELINE)

    reset_platform(cluster, kube, FakeProgress(), 1, overlays.Overlay())
    assert kube.get(APP_PATH)["spec"] == before
