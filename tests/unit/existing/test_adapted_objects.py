"""The lab adapts its manifests to an existing cluster."""

import json
from dataclasses import replace

import pytest
from ruamel.yaml import YAML

from lab.clusters.existing import manifests
from lab.clusters.existing.objects import RUN_LABEL, Installation, adapt_objects
from lab.clusters.kind import config
from lab.core.endpoints import DEFAULT_ENDPOINTS
from lab.core.errors import Refused
from lab.core.paths import project
from lab.logs.pod_specs import pod_template
from lab.platform.components import all_containers

INSTALLATION = Installation(
    "today",
    "registry.example/team",
    has_pull_secret=True,
    digests={"cascade-lab/kafka:4.3.1": "sha256:abc"},
)
FILES = [
    file
    for folder in ("core", "workload")
    for file in (project() / "manifests" / folder).glob("*.yaml")
]
PLATFORM = [
    item
    for item in map(YAML(typ="safe").load, FILES)
    if item["kind"] not in ("Kustomization", "Namespace")
]


@pytest.fixture(scope="module")
def objects():
    return adapt_objects([*PLATFORM, *manifests.support_objects()], INSTALLATION)


def test_nothing_reaches_beyond_the_namespace_or_uses_fixed_addresses(objects):
    text = json.dumps(
        [
            item
            for item in objects
            if item["metadata"]["name"] not in manifests.CODE_FOLDERS or item["kind"] != "ConfigMap"
        ]
    )
    assert [
        word
        for word in ("198.19.", "NodePort", "nodePort", "hostPort", "hostNetwork")
        if word in text
    ] == []
    assert all(
        word in text
        for word in (
            "-retry-join=consul-2:8301",
            "consul-$(NUMBER):8500",
            r"retry_join     = [\"consul-0:8301\"]\n",
        )
    )
    assert {
        (item["metadata"]["namespace"], item["metadata"]["labels"][RUN_LABEL]) for item in objects
    } == {("lab", "today")}


def test_every_pod_stays_on_the_labs_nodes_without_a_token_and_pulls_from_the_registry(objects):
    for pod in filter(None, map(pod_template, objects)):
        assert pod["metadata"]["labels"][RUN_LABEL] == "today"
        assert "lab.role" in json.dumps(
            [pod["spec"].get("nodeSelector"), pod["spec"].get("affinity")]
        )
        assert (pod["spec"]["automountServiceAccountToken"], pod["spec"]["imagePullSecrets"]) == (
            False,
            [{"name": "pull"}],
        )
    assert all(
        container["image"].startswith("registry.example/team/cascade-lab/")
        for container in all_containers(objects)
    )
    assert "kafka:4.3.1@sha256:abc" in json.dumps(objects)


def test_a_users_pod_is_confined_to_the_app_nodes():
    mine = {
        "kind": "Pod",
        "metadata": {"name": "mine"},
        "spec": {"containers": [{"name": "a", "image": "host:5000/mine"}]},
    }
    (pod,) = adapt_objects([mine], INSTALLATION)
    assert pod["spec"]["nodeSelector"] == {"lab.role": "app"}
    assert pod["spec"]["containers"][0]["image"] == "registry.example/team/host-5000/mine:latest"


@pytest.mark.parametrize(
    "item",
    [
        {"kind": "ClusterRole", "metadata": {"name": "x"}},
        {"kind": "Secret", "metadata": {"name": "x", "namespace": "prod"}},
    ],
)
def test_an_object_outside_the_namespace_is_refused(item):
    with pytest.raises(Refused, match="only in the namespace lab"):
        adapt_objects([item], INSTALLATION)


@pytest.mark.parametrize("image", ["mine:1@sha256:" + "a" * 64, "registry.example/team/mine:1"])
def test_a_digest_or_an_image_in_the_registry_keeps_its_name_and_its_pull_secret(image):
    spec = {
        "imagePullSecrets": [{"name": "company"}],
        "containers": [{"name": "a", "image": image}],
    }
    (pod,) = adapt_objects(
        [{"kind": "Pod", "metadata": {"name": "mine"}, "spec": spec}], INSTALLATION
    )
    assert pod["spec"]["containers"][0]["image"] == image
    assert pod["spec"]["imagePullSecrets"] == [{"name": "company"}, {"name": "pull"}]


@pytest.mark.parametrize(("selinux", "expected"), [(False, []), (True, ["app"])])
def test_only_pods_with_a_host_path_on_selinux_nodes_get_spc_t(selinux, expected):
    adapted = adapt_objects(PLATFORM, replace(INSTALLATION, selinux=selinux))
    assert [item["metadata"]["name"] for item in adapted if "spc_t" in json.dumps(item)] == expected


def test_the_network_policy_lets_only_dns_leave_the_namespace_also_on_openshift(objects):
    (policy,) = [item for item in objects if item["kind"] == "NetworkPolicy"]
    ports = {
        (port["protocol"], port["port"])
        for rule in policy["spec"]["egress"]
        if "to" not in rule
        for port in rule["ports"]
    }
    assert ports == {("UDP", 53), ("TCP", 53), ("UDP", 5353), ("TCP", 5353)}


def test_each_port_leads_to_the_same_service_as_on_kind():
    behind = {
        config.main_config().ports[port["nodePort"]]: f"{item['metadata']['name']}:{port['port']}"
        for item in PLATFORM
        if item["kind"] == "Service"
        for port in item["spec"]["ports"]
        if "nodePort" in port
    }
    assert behind.items() <= DEFAULT_ENDPOINTS.services.items()
    assert DEFAULT_ENDPOINTS.services.keys() == set(config.main_config().ports.values())
