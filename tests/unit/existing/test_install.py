"""The lab is installed on a fake API server and removed from it. The tests look at the objects that the server has afterwards."""

import contextlib
import copy
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.adapters import kubeconfig
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import PATH_BY_KIND
from lab.backends.existing import plan, remote, runner
from lab.clusters.existing import install
from lab.clusters.existing.objects import RUN_LABEL
from lab.core.errors import Refused, TimedOut, Unavailable
from lab.experiments.load import load_experiment
from lab.images import push
from lab.platform import components
from tests.fakes import FakeClock, FakeProgress
from tests.unit.existing.fake_api import NAMESPACE, PODS, FakeApi

pytestmark = pytest.mark.skipif(not components.can_render(), reason="kubectl is not installed: lab images ensure")

TARGET = remote.RemoteTarget(Context("staging", "/no/kubeconfig", "https://127.0.0.1:1"), "registry.example/team")
CASCADE = load_experiment("cascade")
LAB_LABELS = {"app.kubernetes.io/part-of": "cascade-lab"}


class Console(FakeProgress):
    text = ""

    def line(self, text):
        self.text += f"{text}\n"


@pytest.fixture
def console():
    return Console()


@pytest.fixture
def replies():
    """Map commands to the replies of the node agents. An exception is raised instead."""
    return {"cpu_left": {"kept_cores": 0.5, "cores": 4}, "consul_agents": [], "claim": ""}


@pytest.fixture(autouse=True)
def api(replies, tmp_path, monkeypatch):
    def send(command, **_):
        if isinstance(reply := replies.get(command), Exception):
            raise reply
        return reply

    api, kubectl = FakeApi(), kubeconfig.kubectl()
    api.add("/api/v1/namespaces/shop/secrets/agents", {RUN_LABEL: "another namespace"})
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(components, "kubectl", lambda: kubectl)
    monkeypatch.setattr("lab.adapters.scoped_kube.KubectlProxy.shared", lambda _: api)
    monkeypatch.setattr("lab.clusters.existing.cluster.Agents", lambda *_: send)
    monkeypatch.setattr(remote.ExistingCluster, "forward_ports", lambda _: contextlib.nullcontext())
    monkeypatch.setattr(remote.forwarder, "is_port_free", lambda _: True)
    monkeypatch.setattr(remote.reset, "reset_platform", lambda *_: None)
    monkeypatch.setattr(plan.engine, "find_running_engine", lambda: None)
    monkeypatch.setattr(install, "CLOCK", FakeClock())
    return api


def install_and_exit(console, target=TARGET, experiments=(CASCADE,)):
    with remote.deployed(target, experiments, console):
        pass


def test_missing_fluent_bit_image_is_noticed_before_the_installation(console, monkeypatch):
    monkeypatch.setattr(plan.engine, "find_running_engine", lambda: True)
    monkeypatch.setattr("lab.images.containers.image_id", lambda _: None)
    compared = remote.without_unavailable_shippers(load_experiment("log-loss"), console).workload.compared_shippers
    assert ("filebeat" in compared, "fluent-bit" in compared, "left out fluent-bit" in console.text) == (True, False, True)
    with pytest.raises(Refused, match="does not have the image"):
        install_and_exit(console, experiments=[load_experiment("cascade", ["workload.shipper=fluent-bit"])])


def test_a_run_creates_labelled_objects_in_its_namespace_and_leaves_nothing(api, console, tmp_path):
    before, login = copy.deepcopy(api.objects), tmp_path / "login.json"
    login.write_text(json.dumps({"auths": {"registry.example": {"password": "ours"}, "other.example": {"password": "theirs"}}}))
    with remote.deployed(replace(TARGET, pull_secret=login), [CASCADE], console):
        created = {path: item for path, item in api.objects.items() if path not in before and "/serviceaccounts/" not in path}
        assert all("/namespaces/lab" in path and RUN_LABEL in item["metadata"]["labels"] for path, item in created.items())
        expected = {"DaemonSet": "node-agent", "Deployment": "app", "StatefulSet": "kafka", "NetworkPolicy": "inside", "Secret": "pull"}
        assert created.keys() >= {f"{PATH_BY_KIND[kind]}/{name}" for kind, name in expected.items()}
        assert "ours" in json.dumps(created[f"{PATH_BY_KIND['Secret']}/pull"])
        assert "theirs" not in json.dumps(created[f"{PATH_BY_KIND['Secret']}/pull"])
    assert api.objects == before
    assert not TARGET.context.state.exists()


@pytest.mark.parametrize("pods_terminate", [True, False])
def test_other_objects_in_an_administrators_namespace_survive_even_a_forced_deletion(api, console, pods_terminate):
    api.add(NAMESPACE, LAB_LABELS)
    for path in PATH_BY_KIND.values():
        api.add(f"{path}/theirs", {"app.kubernetes.io/name": "theirs", **LAB_LABELS})
    before, api.pods_terminate = copy.deepcopy(api.objects), pods_terminate
    install_and_exit(console)
    assert api.objects == before


def test_a_foreign_namespace_is_refused_and_never_deleted(api, console):
    api.add(NAMESPACE)
    api.add(f"{PODS}/theirs", {RUN_LABEL: "1"})
    with pytest.raises(Refused, match="exists and is not the lab's"):
        install_and_exit(console)
    remote.down(TARGET.context, console)
    assert api.writes == []


def test_a_foreign_namespace_that_appears_while_the_user_reads_the_plan_is_refused(api, console):
    with pytest.raises(Refused, match="exists and is not the lab's"):
        install_and_exit(console, replace(TARGET, confirm=lambda: api.add(NAMESPACE) or True))
    assert api.writes == []


def test_nothing_changes_without_consent(api, console):
    with pytest.raises(Refused, match="not confirmed"):
        install_and_exit(console, replace(TARGET, confirm=lambda: False))
    assert api.writes == []


def test_the_advice_for_a_taken_port_does_not_point_at_the_existing_cluster(console, monkeypatch):
    monkeypatch.setattr(remote.forwarder, "is_port_free", lambda _: False)
    with pytest.raises(Refused, match=r"kind cluster: lab down \(without --context\)$"):
        install_and_exit(console)


@pytest.mark.parametrize(
    ("setting", "value", "error", "message"),
    [
        ("admission_error", "no host processes here", Refused, "no host processes here"),
        ("pod_ip", "fd00::7", Refused, "IPv6"),
        ("controllers_start_pods", False, TimedOut, "(?s)0 of 4 ready; no security context constraint.*lab down .*--context staging"),
    ],
)
def test_a_failed_installation_says_why_and_is_removed(api, console, setting, value, error, message):
    before = copy.deepcopy(api.objects)
    api.add(f"{NAMESPACE}/events/failed", reason="FailedCreate", message="no security context constraint")
    setattr(api, setting, value)
    with pytest.raises(error, match=message):
        install_and_exit(console)
    assert api.objects == before


def test_an_interrupted_run_is_removed_although_the_agents_do_not_answer(api, console, replies):
    before = copy.deepcopy(api.objects)
    with contextlib.suppress(KeyboardInterrupt), remote.deployed(TARGET, [CASCADE], console):
        replies.update(dict.fromkeys(("claim", "remove_files"), Unavailable("reach the agent", "no answer")))
        raise KeyboardInterrupt
    assert api.objects == before
    assert "warning: /var/lib/cascade-lab may be left on a node" in console.text


def test_an_installation_by_lab_up_outlives_runs_until_lab_down(api, console, replies):
    before = copy.deepcopy(api.objects)
    install_and_exit(console, experiments=[])
    installed = copy.deepcopy(api.objects)
    install_and_exit(console, replace(TARGET, registry=""))
    assert api.objects == installed != before
    assert remote.status(TARGET.context, console).clusters == ["staging"]
    replies["claim"] = "process 7 on another machine"
    with pytest.raises(Refused, match="another machine is using it"):
        remote.down(TARGET.context, console)
    assert api.objects == installed
    replies["claim"] = ""
    remote.down(TARGET.context, console)
    assert api.objects == before


def test_every_pod_tolerates_a_taint_that_the_user_has_allowed(api, console):
    node = api.objects["/api/v1/nodes/app-1"]
    node["spec"]["taints"].append({"key": "spot", "effect": "NoSchedule"})
    node["metadata"]["annotations"] = {"cascade-lab/tolerate": "spot"}
    with remote.deployed(TARGET, [CASCADE], console):
        for path in (f"{PATH_BY_KIND['DaemonSet']}/node-agent", f"{PATH_BY_KIND['Deployment']}/app"):
            assert {"key": "spot", "operator": "Exists"} in api.objects[path]["spec"]["template"]["spec"]["tolerations"]


@pytest.mark.parametrize(("architecture", "source"), [("amd64", "will be pushed"), ("arm64", "must be there already")])
def test_the_plan_pushes_local_images_only_if_the_nodes_can_run_them(api, console, monkeypatch, architecture, source):
    monkeypatch.setattr(plan.engine, "find_running_engine", SimpleNamespace)
    monkeypatch.setattr(plan.target, "engine_architecture", lambda: architecture)
    monkeypatch.setattr(push.containers, "image_id", lambda _: "sha256:local")
    remote.print_plan(TARGET, [CASCADE], console)
    assert f"registry.example/team/cascade-lab/workload:1: {source}" in console.text
    assert api.writes == []


def test_images_that_the_released_version_pushed_are_pulled_by_their_digest(api, console, tmp_path):
    record = {"cascade-lab/workload:1": {"image": "sha256:local", "digest": "sha256:abc", "architecture": "amd64"}}
    (tmp_path / "pushed.json").write_text(json.dumps({"registry.example/team": record}))
    with remote.deployed(replace(TARGET, registry=""), [CASCADE], console):
        assert "registry.example/team/cascade-lab/workload:1@sha256:abc" in components.images(
            [api.objects[f"{PATH_BY_KIND['Deployment']}/app"]]
        )


def test_a_run_starts_its_load_pods_and_deletes_only_a_workload_that_it_has_started(api, console, monkeypatch):
    monkeypatch.setattr(runner.calibrate, "await_idle", lambda *_: None)
    monkeypatch.setattr(remote.reset, "reset_platform", lambda cluster, kube, progress, pods, overlay: kube.scale("app", pods))
    monkeypatch.setattr(remote.ExistingCluster, "canary", lambda _: ("10.0.0.2", 80))
    experiment = load_experiment("cascade", ["workload.requests_per_s=500"])
    with remote.deployed(TARGET, [experiment], console) as cluster:
        world = runner.ExistingWorld(console, experiment, cluster)
        world.reset(4)
        runner.ExistingWorld(console, experiment, cluster).close()
        pods = api.select(PODS).keys()
        workload = api.select(PODS, "app.kubernetes.io/name=app").keys()
        assert (len(workload), len(api.select(PODS, "app.kubernetes.io/name=load"))) == (4, 3)
        world.close()
        assert api.select(PODS).keys() == pods - workload
        assert api.objects[f"{PATH_BY_KIND['Deployment']}/app"]["spec"]["replicas"] == 0
