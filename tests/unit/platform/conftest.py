"""Provides a fake cluster for the platform's tests: its API, kubectl, nodes, Consul and balancer."""

import json
from pathlib import Path
from uuid import uuid4

import pytest

from lab.adapters import shell
from lab.adapters.kube import NAME_LABEL
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from lab.platform import gossip_key, overlays
from lab.platform.cluster import ManagedCluster
from lab.platform.redeploy import APP_PATH
from tests.support.fakes import FakeAgent, FakeClock

NAMESPACE = "/api/v1/namespaces/lab"
READY = {"conditions": [{"type": "Ready", "status": "True"}]}
CORE = {"vault": 2, "balancer": 1, "consul": 3, "kafka": 1}
CHANGES = {"no-kafka": {"kafka": 0}, "vault-raft": {"vault": 3}, "shippers": {"collector": 2}}


def merged(old, change):
    """Apply a JSON merge patch (RFC 7386)."""
    if not isinstance(change, dict):
        return change
    new = dict(old) if isinstance(old, dict) else {}
    for name, value in change.items():
        if value is None:
            new.pop(name, None)
        else:
            new[name] = merged(new.get(name), value)
    return new


class FakeKube:
    """Fakes an API whose controllers create pods at once. Pods are ready unless `status` says otherwise; the next `busy` deletions fail."""

    def __init__(self, clock):
        self.clock = clock
        app = {
            "spec": {
                "replicas": 20,
                "strategy": {"type": "Recreate"},
                "template": {"metadata": {"annotations": {}}},
            }
        }
        self.objects = {
            APP_PATH: app,
            NAMESPACE: {
                "metadata": {"annotations": overlays.namespace_annotations(overlays.Overlay())}
            },
        }
        self.sets, self.status, self.secrets = {}, {}, {}
        self.busy = self.largest_step = self.lost_until_s = self.counting_until_s = 0
        for name, replicas in {"app": 1, **CORE}.items():
            self.scale(name, replicas)

    def get(self, path):
        return self.objects[path]

    def merge(self, path, change):
        self.objects[path] = merged(
            merged(self.objects.get(path), change), {"metadata": {"generation": 2}}
        )

    def apply_secret(self, name, files):
        self.secrets[name] = json.loads(files["gossip.json"].get_secret_value())

    def nodes(self):
        return [
            {
                "metadata": {"name": "one"},
                "status": READY if self.clock.now >= self.lost_until_s else {},
            }
        ]

    def pods(self, selector="", namespace="lab"):
        names = [selector.partition("=")[2]] if selector else self.sets
        pods = [
            {"metadata": pod, "status": self.status.get(name, READY)}
            for name in names
            for pod in self.sets.get(name, [])
        ]
        return pods if namespace else [*pods, {"metadata": {"uid": "kube-proxy"}}]

    def scale(self, name, replicas, kind=""):
        pods = self.sets[name] = self.sets.get(name, [])[:replicas]
        self.largest_step = max(self.largest_step, replicas - len(pods) if name == "app" else 0)
        self.counting_until_s = self.clock.now + 1
        made = {"labels": {NAME_LABEL: name}, "creationTimestamp": self.clock.utc().isoformat()}
        pods += [
            {"name": f"{name}-{number}", "uid": uuid4().hex, **made}
            for number in range(len(pods), replicas)
        ]

    def statefulsets_with_pods(self):
        return ["consul"] if self.clock.now < self.counting_until_s else []

    def delete_pods(self, selector):
        self.busy -= 1
        if self.busy >= 0:
            raise Unavailable("DELETE pods", "timed out")
        name = selector.partition("=")[2]
        self.scale(name, len(self.sets.pop(name)))

    def delete(self, path):
        self.sets.pop(Path(path).name, None)

    def close(self): ...

    def kubectl(self, argv, **_):
        assert (self.pods(), self.statefulsets_with_pods()) == ([], []), (
            "pods would be made from the old templates"
        )
        assert {"--server-side", "--force-conflicts"} <= set(argv)
        kustomization = json.loads(Path(argv[-1], "kustomization.yaml").read_text())
        wanted = {**CORE, "app": kustomization["replicas"][0]["count"]}
        for component in (Path(path).name for path in kustomization["components"]):
            assert component != "gossip-encryption" or self.secrets, (
                "the servers would start with different keys"
            )
            wanted |= CHANGES.get(component, {})
        for name, replicas in wanted.items():
            self.scale(name, replicas)
        self.merge(NAMESPACE, json.loads(kustomization["patches"][0]["patch"]))


class FakePlatform(ManagedCluster):
    """Fakes the cluster with its Consul and balancer. The pool also has the `stale` members until its servers restart."""

    cores = 2

    def __init__(self):
        roles = {"core": "core", "one": "app", "two": "app"}
        self.agent = FakeAgent()
        super().__init__(
            "lab",
            Path(),
            roles,
            Nodes(self.agent, lambda: {name: name for name in roles}),
            FakeClock(),
        )
        self.api = FakeKube(self.clock)
        self.first_servers = list(self.api.sets["consul"])
        self.stale, self.caps, self.frozen = {}, {}, []
        self.idle, self.healthy = 0.5, True

    def kube(self):
        return self.api

    def consul(self):
        return self

    balancer = consul

    def members(self):
        slots = range(
            json.loads(overlays.read_applied_annotation(self.api) or "{}").get("agents_per_pod", 1)
        )
        agents = [f"{pod['name']}-a{slot + 1}-0" for pod in self.api.sets["app"] for slot in slots]
        alive = dict.fromkeys([*agents, "consul-0", "consul-1", "consul-2"], "alive")
        return alive | self.stale if self.api.sets["consul"] == self.first_servers else alive

    def backends(self):
        return {pod["name"]: self.healthy for pod in self.api.sets["app"]}

    def spare_cpu_share(self, window_s):
        return self.idle

    def cap(self, cores, period_s=0.1):
        self.caps |= cores

    def running_nodes(self):
        return list(self.roles)

    def freeze(self, nodes):
        self.frozen += nodes

    def works(self, *_):
        return True

    leader = broker_answers = unseal_vault = load_image = works


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    cluster = FakePlatform()
    cluster.state = tmp_path
    monkeypatch.setattr(overlays, "FOLDER", tmp_path / "arm")
    monkeypatch.setattr(gossip_key, "KEYS_DIR", tmp_path / "secrets")
    monkeypatch.setattr(shell, "run", cluster.api.kubectl)
    return cluster


@pytest.fixture
def kube(cluster):
    return cluster.api
