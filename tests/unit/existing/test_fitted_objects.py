"""The manifests as a team's cluster gets them."""

import json

import pytest
from ruamel.yaml import YAML

from lab.clusters.existing import manifests
from lab.clusters.existing.cluster import PORTS
from lab.clusters.existing.objects import RUN, Installation, containers, fitted, pod_of
from lab.clusters.kind import config
from lab.core.errors import Refused
from lab.core.paths import project

STAY = Installation("today", "registry.example/team", has_login=True, digests={"cascade-lab/kafka:4.3.1": "sha256:abc"})
FILES = [file for folder in ("core", "workload") for file in (project() / "manifests" / folder).glob("*.yaml")]
PLATFORM = [item for item in map(YAML(typ="safe").load, FILES) if item["kind"] not in ("Kustomization", "Namespace")]


@pytest.fixture(scope="module")
def objects():
    return fitted([*PLATFORM, *manifests.helpers()], STAY)


def test_nothing_reaches_beyond_the_namespace_or_counts_on_the_labs_addresses(objects):
    text = json.dumps([item for item in objects if item["metadata"]["name"] not in manifests.PROGRAMS or item["kind"] != "ConfigMap"])
    assert [word for word in ("198.19.", "NodePort", "nodePort", "hostPort", "hostNetwork") if word in text] == []
    assert all(word in text for word in ("-retry-join=consul-2:8301", "consul-$(NUMBER):8500", r"retry_join     = [\"consul-0:8301\"]\n"))
    assert {(item["metadata"]["namespace"], item["metadata"]["labels"][RUN]) for item in objects} == {("lab", "today")}


def test_every_pod_stays_on_the_labs_nodes_without_rights_and_pulls_from_the_registry(objects):
    for pod in filter(None, map(pod_of, objects)):
        assert pod["metadata"]["labels"][RUN] == "today"
        assert "lab.role" in json.dumps([pod["spec"].get("nodeSelector"), pod["spec"].get("affinity")])
        assert (pod["spec"]["automountServiceAccountToken"], pod["spec"]["imagePullSecrets"]) == (False, [{"name": "pull"}])
        assert all(one["image"].startswith("registry.example/team/cascade-lab/") for one in containers(pod))
    assert "kafka:4.3.1@sha256:abc" in json.dumps(objects)


def test_a_pod_of_the_users_own_is_kept_off_other_nodes():
    mine = {"kind": "Pod", "metadata": {"name": "mine"}, "spec": {"containers": [{"name": "a", "image": "host:5000/mine"}]}}
    (pod,) = fitted([mine], STAY)
    assert pod["spec"]["nodeSelector"] == {"lab.role": "app"}
    assert pod["spec"]["containers"][0]["image"] == "registry.example/team/host-5000/mine:latest"


@pytest.mark.parametrize(
    "item", [{"kind": "ClusterRole", "metadata": {"name": "x"}}, {"kind": "Secret", "metadata": {"name": "x", "namespace": "prod"}}]
)
def test_what_lies_outside_the_namespace_is_refused(item):
    with pytest.raises(Refused, match="only in the namespace lab"):
        fitted([item], STAY)


def test_each_port_leads_to_the_same_service_as_on_kind():
    behind = {
        config.main().ports[port["nodePort"]]: f"{item['metadata']['name']}:{port['port']}"
        for item in PLATFORM
        if item["kind"] == "Service"
        for port in item["spec"]["ports"]
        if "nodePort" in port
    }
    assert behind.items() <= PORTS.items()
    assert PORTS.keys() == set(config.main().ports.values())
