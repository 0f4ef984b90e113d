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
from lab.backends.existing import plan, remote
from lab.backends.existing import world as existing_world
from lab.clusters.existing import egress, install
from lab.clusters.existing.objects import RUN_LABEL
from lab.core.errors import Refused, TimedOut, Unavailable
from lab.experiments.load import load_experiment
from lab.images import push
from lab.platform import components
from tests.support.fakes import FakeClock, FakeProgress
from tests.unit.existing.fake_api import NAMESPACE, PODS, FakeApi

pytestmark = pytest.mark.needs("kubectl")

TARGET = remote.RemoteTarget(
    Context("staging", "/no/kubeconfig", "https://127.0.0.1:1"), "registry.example/team"
)
CASCADE = load_experiment("cascade")
LAB_LABELS = {"app.kubernetes.io/part-of": "cascade-lab"}


class Console(FakeProgress):
    printed = ""

    def text(self, text):
        self.printed += f"{text}\n"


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
    compared = remote.without_unavailable_shippers(
        load_experiment("log-loss"), console
    ).workload.compared_shippers
    assert (
        "filebeat" in compared,
        "fluent-bit" in compared,
        "left out fluent-bit" in console.printed,
    ) == (True, False, True)
    with pytest.raises(Refused, match="does not have the image"):
        install_and_exit(
            console, experiments=[load_experiment("cascade", ["workload.shipper=fluent-bit"])]
        )


def test_a_run_creates_labelled_objects_in_its_namespace_and_leaves_nothing(api, console, tmp_path):
    before, login = copy.deepcopy(api.objects), tmp_path / "login.json"
    login.write_text(
        json.dumps(
            {
                "auths": {
                    "registry.example": {"password": "ours"},
                    "other.example": {"password": "theirs"},
                }
            }
        )
    )
    with remote.deployed(replace(TARGET, pull_secret=login), [CASCADE], console):
        created = {
            path: item
            for path, item in api.objects.items()
            if path not in before and "/serviceaccounts/" not in path
        }
        assert all(
            "/namespaces/lab" in path and RUN_LABEL in item["metadata"]["labels"]
            for path, item in created.items()
        )
        expected = {
            "DaemonSet": "node-agent",
            "Deployment": "app",
            "StatefulSet": "kafka",
            "NetworkPolicy": "inside",
            "Secret": "pull",
        }
        assert created.keys() >= {f"{PATH_BY_KIND[kind]}/{name}" for kind, name in expected.items()}
        assert "ours" in json.dumps(created[f"{PATH_BY_KIND['Secret']}/pull"])
        assert "theirs" not in json.dumps(created[f"{PATH_BY_KIND['Secret']}/pull"])
    assert api.objects == before
    assert not TARGET.context.state.exists()


@pytest.mark.parametrize("pods_terminate", [True, False])
def test_other_objects_in_an_administrators_namespace_survive_even_a_forced_deletion(
    api, console, pods_terminate
):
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


OWN_SHIPPER = load_experiment("cascade", ["workload.shipper=own", "workload.shipper_image=mine:1"])
BLOCKED, OPEN, UNREACHABLE = "open closed open", "open open open", "closed closed closed"


@pytest.fixture
def connections(api, monkeypatch):
    """List what the client pod prints in each attempt. The last entry repeats."""
    outputs, run = [], egress.shell.run

    def run_in_pod(argv, **options):
        if "exec" not in argv:
            return run(argv, **options)
        assert api.objects[f"{PODS}/{argv[argv.index('--') - 1]}"]["spec"]["nodeName"].startswith(
            "app"
        )
        assert f"{PATH_BY_KIND['NetworkPolicy']}/inside" in api.objects
        assert argv[-4:] == [api.pod_ip, "5353", "9092", "5353"]
        return outputs.pop(0) if len(outputs) > 1 else outputs[0]

    monkeypatch.setattr(egress.shell, "run", run_in_pod)
    monkeypatch.delenv(remote.ALLOW_EGRESS_VARIABLE, raising=False)
    return outputs


@pytest.mark.parametrize(
    "outputs", [[BLOCKED], [UNREACHABLE, OPEN, OPEN, BLOCKED]], ids=["at once", "after a delay"]
)
def test_a_users_shipper_starts_without_a_question_if_the_policy_is_enforced(
    api, console, connections, outputs
):
    connections += outputs
    with remote.deployed(TARGET, [OWN_SHIPPER], console):
        assert f"{PODS}/network-check" not in api.objects
    assert "the NetworkPolicy is enforced" in console.printed


@pytest.mark.parametrize(
    ("outputs", "finding"),
    [
        ([OPEN], "does not"),
        ([OPEN, UNREACHABLE], "does not"),
        ([UNREACHABLE], "may not"),
        (["open closed closed"], "may not"),
    ],
)
def test_a_users_shipper_is_not_started_unless_only_the_forbidden_connection_fails(
    api, console, connections, outputs, finding
):
    before = copy.deepcopy(api.objects)
    connections += outputs
    with pytest.raises(
        Refused,
        match=f"(?s)could reach real brokers, because this cluster {finding} enforce.*--allow-egress",
    ):
        install_and_exit(console, experiments=[CASCADE, OWN_SHIPPER])
    assert ("PATCH", f"{PATH_BY_KIND['Deployment']}/app") not in api.writes
    assert api.objects == before


@pytest.mark.parametrize("by_variable", [False, True])
def test_a_users_shipper_starts_with_open_egress_after_a_confirmation(
    api, console, connections, monkeypatch, by_variable
):
    connections.append(OPEN)
    monkeypatch.setenv(remote.ALLOW_EGRESS_VARIABLE, str(int(by_variable)))
    target = replace(
        TARGET,
        confirm_egress=lambda: not by_variable and "can reach real brokers" in console.printed,
    )
    with remote.deployed(target, [OWN_SHIPPER], console):
        assert f"{PATH_BY_KIND['Deployment']}/app" in api.objects


def test_a_windows_node_is_refused_in_the_plan(api, console):
    api.objects["/api/v1/nodes/app-2"]["status"]["nodeInfo"]["operatingSystem"] = "windows"
    with pytest.raises(
        Refused,
        match=r"(?s)windows/amd64 on app-2, but the lab's pods need linux/amd64.*label node app-2 lab.role-",
    ):
        remote.print_plan(TARGET, [CASCADE], console)


def test_the_plan_gives_the_reach_and_the_amounts_of_each_fault(api, console, monkeypatch):
    monkeypatch.setattr(plan.engine, "find_running_engine", lambda: None)
    experiment = load_experiment(
        "log-burst", ["faults=[{fault: kill-pod, pods: 30}, {fault: flap-broker}]"]
    )
    remote.print_plan(TARGET, [experiment], console)
    assert "kill-pod once: all 10 pods of the app" in console.printed
    assert "with away_s: 15 s, back_s: 5 s" in console.printed


def test_the_advice_for_a_taken_port_does_not_point_at_the_existing_cluster(console, monkeypatch):
    monkeypatch.setattr(remote.forwarder, "is_port_free", lambda _: False)
    with pytest.raises(Refused, match=r"kind cluster: lab down \(without --context\)$"):
        install_and_exit(console)


@pytest.mark.parametrize(
    ("setting", "value", "error", "message"),
    [
        ("admission_error", "no host processes here", Refused, "no host processes here"),
        ("pod_ip", "fd00::7", Refused, "IPv6"),
        (
            "controllers_start_pods",
            False,
            TimedOut,
            "(?s)0 of 4 ready; no security context constraint.*lab down .*--context staging",
        ),
    ],
)
def test_a_failed_installation_says_why_and_is_removed(
    api, console, setting, value, error, message
):
    before = copy.deepcopy(api.objects)
    api.add(
        f"{NAMESPACE}/events/failed",
        reason="FailedCreate",
        message="no security context constraint",
    )
    setattr(api, setting, value)
    with pytest.raises(error, match=message):
        install_and_exit(console)
    assert api.objects == before


def test_an_interrupted_run_is_removed_although_the_agents_do_not_answer(api, console, replies):
    before = copy.deepcopy(api.objects)
    with contextlib.suppress(KeyboardInterrupt), remote.deployed(TARGET, [CASCADE], console):
        replies.update(
            dict.fromkeys(("claim", "remove_files"), Unavailable("reach the agent", "no answer"))
        )
        raise KeyboardInterrupt
    assert api.objects == before
    assert "warning: /var/lib/cascade-lab may be left on a node" in console.printed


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
        for path in (
            f"{PATH_BY_KIND['DaemonSet']}/node-agent",
            f"{PATH_BY_KIND['Deployment']}/app",
        ):
            assert {"key": "spot", "operator": "Exists"} in api.objects[path]["spec"]["template"][
                "spec"
            ]["tolerations"]


@pytest.mark.parametrize(
    ("architecture", "source"), [("amd64", "will be pushed"), ("arm64", "must be there already")]
)
def test_the_plan_pushes_local_images_only_if_the_nodes_can_run_them(
    api, console, monkeypatch, architecture, source
):
    monkeypatch.setattr(plan.engine, "find_running_engine", SimpleNamespace)
    monkeypatch.setattr(plan.target, "engine_architecture", lambda: architecture)
    monkeypatch.setattr(push.containers, "image_id", lambda _: "sha256:local")
    remote.print_plan(TARGET, [CASCADE], console)
    assert f"registry.example/team/cascade-lab/workload:1: {source}" in console.printed
    assert api.writes == []


def test_images_that_the_released_version_pushed_are_pulled_by_their_digest(api, console, tmp_path):
    record = {
        "cascade-lab/workload:1": {
            "image": "sha256:local",
            "digest": "sha256:abc",
            "architecture": "amd64",
        }
    }
    (tmp_path / "pushed.json").write_text(json.dumps({"registry.example/team": record}))
    with remote.deployed(replace(TARGET, registry=""), [CASCADE], console):
        assert "registry.example/team/cascade-lab/workload:1@sha256:abc" in components.images(
            [api.objects[f"{PATH_BY_KIND['Deployment']}/app"]]
        )


def test_a_run_starts_its_load_pods_and_deletes_only_a_workload_that_it_has_started(
    api, console, monkeypatch
):
    monkeypatch.setattr(existing_world.measure, "await_use_stops_falling", lambda *_: None)
    monkeypatch.setattr(
        remote.reset,
        "reset_platform",
        lambda cluster, kube, progress, pods, overlay: kube.scale("app", pods),
    )
    monkeypatch.setattr(remote.ExistingCluster, "canary", lambda _: ("10.0.0.2", 80))
    experiment = load_experiment("cascade", ["workload.requests_per_s=500"])
    with remote.deployed(TARGET, [experiment], console) as cluster:
        world = existing_world.ExistingWorld(console, experiment, cluster)
        world.reset(4)
        existing_world.ExistingWorld(console, experiment, cluster).close()
        pods = api.select(PODS).keys()
        workload = api.select(PODS, "app.kubernetes.io/name=app").keys()
        assert (len(workload), len(api.select(PODS, "app.kubernetes.io/name=load"))) == (4, 3)
        world.close()
        assert api.select(PODS).keys() == pods - workload
        assert api.objects[f"{PATH_BY_KIND['Deployment']}/app"]["spec"]["replicas"] == 0
