from pathlib import Path

import pytest
from ruamel.yaml import YAML

from lab.adapters.kube import NAME_LABEL
from lab.clusters.kind.config import main_config
from lab.experiments.model import Workload
from lab.logs.objects import COLLECTOR_NAME
from lab.platform import overlays
from lab.workload.settings import LoadSettings

MANIFESTS = Path(__file__).parents[3] / "manifests"
FOLDERS = [MANIFESTS / name for name in ("core", "workload")]
FILES = [
    path
    for folder in FOLDERS
    for path in sorted(folder.glob("*.yaml"))
    if path.name != "kustomization.yaml"
]
OBJECTS = {path.name: list(YAML(typ="safe").load_all(path.read_text())) for path in FILES}
PODS = {
    name: objects[0]["spec"]["template"]["spec"]
    for name, objects in OBJECTS.items()
    if "template" in objects[0].get("spec", {})
}


@pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
def test_the_kustomization_names_every_file(folder):
    named = YAML(typ="safe").load((folder / "kustomization.yaml").read_text())["resources"]
    assert sorted(named) == sorted(
        path.name for path in folder.glob("*.yaml") if path.name != "kustomization.yaml"
    )


@pytest.mark.parametrize("name", OBJECTS)
def test_each_file_has_one_labelled_object(name):
    (manifest,) = OBJECTS[name]
    assert manifest["metadata"]["labels"]["app.kubernetes.io/part-of"] == "cascade-lab"


@pytest.mark.parametrize("name", PODS)
def test_pods_pull_no_image_and_have_no_service_account_token(name):
    pod = PODS[name]
    assert pod["automountServiceAccountToken"] is False
    assert pod["enableServiceLinks"] is False
    assert pod["nodeSelector"]["lab.role"] in {"core", "app"}
    assert {container["imagePullPolicy"] for container in pod["containers"]} == {"Never"}
    assert all(":" in container["image"] for container in pod["containers"])


def test_sidecars_have_no_cpu_limit():
    assert not [
        c["name"]
        for pod in PODS.values()
        for c in pod["containers"]
        if "cpu" in c["resources"].get("limits", {})
    ]


def test_node_ports_are_those_that_the_cluster_maps_to_the_host():
    third = YAML(typ="safe").load(
        (MANIFESTS / "mitigations" / "vault-raft" / "external.yaml").read_text()
    )
    services = [*(manifest for (manifest,) in OBJECTS.values()), third]
    ports = {
        port["nodePort"]
        for manifest in services
        for port in manifest.get("spec", {}).get("ports", [])
        if "nodePort" in port
    }
    assert ports == set(main_config().ports)


def test_each_consul_server_has_an_address_and_servers_and_agents_join_by_it():
    agent = next(c for c in PODS["app.yaml"]["containers"] if c["name"] == "consul")
    for n in range(3):
        service = OBJECTS[f"consul-address-{n}.yaml"][0]["spec"]
        assert service["selector"] == {"statefulset.kubernetes.io/pod-name": f"consul-{n}"}
        assert (
            f'"{service["clusterIP"]}:8301"'
            in OBJECTS["consul-config.yaml"][0]["data"]["server.hcl"]
        )
        assert f"-retry-join={service['clusterIP']}:8301" in agent["command"]


def test_frozen_or_sealed_services_are_not_restarted_or_removed_from_endpoints():
    assert "livenessProbe" not in str(
        [PODS[f"{name}.yaml"] for name in ("kafka", "vault", "balancer", "canary")]
    )
    assert OBJECTS["kafka-service.yaml"][0]["spec"]["publishNotReadyAddresses"] is True


def test_a_sealed_vault_can_be_reached_to_be_unsealed():
    for number in (0, 1):
        spec = OBJECTS[f"vault-{number}-external.yaml"][0]["spec"]
        assert spec["publishNotReadyAddresses"] is True
        assert spec["selector"] == {"statefulset.kubernetes.io/pod-name": f"vault-{number}"}
    assert "tcpSocket" in PODS["vault.yaml"]["containers"][0]["readinessProbe"]


def test_every_balancer_config_is_rendered_run_and_reloaded_under_one_name():
    config = OBJECTS["balancer-config.yaml"][0]["data"]
    farms = {name.removesuffix(".cfg.ctmpl") for name in config if name.endswith(".ctmpl")}
    run = {
        c["command"][-1]
        for c in PODS["balancer.yaml"]["containers"]
        if c["image"].startswith("cascade-lab/haproxy:")
    }
    assert farms == run == {"users", "canaries"}
    for farm in farms:
        for text in (f"{farm}.cfg.ctmpl", f"/run/balancer/{farm}.cfg", f"reload.sh {farm}"):
            assert text in config["consul-template.hcl"]


def test_each_vault_asks_one_consul_server_by_its_address():
    env = {
        entry["name"]: entry.get("value", "")
        for entry in PODS["vault.yaml"]["containers"][0]["env"]
    }
    for n in range(OBJECTS["vault.yaml"][0]["spec"]["replicas"]):
        spec = OBJECTS[f"consul-address-{n}.yaml"][0]["spec"]
        assert env["CONSUL_HTTP_ADDR"].replace("$(NUMBER)", str(n)) == f"{spec['clusterIP']}:8500"
        assert 8500 in [port["port"] for port in spec["ports"]]


COMPONENTS = [path.parent for path in sorted(MANIFESTS.glob("*/*/kustomization.yaml"))]


def listed(component):
    return YAML(typ="safe").load((component / "kustomization.yaml").read_text())


@pytest.mark.parametrize("component", COMPONENTS, ids=lambda folder: folder.name)
def test_component_lists_all_its_files_and_patches_existing_objects(component):
    manifest = listed(component)
    assert manifest["kind"] == "Component"
    generated = [
        file for entry in manifest.get("configMapGenerator", []) for file in entry["files"]
    ]
    named = [
        *manifest.get("resources", []),
        *(patch["path"] for patch in manifest.get("patches", [])),
        *generated,
    ]
    assert sorted(named) == sorted(
        path.name for path in component.iterdir() if path.name != "kustomization.yaml"
    )
    there = {(objects[0]["kind"], objects[0]["metadata"]["name"]) for objects in OBJECTS.values()}
    assert all((component / other).is_dir() for other in manifest.get("components", []))
    for patch in manifest.get("patches", []):
        content = YAML(typ="safe").load((component / patch["path"]).read_text())
        target = patch.get("target") or {
            "kind": content["kind"],
            "name": content["metadata"]["name"],
        }
        assert (target["kind"], target["name"]) in there


def test_manifests_contain_no_secret_and_pods_wait_for_theirs():
    assert not [path for path in MANIFESTS.rglob("*.yaml") if "kind: Secret" in path.read_text()]
    for name in ("agents.yaml", "servers.yaml"):
        steps = YAML(typ="safe").load(
            (MANIFESTS / "mitigations" / "gossip-encryption" / name).read_text()
        )
        (volume,) = [
            step["value"] for step in steps if step["path"] == "/spec/template/spec/volumes/-"
        ]
        assert volume["secret"]["secretName"] == overlays.GOSSIP_CONFIG_NAME
        assert "optional" not in volume["secret"]


def test_collector_tails_only_the_app_logs_and_has_no_service_account_token():
    folder = MANIFESTS / "factors" / "rsyslog-daemonset"
    collector = YAML(typ="safe").load((folder / "collector.yaml").read_text())
    pod = collector["spec"]["template"]["spec"]
    (rsyslog,) = pod["containers"]
    assert pod["automountServiceAccountToken"] is pod["enableServiceLinks"] is False
    assert pod["nodeSelector"] == PODS["app.yaml"]["nodeSelector"]
    env = {entry["name"]: entry.get("value", "") for entry in rsyslog["env"]}
    deployment = OBJECTS["app.yaml"][0]["metadata"]
    assert (
        env["LOG_FILE"]
        == f"/var/log/pods/{deployment['namespace']}_{deployment['name']}-*/{PODS['app.yaml']['containers'][0]['name']}/*.log"
    )
    mounts = {entry["mountPath"]: entry["name"] for entry in rsyslog["volumeMounts"]}
    volumes = {entry["name"]: entry for entry in pod["volumes"]}
    assert volumes[mounts["/var/log/pods"]]["hostPath"]["path"] == "/var/log/pods"
    assert env["WORK"] in mounts
    tally = next(entry for entry in PODS["app.yaml"]["volumes"] if entry["name"] == "tally")
    assert volumes[mounts["/var/lib/cascade-lab/tally"]]["hostPath"] == tally["hostPath"]
    assert (
        collector["metadata"]["name"]
        == COLLECTOR_NAME
        == collector["spec"]["template"]["metadata"]["labels"][NAME_LABEL]
    )


def test_the_load_goes_to_the_node_ports_of_its_services():
    mapped = YAML(typ="safe").load((MANIFESTS.parent / "kind-config.yaml").read_text())["nodes"][1][
        "extraPortMappings"
    ]
    ports = {mapping["hostPort"]: mapping["containerPort"] for mapping in mapped}
    direct, balanced = (
        LoadSettings.for_workload(workload, Path(), 0)
        for workload in (Workload(), Workload(through="balancer", watches=30))
    )
    assert balanced.blocking_queries == 30
    for address, service in {
        direct.app_url: "app-service",
        balanced.app_url: "balancer-external",
        direct.consul_address: "consul-external",
    }.items():
        assert (
            ports[int(address.rpartition(":")[2])]
            == OBJECTS[f"{service}.yaml"][0]["spec"]["ports"][0]["nodePort"]
        )
