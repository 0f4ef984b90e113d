"""Tests what an experiment changes in the manifests, and how the cluster records it."""

import json
from pathlib import Path

import pytest

from lab.core import paths
from lab.experiments.experiment import Workload
from lab.experiments.load import load_experiment
from lab.experiments.neighbour import Neighbour
from lab.images import versions
from lab.platform import calibrate, overlays
from lab.platform.fidelity import fidelity
from lab.platform.overlays import Overlay
from lab.shippers.table import SHIPPERS

NOW = "2019-01-15T00:00:00+00:00"


@pytest.mark.parametrize(
    ("settings", "arm", "components"),
    [
        ([], Overlay(), ""),
        (["consul.version=1.22.3"], Overlay("1.22.3"), "unlimited-connections"),
        (["remedies=[{remedy: redeploy-agents, heal_at_s: 60}]"], Overlay(encryption="off"), "gossip-encryption"),
        (["consul.encryption=on"], Overlay(encryption="on"), "gossip-encryption"),
        (["workload.shipper=docker-fluentd", "shape.runtime=dockerd"], Overlay(shippers=(SHIPPERS["docker-fluentd"],)), "stdout"),
        (["faults.0.fault=stop-broker"], Overlay(stoppable_broker=True), "stoppable-kafka"),
        (["vault.storage=raft"], Overlay(vault="raft"), "vault-raft"),
    ],
)
def test_compared_settings_are_components_and_change_no_cpu_cap(settings, arm, components, tmp_path):
    experiment = load_experiment("ordered-flood", settings)
    assert (Overlay.of(experiment), Overlay.of_workload(experiment.workload), overlays.storage(arm.annotation)) == (
        arm,
        Overlay(),
        arm.vault,
    )
    made = overlays.kustomization(arm, paths.project() / "manifests", tmp_path)
    assert [Path(name).name for name in made["components"]] == components.split()
    assert all((tmp_path / name / "kustomization.yaml").is_file() for name in made["components"] + made["resources"])
    assert made["images"] == [{"name": "cascade-lab/consul", "newTag": arm.consul}]


def test_workload_numbers_become_container_variables(tmp_path):
    arm = Overlay.of_workload(Workload(lines_per_request=300, agents_per_pod=10, gossip_slowdown=4))
    patches = " ".join(patch["patch"] for patch in overlays.kustomization(arm, tmp_path, tmp_path)["patches"])
    for variable, value in {"LINES_PER_REQUEST": "300", "AGENTS": "10", "GOSSIP_INTERVAL": "800ms"}.items():
        assert json.dumps({"name": variable, "value": value}) in patches


@pytest.mark.parametrize(("file", "applied"), [("manifests/app.yaml", False), ("mine/pods.yaml", False), ("manifests/neighbour/a", True)])
def test_changed_manifest_or_component_invalidates_the_applied_overlay(kube, tmp_path, monkeypatch, file, applied):
    monkeypatch.chdir(tmp_path)
    for path in (Path("mine/kustomization.yaml"), Path(file)):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("kind: Component\n")
    arm = Overlay.of(load_experiment("ordered-flood", ["components=[mine]", "vault.storage=raft"]))
    assert overlays.kustomization(arm, tmp_path, tmp_path / "arm")["components"][-1] == "../mine"
    monkeypatch.setattr(paths, "project", lambda: tmp_path)
    for annotations in (None, overlays.annotations(arm)):
        kube.merge("/api/v1/namespaces/lab", {"metadata": {"annotations": annotations}})
        assert (overlays.is_applied(kube, arm), overlays.is_applied(kube, Overlay())) == (bool(annotations), False)
    Path(file).write_text("kind: Deployment\n")
    assert overlays.is_applied(kube, arm) == applied


@pytest.mark.parametrize(
    ("changed", "words"),
    [
        *(({"consul": version}, f"Consul {version} (") for version in versions.CONSUL_RECIPES if version != "1.2.2"),
        ({"workload": Workload(agents_per_pod=10)}, "each pod has 10 Consul agents"),
        ({"workload": Workload(logging=False)}, "no Kafka"),
        ({"workload": Workload(shipper="rsyslog")}, "rsyslog shippers"),
        ({"workload": Workload(shipper="rsyslog-daemonset")}, "stdout"),
        ({"storage": "raft"}, f"Vault {versions.VAULT_RAFT}"),
        ({"neighbour": Neighbour(pods=5)}, "the gossip pool of the first cluster"),
        ({"neighbour": Neighbour(pods=5, pool="own")}, "their own pool"),
    ],
)
def test_the_fidelity_statement_names_what_ran(changed, words):
    usual = {"consul": "1.2.2", "workload": Workload(), "neighbour": Neighbour()}
    assert words in " ".join(fidelity(**usual | changed))
    assert words not in " ".join(fidelity(**usual))


@pytest.mark.parametrize(
    ("workload", "key"),
    [
        (Workload(pods=35), "35 pods, 10 requests/s"),
        (Workload(pods=35, lines_per_request=300), "35 pods, 10 requests/s of 300 lines"),
        (Workload(pods=20, agents_per_pod=10, requests_per_s=5, logging=False), "20 pods, 10 agents each, 5 requests/s, no Kafka"),
    ],
)
def test_a_calibration_is_kept_for_all_that_a_node_s_use_depends_on(monkeypatch, tmp_path, workload, key):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    settings = workload.model_dump(include={"agents_per_pod", "logging", "lines_per_request"})
    calibration = calibrate.Calibration(workload.pods, workload.requests_per_s, 0.1, 0.2, 20.0, NOW, **settings)
    calibrate.remember(calibration)
    assert list(json.loads((tmp_path / "steady-use.json").read_text())) == [key]
    assert calibrate.recall(workload) == calibration
    assert calibrate.recall(Workload(pods=workload.pods + 1)) is None


def test_a_calibration_from_before_there_were_many_agents_still_counts(monkeypatch, tmp_path):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    old = {"pods": 35, "requests_per_s": 10.0, "use_cores": 0.124, "use_cores_max": 0.13, "window_s": 20.0, "measured_utc": NOW}
    (tmp_path / "steady-use.json").write_text(json.dumps({"35 pods, 10 requests/s": old}))
    calibration = calibrate.recall(Workload(pods=35))
    assert (calibration.use_cores, calibration.agents_per_pod, calibration.logging) == (0.124, 1, True)
