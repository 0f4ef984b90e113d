"""Tests that Vault's keys are in one file only, appear in no output or process of a real run, and unseal Vault after a restart."""

import json
import stat

import pytest

from lab.adapters.clock import SystemClock
from lab.adapters.docker import Docker
from lab.adapters.kube import NAMESPACE, Kube
from lab.adapters.vault import Vault
from lab.clusters.kind.cluster import open_main
from lab.core import paths
from lab.core.endpoints import DEFAULT_ENDPOINTS
from lab.core.errors import Unavailable
from lab.experiments.vault import DEFAULT_STORAGE, INSTANCE_COUNTS
from lab.platform.gossip_key import KEYS_DIR
from tests.cluster.command import lab, verdict
from tests.cluster.watched import WatchedRun

pytestmark = pytest.mark.cluster


def test_keys_are_in_one_file_that_only_its_owner_can_read(baseline: WatchedRun) -> None:
    assert stat.S_IMODE(paths.VAULT_KEYS.stat().st_mode) == 0o600
    others = [leaf for leaf in paths.STATE.rglob("*") if leaf.is_file() and leaf != paths.VAULT_KEYS and leaf.parent != KEYS_DIR]
    assert [leaf for leaf in others if baseline.has_secret(leaf.read_bytes())] == []


def test_no_file_of_a_run_contains_a_secret(baseline: WatchedRun) -> None:
    folder = baseline.folder
    assert {"history.jsonl", "verdict.json", "report.html", "experiment.json"} <= {leaf.name for leaf in folder.iterdir()}
    assert [leaf.name for leaf in folder.iterdir() if baseline.has_secret(leaf.read_bytes())] == []
    assert not baseline.has_secret(baseline.output)


def test_the_run_has_used_the_secrets(baseline: WatchedRun) -> None:
    """Without this check, the other tests could search for secrets that were never used."""
    lines = [json.loads(line) for line in (baseline.folder / "history.jsonl").read_text(encoding="utf-8").splitlines()]
    logins = [line for line in lines if line.get("series") == "vault_login_ms" and line["value"] is not None]
    deploys = [line for line in lines if line.get("series") == "deploy_ms" and line["value"] is not None]
    assert len(baseline.secrets) >= 4
    assert len(logins) > 3
    assert len(deploys) > 3


def test_no_command_line_or_environment_contains_a_secret(baseline: WatchedRun) -> None:
    assert baseline.leaked_to_processes is False


def test_no_command_prints_a_secret(baseline: WatchedRun) -> None:
    for command in (["status"], ["status", "--json"], ["up"], ["judge", str(baseline.folder)]):
        assert not baseline.has_secret(lab(*command).text.encode()), command


def test_no_kubernetes_object_or_container_contains_a_secret(baseline: WatchedRun) -> None:
    kube, docker = Kube(), Docker()
    kinds = ("pods", "configmaps", "secrets", "services", "events")
    listed = [json.dumps(kube.get(f"/api/v1/namespaces/{NAMESPACE}/{kind}")) for kind in kinds]
    inspected = [json.dumps(docker.inspect(node.name)) for node in docker.nodes()]
    kube.close()
    assert not any(baseline.has_secret(text.encode()) for text in (*listed, *inspected))


def test_no_pod_log_on_the_core_node_contains_a_secret(baseline: WatchedRun) -> None:
    cluster = open_main()
    logs = cluster.nodes.shell(cluster.core, f"cat /var/log/pods/{NAMESPACE}_*/*/*.log", timeout_s=60)
    assert "Vault server started" in logs
    assert not baseline.has_secret(logs.encode())


def test_users_were_served_through_the_balancer(baseline: WatchedRun) -> None:
    asked = dict(verdict(baseline.folder)["requests"])
    assert asked["n"] > 100
    assert asked["failed"] <= 0.01 * asked["n"]


def health_codes() -> list[int]:
    """Return the HTTP status of each instance's health check, or 0 while it does not answer."""
    found = []
    for number in range(INSTANCE_COUNTS[DEFAULT_STORAGE]):
        try:
            found.append(Vault(number, DEFAULT_ENDPOINTS).health().status)
        except Unavailable:
            found.append(0)
    return found


def test_instances_that_were_killed_come_back_sealed_and_up_unseals_them(baseline: WatchedRun) -> None:
    assert sorted(health_codes()) == [200, 429]
    cluster, clock = open_main(), SystemClock()
    assert cluster.nodes.run(cluster.core, ["pkill", "-KILL", "-x", "vault"]).code == 0
    end_s = clock.now_s() + 120
    while health_codes() != [503, 503]:
        assert clock.now_s() < end_s, health_codes()
        clock.sleep(1)
    assert lab("up").code == 0
    assert sorted(health_codes()) == [200, 429]
