"""Tests what an experiment changes in the manifests, and how the cluster records it."""

import json
from pathlib import Path

import pytest

from lab.core import paths
from lab.experiments.load import load_experiment
from lab.experiments.model import Workload
from lab.images import versions
from lab.logs.table import SHIPPERS
from lab.platform import overlays
from lab.platform.fidelity import notes_for_kind
from lab.platform.overlays import Overlay


@pytest.mark.parametrize(
    ("settings", "overlay", "components"),
    [
        ([], Overlay(), ""),
        (["consul.version=1.22.3"], Overlay("1.22.3"), "unlimited-connections"),
        (
            ["runbook=[{action: new-gossip-key}]"],
            Overlay(encryption="off"),
            "gossip-encryption",
        ),
        (["consul.encryption=on"], Overlay(encryption="on"), "gossip-encryption"),
        (
            ["workload.shipper=docker-fluentd", "shape.runtime=dockerd"],
            Overlay(shippers=(SHIPPERS["docker-fluentd"],)),
            "stdout",
        ),
        (["faults.0.fault=stop-broker"], Overlay(stoppable_broker=True), "stoppable-kafka"),
        (["vault.storage=raft"], Overlay(vault="raft"), "vault-raft"),
    ],
)
def test_compared_settings_are_components(settings, overlay, components, tmp_path):
    experiment = load_experiment(
        "log-burst", ["workload.services=shared", "workload.lines_per_request=20", *settings]
    )
    assert (Overlay.from_experiment(experiment), overlays.vault_storage_of(overlay.annotation)) == (
        overlay,
        overlay.vault,
    )
    made = overlays.kustomization(overlay, paths.project() / "manifests", tmp_path)
    assert [Path(name).name for name in made["components"]] == components.split()
    assert all(
        (tmp_path / name / "kustomization.yaml").is_file()
        for name in made["components"] + made["resources"]
    )
    assert made["images"] == [{"name": "cascade-lab/consul", "newTag": overlay.consul}]


def test_workload_numbers_become_container_variables(tmp_path):
    overlay = Overlay.from_workload(
        Workload(lines_per_request=300, agents_per_pod=10, gossip_slowdown=4)
    )
    patches = " ".join(
        patch["patch"] for patch in overlays.kustomization(overlay, tmp_path, tmp_path)["patches"]
    )
    for variable, value in {
        "LINES_PER_REQUEST": "300",
        "AGENTS": "10",
        "GOSSIP_INTERVAL": "800ms",
    }.items():
        assert json.dumps({"name": variable, "value": value}) in patches


@pytest.mark.parametrize(
    ("file", "applied"),
    [("manifests/app.yaml", False), ("mine/pods.yaml", False), ("manifests/neighbour/a", True)],
)
def test_changed_manifest_or_component_invalidates_the_applied_overlay(
    kube, tmp_path, monkeypatch, file, applied
):
    monkeypatch.chdir(tmp_path)
    for path in (Path("mine/kustomization.yaml"), Path(file)):
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text("kind: Component\n")
    overlay = Overlay.from_experiment(
        load_experiment("log-burst", ["components=[mine]", "vault.storage=raft"])
    )
    assert (
        overlays.kustomization(overlay, tmp_path, tmp_path / "arm")["components"][-1] == "../mine"
    )
    monkeypatch.setattr(paths, "project", lambda: tmp_path)
    for annotations in (None, overlays.namespace_annotations(overlay)):
        kube.merge("/api/v1/namespaces/lab", {"metadata": {"annotations": annotations}})
        assert (overlays.is_applied(kube, overlay), overlays.is_applied(kube, Overlay())) == (
            bool(annotations),
            False,
        )
    Path(file).write_text("kind: Deployment\n")
    assert overlays.is_applied(kube, overlay) == applied


@pytest.mark.parametrize(
    ("changed", "words"),
    [
        *(
            ([f"consul.version={version}"], f"Consul {version} (")
            for version in versions.CONSUL_RECIPES
            if version != "1.2.2"
        ),
        (["workload.agents_per_pod=10"], "each pod has 10 Consul agents"),
        (["workload.logging=false"], "no Kafka"),
        (["workload.shipper=rsyslog"], "rsyslog shippers"),
        (["workload.shipper=rsyslog-daemonset"], "stdout"),
        (["workload.compared_shippers=[syslog-ng]"], "2 shippers"),
        (["shape.capped=false"], "no CPU caps"),
        (["vault.storage=raft"], f"Vault {versions.VAULT_RAFT}"),
        (["neighbour.pods=5"], "the gossip pool of the first cluster"),
        (["neighbour.pods=5", "neighbour.pool=own"], "their own pool"),
    ],
)
def test_fidelity_statement_names_what_ran(changed, words):
    assert words in " ".join(
        notes_for_kind(load_experiment("baseline", ["rest_of_pool.members=0", *changed]))
    )
    assert words not in " ".join(notes_for_kind(load_experiment("baseline")))
