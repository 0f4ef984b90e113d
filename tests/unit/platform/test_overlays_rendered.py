"""Tests overlays as kustomize renders them, because patches that work one by one may not work together."""

import json
import shutil
import subprocess
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from ruamel.yaml import YAML

from lab.clusters.kind.config import neighbour_config
from lab.core import paths
from lab.experiments.model import Workload
from lab.experiments.neighbour import Neighbour
from lab.experiments.vault import INSTANCE_COUNTS
from lab.images import versions
from lab.platform import components, neighbour
from lab.platform.overlays import Overlay

KUBECTL = shutil.which("kubectl", path=str(paths.cache() / "bin")) or shutil.which("kubectl")
SIDECARS = {"app", "logger", "metrics", "consul"}
pytestmark = pytest.mark.needs("kubectl")


@cache
def rendered(kustomization, *settings):
    """Return the objects that kustomize renders, by kind and name."""
    with TemporaryDirectory() as place:
        folder = Path(place)
        (folder / "kustomization.yaml").write_text(
            json.dumps(kustomization(*settings, paths.project() / "manifests", folder))
        )
        ran = subprocess.run(
            [str(KUBECTL), "kustomize", place],
            capture_output=True,
            text=True,
            timeout=60,
            check=False,
        )
    assert ran.returncode == 0, ran.stderr
    return {
        (item["kind"], item["metadata"]["name"]): item
        for item in YAML(typ="safe").load_all(ran.stdout)
    }


def shippers(first, *compared):
    return Workload(shipper=first, compared_shippers=list(compared)).shippers


def render(overlay: Overlay) -> dict[tuple[str, str], dict]:
    """Return a copy of every object of the overlay, by kind and name."""
    return {(item["kind"], item["metadata"]["name"]): item for item in components.render(overlay)}


def containers(objects: dict[tuple[str, str], dict]) -> dict[str, dict]:
    """Return the containers of a workload pod, by name."""
    return {
        entry["name"]: entry
        for entry in objects["Deployment", "app"]["spec"]["template"]["spec"]["containers"]
    }


@pytest.mark.parametrize(
    ("version", "limited"), [("1.2.2", False), ("1.2.3", False), ("1.22.3", True)]
)
def test_connection_limit_is_disabled_only_for_versions_that_have_it(
    version: str, limited: bool
) -> None:
    objects = render(Overlay(version, encryption="on", gossip_slowdown=2))
    (server,) = objects["StatefulSet", "consul"]["spec"]["template"]["spec"]["containers"]
    assert ("-hcl=limits { http_max_conns_per_client = 0 }" in server["command"]) is limited


@pytest.mark.parametrize("more", [{}, {"encryption": "on", "agents_per_pod": 2}])
def test_rsyslog_replaces_only_the_program_of_the_logger(more: dict) -> None:
    pod, usual = (
        containers(render(Overlay(shippers=shippers("rsyslog"), **more))),
        containers(render(Overlay(**more))),
    )
    assert {entry["name"] for entry in pod["logger"]["env"]} >= {
        "KAFKA",
        "KAFKA_TOPIC",
        "POD_NAME",
        "NODE_NAME",
        "LOG_FILE",
        "STATE_DIR",
    }
    assert {name for name in pod if pod[name] != usual[name]} == {"logger"}
    assert (pod["logger"]["image"], pod["logger"]["resources"]) == (
        "cascade-lab/rsyslog:1",
        usual["logger"]["resources"],
    )


@pytest.mark.parametrize("more", [{}, {"encryption": "on", "agents_per_pod": 2}])
def test_daemonset_shipper_removes_the_sidecar_and_logs_to_stdout(more: dict) -> None:
    objects = render(Overlay(shippers=shippers("rsyslog-daemonset"), **more))
    pod = containers(objects)
    assert set(pod) == SIDECARS - {"logger"}
    assert any(entry["name"] == "AGENTS" for entry in pod["consul"]["env"]) == bool(more)
    assert any(
        pod["app"]["command"][-1] == f"{entry['mountPath']}/to_stdout.py"
        for entry in pod["app"]["volumeMounts"]
    )
    assert "to_stdout.py" in objects["ConfigMap", "to-stdout"]["data"]
    assert objects["DaemonSet", "collector"]["metadata"]["namespace"] == "lab"
    assert pod["metrics"] == containers(render(Overlay()))["metrics"]


@pytest.mark.parametrize("more", [{}, {"encryption": "on", "logging": False}])
def test_raft_vault_does_not_use_consul_and_is_otherwise_unchanged(more: dict) -> None:
    objects, usual = render(Overlay(vault="raft", **more)), render(Overlay(**more))
    spec, before = (entry["StatefulSet", "vault"]["spec"] for entry in (objects, usual))
    (vault,), (old,) = (entry["template"]["spec"]["containers"] for entry in (spec, before))
    assert (vault["image"], spec["replicas"]) == (
        f"cascade-lab/vault:{versions.VAULT_RAFT}",
        INSTANCE_COUNTS["raft"],
    )
    assert {name for name in old if vault[name] != old[name]} == {"image", "env", "volumeMounts"}
    assert "consul" not in f"{objects['ConfigMap', 'vault-config']['data']} {vault}".lower()
    assert objects.keys() ^ usual.keys() == {("Service", "vault-2-external")}


def test_raft_voters_join_by_pod_name_and_store_data_in_the_pod() -> None:
    objects = render(Overlay(vault="raft"))
    config, pod = (
        objects["ConfigMap", "vault-config"]["data"]["server.hcl"],
        objects["StatefulSet", "vault"]["spec"]["template"]["spec"],
    )
    service = objects["StatefulSet", "vault"]["spec"]["serviceName"]
    named = [line.split('"')[1] for line in config.splitlines() if "leader_api_addr" in line]
    assert named == [
        f"http://vault-{number}.{service}:8200" for number in range(INSTANCE_COUNTS["raft"])
    ]
    assert objects["Service", service]["spec"]["publishNotReadyAddresses"] is True
    place = next(
        entry["mountPath"]
        for entry in pod["containers"][0]["volumeMounts"]
        if entry["name"] == "data"
    )
    assert f'path = "{place}"' in config
    assert {"name": "data", "emptyDir": {}} in pod["volumes"]


@pytest.mark.parametrize("more", [{}, {"encryption": "on", "agents_per_pod": 10, "logging": False}])
def test_slow_gossip_changes_only_the_timers_of_servers_and_agents(more: dict) -> None:
    slow, usual = render(Overlay(gossip_slowdown=2.5, **more)), render(Overlay(**more))
    times = {"GOSSIP_INTERVAL": "500ms", "PROBE_INTERVAL": "2500ms", "PROBE_TIMEOUT": "1250ms"}
    for key in (("Deployment", "app"), ("StatefulSet", "consul")):
        after, before = (
            next(
                entry
                for entry in objects[key]["spec"]["template"]["spec"]["containers"]
                if entry["name"] == "consul"
            )
            for objects in (slow, usual)
        )
        assert {
            entry["name"]: entry.pop("value") for entry in after["env"] if entry["name"] in times
        } == times
        after["env"] = [entry for entry in after["env"] if entry["name"] not in times]
        flag = after["command"].pop()
        assert all(f'{name.lower()} = "$({name})"' in flag for name in times)
        assert after == before


@pytest.mark.parametrize(
    "more", [{}, {"encryption": "on", "agents_per_pod": 2, "shippers": shippers("rsyslog")}]
)
@pytest.mark.parametrize(
    ("component", "changed"),
    [("sidecar-limit", ("logger", "resources")), ("agent-gc", ("consul", "env"))],
)
def test_a_fix_changes_one_field_of_one_container(more, component, changed):
    objects, usual = (
        render(
            Overlay(
                **more, components=(str(paths.project() / "manifests/mitigations" / component),)
            )
        ),
        render(Overlay(**more)),
    )
    assert {key for key in objects if objects[key] != usual[key]} == {("Deployment", "app")}
    pod, before = containers(objects), containers(usual)
    assert {
        (name, field)
        for name in pod
        for field in pod[name]
        if pod[name][field] != before[name][field]
    } == {changed}


@pytest.mark.parametrize("pool", ["shared", "own"])
def test_neighbour_pods_have_their_own_names_and_service(pool):
    objects = rendered(
        neighbour.kustomization, Neighbour(pods=4, pool=pool), "1.2.3", "198.19.208.0/20"
    )
    app = objects["Deployment", "neighbour-app"]["spec"]
    pod = {entry["name"]: entry for entry in app["template"]["spec"]["containers"]}
    assert (app["replicas"], set(pod), pod["consul"]["image"]) == (
        4,
        {"app", "consul"},
        "cascade-lab/consul:1.2.3",
    )
    agent = pod["consul"]["command"]
    assert 'name = "neighbour"' in agent[-1], "the first cluster's balancer sends users to `app`"
    assert [word for word in agent if "retry-join" in word] == ["-retry-join=$(JOIN)"]
    joins = {entry["name"]: entry.get("value") for entry in pod["consul"]["env"]}["JOIN"]
    servers = [
        item["spec"]["clusterIP"]
        for (what, name), item in objects.items()
        if (what, name) == ("Service", "neighbour-consul")
    ]
    assert (f"{servers[0]}:8301" if servers else "198.19.192.20:8301") == joins
    assert bool(servers) == (pool == "own") == (("Deployment", "neighbour-consul") in objects)
    assert (
        objects["Service", "neighbour-agent"]["spec"]["ports"][0]["nodePort"]
        in neighbour_config().ports
    )


def test_reads_from_the_leader_change_only_the_arguments_of_consul_template() -> None:
    usual, changed = (
        render(Overlay()),
        render(Overlay(components=(str(paths.project() / "manifests/factors/leader-reads"),))),
    )
    pod = changed["Deployment", "balancer"]["spec"]["template"]["spec"]
    assert {entry["name"]: entry.pop("args") for entry in pod["containers"] if "args" in entry} == {
        "consul-template": ["-max-stale=0s"]
    }
    assert components.are_equivalent(list(usual.values()), list(changed.values()))
