"""Pauses Kafka under a quota in one whole run, and checks its links, its lines, the quota, and that Vault's keys stay hidden."""

import json
import stat

import pytest

from lab.adapters.docker import Docker
from lab.adapters.kube import NAMESPACE, Kube
from lab.clusters.kind.cluster import open_main
from lab.core import paths
from lab.history.history import History
from lab.platform.gossip_key import KEYS_DIR
from tests.cluster.command import (
    CLEAN,
    SMALL_EXPERIMENT,
    lab,
    status,
    verdict,
)
from tests.cluster.watched import WatchedRun, watched

pytestmark = pytest.mark.cluster

QUOTA_MULTIPLE = 20
"""This quota lets the backlog drain within the recovery phase."""


@pytest.fixture(scope="module")
def run(tmp_path_factory, up):
    """Return the finished run. A busy machine makes its verdict unknown, which changes nothing that these tests assert."""
    up()
    finished = watched(
        SMALL_EXPERIMENT,
        tmp_path_factory.mktemp("small") / "run",
        "kafka.quota=true",
        f"kafka.quota_multiple={QUOTA_MULTIPLE}",
    )
    assert (finished.folder / "verdict.json").exists(), finished.output.decode()
    assert verdict(finished.folder)["status"] == "completed", finished.output.decode()
    return finished


def test_the_pause_fires_links_0_and_1(run):
    found = verdict(run.folder)
    away, backlog = found["links"][:2]
    assert (away["status"], backlog["status"]) == ("fired", "fired"), found["reasons"]
    assert away["fired_at_s"] < backlog["fired_at_s"]
    assert away["recovered_at_s"] is not None
    assert (found["verdict"], run.code) in {("held", 0), ("unknown", 3)}, found["reasons"]


def test_no_line_is_lost(run):
    """A slow machine may not have shipped the last lines yet, but those of the outage must have begun to arrive."""
    logs, history = verdict(run.folder)["logs"], History.read(run.folder / "history.jsonl")
    assert logs["lost"] == 0
    assert logs["written"] == logs["delivered"] + logs["backlog"]
    healed_s = history.first_event("fault", change="healed").at_s
    shipped_before = max(
        sample.value or 0
        for sample in history.samples("kafka_end_offset")
        if sample.at_s < healed_s - 10
    )
    assert logs["delivered"] > 1.2 * shipped_before > 0


def test_the_quota_is_set_kept_and_removed(run):
    events = list(History.read(run.folder / "history.jsonl").events_of("quota"))
    assert [event["change"] for event in events] == ["set", "checked", "removed"]
    quota = verdict(run.folder)["quota"]
    assert (
        events[1]["bytes_per_s"]
        == quota["bytes_per_s"]
        == pytest.approx(QUOTA_MULTIPLE * quota["normal_bytes_per_s"], rel=0.01)
    )
    assert len(quota["client_ids"]) == 2
    assert open_main().broker_quota().read() is None
    assert status() == CLEAN


def test_requests_reach_the_app_through_the_balancer(run):
    requests = verdict(run.folder)["requests"]
    assert requests["n"] - requests["failed"] > 100


def test_keys_are_in_one_file_that_only_its_owner_can_read(run: WatchedRun) -> None:
    assert stat.S_IMODE(paths.VAULT_KEYS.stat().st_mode) == 0o600
    others = [
        leaf
        for leaf in paths.STATE.rglob("*")
        if leaf.is_file() and leaf != paths.VAULT_KEYS and leaf.parent != KEYS_DIR
    ]
    assert [leaf for leaf in others if run.has_secret(leaf.read_bytes())] == []


def test_no_file_of_a_run_contains_a_secret(run: WatchedRun) -> None:
    folder = run.folder
    assert {"history.jsonl", "verdict.json", "report.html", "experiment.json"} <= {
        leaf.name for leaf in folder.iterdir()
    }
    assert run.files_with_secret() == []
    assert not run.has_secret(run.output)


def test_the_run_has_used_the_secrets(run: WatchedRun) -> None:
    """Without this check, the other tests could search for secrets that were never used."""
    lines = [
        json.loads(line)
        for line in (run.folder / "history.jsonl").read_text(encoding="utf-8").splitlines()
    ]
    logins = [
        line
        for line in lines
        if line.get("series") == "vault_login_ms" and line["value"] is not None
    ]
    deploys = [
        line for line in lines if line.get("series") == "deploy_ms" and line["value"] is not None
    ]
    assert len(run.secrets) >= 4
    assert len(logins) > 3
    assert len(deploys) > 3


def test_no_command_line_or_environment_contains_a_secret(run: WatchedRun) -> None:
    assert run.leaked_to_processes is False


def test_no_command_prints_a_secret(run: WatchedRun) -> None:
    for command in (["status"], ["status", "--json"], ["up"], ["judge", str(run.folder)]):
        assert not run.has_secret(lab(*command).text.encode()), command


def test_no_kubernetes_object_or_container_contains_a_secret(run: WatchedRun) -> None:
    kube, docker = Kube(), Docker()
    kinds = ("pods", "configmaps", "secrets", "services", "events")
    listed = [json.dumps(kube.get(f"/api/v1/namespaces/{NAMESPACE}/{kind}")) for kind in kinds]
    inspected = [json.dumps(docker.inspect(node.name)) for node in docker.nodes()]
    kube.close()
    assert not any(run.has_secret(text.encode()) for text in (*listed, *inspected))


def test_no_pod_log_on_the_core_node_contains_a_secret(run: WatchedRun) -> None:
    cluster = open_main()
    logs = cluster.nodes.shell(
        cluster.core, f"cat /var/log/pods/{NAMESPACE}_*/*/*.log", timeout_s=60
    )
    assert "Vault server started" in logs
    assert not run.has_secret(logs.encode())
