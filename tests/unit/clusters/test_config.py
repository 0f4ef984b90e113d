"""The kind configurations give each cluster its own name, ports and addresses."""

import ipaddress
import json
from itertools import combinations

import pytest

from lab.clusters.kind import config, host, network
from lab.clusters.kind.doctor import REQUIRED_PORTS
from lab.core import paths
from lab.core.endpoints import DEFAULT_ENDPOINTS
from lab.core.errors import Refused
from lab.experiments.runtime import CONTAINERD, DOCKERD

CLUSTERS = [config.main_config(), *map(config.neighbour_config, range(config.NEIGHBOURS_MAX))]


def test_the_main_cluster_has_five_app_nodes_and_the_doctor_checks_its_ports():
    roles = list(config.main_config().roles.items())
    assert [role for _, role in roles] == ["control-plane", "core", *["app"] * 5]
    assert [name for name, _ in roles[:3]] == [
        "cascade-lab-control-plane",
        "cascade-lab-worker",
        "cascade-lab-worker2",
    ]
    assert set(config.main_config().host_ports) == set(REQUIRED_PORTS)


def test_clusters_share_no_name_port_or_address():
    names, ports = (
        [one.name for one in CLUSTERS],
        [port for one in CLUSTERS for port in one.host_ports],
    )
    assert len(set(names)) == len(names) == 4
    assert len(set(ports)) == len(ports)
    ranges = [
        ipaddress.ip_network(one.networking[name])
        for one in CLUSTERS
        for name in ("podSubnet", "serviceSubnet")
    ]
    ranges.append(ipaddress.ip_network(network.SUBNET))
    assert all(one.subnet_of(ipaddress.ip_network(host.LAB_ADDRESS_RANGE)) for one in ranges)
    assert [pair for pair in combinations(ranges, 2) if pair[0].overlaps(pair[1])] == []
    for one in CLUSTERS:
        network.assign_pod_cidrs(list(one.roles), one.networking["podSubnet"])


def test_a_neighbour_reuses_the_node_images_and_publishes_its_agent_port():
    images = [{node["image"] for node in one.document["nodes"]} for one in CLUSTERS]
    assert all(its <= images[0] for its in images)
    assert list(CLUSTERS[1].ports.values()) == [18502]
    assert DEFAULT_ENDPOINTS.consul_agents in CLUSTERS[0].ports.values()
    mapped = [
        port
        for one in CLUSTERS
        for node in one.document["nodes"]
        for port in node.get("extraPortMappings", ())
    ]
    assert {port["listenAddress"] for port in mapped} == {"127.0.0.1"}


def test_a_file_without_an_app_node_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(paths, "project", lambda: tmp_path)
    (tmp_path / "kind-config.yaml").write_text(
        "name: cascade-lab\nnodes: [{role: control-plane, image: x}]\n", encoding="utf-8"
    )
    with pytest.raises(Refused, match="app node"):
        config.main_config()


def test_the_counters_folder_is_replaced_in_the_configuration():
    nodes = config.main_config().with_counters("/elsewhere/tally").document["nodes"]
    assert [[mount["hostPath"] for mount in node.get("extraMounts", ())] for node in nodes] == [
        [],
        [],
        *[["/elsewhere/tally"]] * 5,
    ]


def test_another_runtime_changes_only_the_app_nodes(tmp_path, monkeypatch):
    usual = config.main_config()
    assert usual.with_runtime(CONTAINERD) == usual
    changed = usual.with_runtime(DOCKERD)
    assert changed.roles == usual.roles
    assert json.loads(changed.write().read_text()) == changed.document
    for role, before, after in zip(
        usual.roles.values(), usual.document["nodes"], changed.document["nodes"], strict=True
    ):
        if role == "app":
            assert after["image"].startswith(f"{DOCKERD.image}:")
            assert "unix:///run/crio/crio.sock" in after["kubeadmConfigPatches"][-1]
        else:
            assert after == before
