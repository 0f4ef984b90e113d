"""Tests what an installation creates and removes, with a fake API server."""

import base64
import json
from dataclasses import replace
from io import BytesIO
from typing import get_args

import pytest
import urllib3

from lab.adapters.kube import Kube
from lab.backends.kind import installation
from lab.core.errors import Aborted, Refused
from lab.deployments import install
from lab.deployments.deployment import BrokerAddress, HttpAddress, OutputKind
from lab.deployments.destinations.destination import Rejecting
from lab.deployments.destinations.http_servers import pod
from lab.deployments.destinations.http_servers.destination import HttpDestination
from lab.deployments.destinations.http_servers.plan import plan_servers
from lab.deployments.destinations.servers import IPTABLES_PORT_RANGES, SERVERS
from lab.faults.table import SHIPPER_TEST_FAULTS
from lab.images import build, golang
from lab.images.table import image_of_part
from lab.runner.injection import undo_commands
from tests.support.fakes import FakeAgent, FakeClock, FakeCluster, FakeProgress
from tests.support.loopback_servers import shipper

NAMED, NUMBERED = (
    HttpAddress("Logs.Example.", 443, tls=True, login=("Authorization", "Bearer planted")),
    HttpAddress("10.0.0.7", 80),
)
KINDS = ("Secret", "ConfigMap", "Pod", "Service", "DaemonSet")
READY = {
    "metadata": {"namespace": "lab"},
    "status": {"conditions": [{"type": "Ready", "status": "True"}]},
}


class QuietAgent(FakeAgent):
    def run(self, node, argv, timeout_s):
        return 0, ""


class FakeTarget(FakeCluster):
    """Stores objects by their path, and checks that each is in the record before it is created."""

    def __init__(self, state):
        super().__init__(QuietAgent(), FakeClock())
        self.state, self.pod_cidrs = state, {"one": "198.19.2.0/24"}
        self.objects, self.requests, self.pod_status = {}, [], {}

    def kube(self):
        return Kube(self)

    def close(self):
        pass

    def request(self, method, target, body=None, **options):
        self.requests.append(f"{method} {target}")
        answer = self._answer(method, target.partition("?")[0], json.loads(body or "{}"))
        return urllib3.HTTPResponse(
            BytesIO(json.dumps(answer).encode()),
            status=404 if answer is None else 200,
            preload_content=False,
        )

    def _answer(self, method, path, item):
        if method in ("POST", "PATCH"):
            name = item["metadata"]["name"]
            assert [item["kind"], "lab", name] in [
                entry[1:]
                for entry in json.loads((self.state / installation.RECORD_FILE).read_text())
            ]
            item |= {
                "status": self.pod_status,
                "spec": {"clusterIP": f"198.19.192.{len(self.objects)}", **item.get("spec", {})},
            }
            self.objects[f"{path}/{name}" if method == "POST" else path] = item
            return item
        if method == "DELETE":
            return self.objects.pop(path, {})
        if path.endswith("/v1"):
            return {
                "resources": [
                    {"kind": kind, "name": f"{kind.lower()}s", "namespaced": True} for kind in KINDS
                ]
            }
        if path.endswith("/nodes"):
            return {
                "items": [
                    {
                        "metadata": {"name": "one"},
                        "status": {
                            "addresses": [{"type": "InternalIP", "address": "198.19.176.4"}]
                        },
                    }
                ]
            }
        if path.endswith("/pods"):
            return {"items": [READY] * 2 if self.of_kind("DaemonSet") else []}
        return {} if "/proxy/" in path else self.objects.get(path)

    def of_kind(self, kind):
        return [item for item in self.objects.values() if item["kind"] == kind]


def installable(name, *outputs):
    one = shipper(name, *outputs)
    spec = {"template": {"spec": {"containers": []}}}
    daemon_set = {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"name": name, "namespace": "lab"},
        "spec": spec,
    }
    return replace(one, objects=(daemon_set,), workload=replace(one.workload, namespace="lab"))


def test_two_shippers_reach_their_own_ports_under_one_name_and_kafka_is_left_alone(tmp_path):
    cluster = FakeTarget(tmp_path)
    deployments = [
        installable("a", ("loki", NAMED), ("json", NUMBERED)),
        installable("b", ("opensearch", NAMED)),
    ]
    install.install_deployments(FakeProgress(), cluster, deployments, lambda: None)
    services = {item["spec"]["clusterIP"]: item["spec"] for item in cluster.of_kind("Service")}
    aliases = [
        alias
        for item in cluster.of_kind("DaemonSet")
        for alias in item["spec"]["template"]["spec"]["hostAliases"]
    ]
    reached = [
        (*alias["hostnames"], port["port"], port["targetPort"])
        for alias in aliases
        for port in services[alias["ip"]]["ports"]
    ]
    assert reached == [("logs.example", 443, 9200), ("logs.example", 443, 9202)]
    assert [spec["externalIPs"] for spec in services.values() if "externalIPs" in spec] == [
        ["10.0.0.7"]
    ]
    (servers,), (secret,) = cluster.of_kind("Pod"), cluster.of_kind("Secret")
    assert all(
        spec["selector"].items() <= servers["metadata"]["labels"].items()
        for spec in services.values()
    )
    assert [container["name"] for container in servers["spec"]["containers"]] == [
        "haproxy",
        "receiver",
        "opensearch",
    ]
    assert base64.b64decode(secret["data"]["nodes.map"]) == b"198.19.2.0/24 one\n198.19.176.4 one\n"
    assert not any(b"planted" in base64.b64decode(text) for text in secret["data"].values())

    installation.uninstall(FakeProgress(), cluster)
    assert (cluster.objects, installation.is_installed(cluster)) == ({}, False)
    assert [request for request in cluster.requests if "kafka" in request] == []


def test_a_server_that_crashes_is_named_with_its_log(tmp_path):
    cluster = FakeTarget(tmp_path)
    cluster.pod_status = {
        "containerStatuses": [
            {"name": "opensearch", "state": {"terminated": {"exitCode": 3, "message": "no heap"}}}
        ]
    }
    with pytest.raises(Aborted, match=r"(?s)the lab's opensearch.*exited with 3.*no heap"):
        install.install_deployments(
            FakeProgress(), cluster, [installable("a", ("opensearch", NAMED))], lambda: None
        )


@pytest.mark.parametrize(
    ("deployments", "cause"),
    [
        ([shipper("a", ("json", HttpAddress("127.0.0.1", 80)))], "do not leave the pod"),
        (
            [shipper(name, ("json", NUMBERED)) for name in "ab"],
            "two outputs write to this IP address",
        ),
        (
            [shipper("a", ("json", NAMED), ("loki", replace(NAMED, host="logs.example")))],
            "two outputs write to it",
        ),
        (
            [
                replace(
                    shipper("a", ("json", NAMED)), brokers=(BrokerAddress("logs.example", 9092),)
                )
            ],
            "both for Kafka",
        ),
        ([shipper("a", ("json", replace(NAMED, login=("a)\n", "b"))))], "invalid name"),
        (
            [shipper("a", *(("json", replace(NAMED, port=port)) for port in range(101)))],
            "at most 100",
        ),
    ],
)
def test_an_address_that_cannot_be_served_is_refused_without_a_cluster(deployments, cause):
    with pytest.raises(Refused, match=cause):
        install.require_compatible(deployments)


def test_every_kind_has_a_server_whose_images_can_be_built(monkeypatch):
    monkeypatch.setattr(golang, "toolchain_version", lambda: "go1.26.0")
    assert set(SERVERS) == set(get_args(OutputKind))
    assert {program: image_of_part(program).tag for program in pod.IMAGES} == pod.IMAGES
    assert all(
        file.exists()
        for part in build.with_dependencies(list(pod.IMAGES), ())
        for file in part.files
    )


def test_cutting_off_the_servers_ports_covers_the_last_frontend():
    plan = plan_servers(
        [shipper("a", *(("json", replace(NAMED, port=port)) for port in range(100)))]
    )
    assert IPTABLES_PORT_RANGES[-1].endswith(f":{plan.frontends[-1].port}")


def test_another_process_can_heal_the_faults():
    destination = HttpDestination(
        None, FakeClock(), [shipper("a", ("loki", NAMED), ("opensearch", NUMBERED))]
    )
    assert (destination.title, isinstance(destination, Rejecting)) == (
        "The Loki mock and OpenSearch",
        True,
    )
    for fault in (destination.freeze(), destination.reject("one", "429")):
        stored = SHIPPER_TEST_FAULTS[fault.name].model_construct(**fault.model_dump(mode="json"))
        assert undo_commands(stored, FakeCluster()) == undo_commands(fault, FakeCluster()) != []
    with pytest.raises(ValueError, match="field-type"):
        destination.reject("one", "field-type")
