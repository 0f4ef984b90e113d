"""The checks before anything is broken, on hand-written nodes; tests/cluster/test_existing.py has them on a cluster."""

import json

import pytest

from lab.adapters import kubeconfig
from lab.backends.dispatch import refuse_unsupported
from lab.clusters.existing import checks, install
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.images import push

ASIDE = {"key": "lab.role", "effect": "NoSchedule"}


def node(name, role="app", taints=(ASIDE,), ready="True", architecture="amd64"):
    status = {"conditions": [{"type": "Ready", "status": ready}], "nodeInfo": {"architecture": architecture}}
    status["allocatable"] = {"cpu": "2", "memory": "4Gi", "pods": "10"}
    return {"metadata": {"name": name, "labels": {"lab.role": role}}, "spec": {"taints": list(taints)}, "status": status}


def pod(owner, **requests):
    about = {"name": "theirs", "namespace": "shop", "ownerReferences": [{"kind": owner}]}
    return {"metadata": about, "spec": {"containers": [{"resources": {"requests": requests}}]}}


def room(replicas, theirs, **requests):
    template = pod("", **requests)
    template["spec"]["nodeSelector"] = {"lab.role": "app"}
    wanted = {"kind": "Deployment", "spec": {"replicas": replicas, "template": template}}
    return checks.capacity([node("c", "core"), node("a")], {"c": [], "a": [theirs]}, [wanted], "kubectl")


@pytest.mark.parametrize(
    ("check", "fix"),
    [
        (checks.labels([node("c", "core"), node("a")], "kubectl"), ""),
        (checks.labels([node("c", "core"), node("d", "core"), node("a")], "kubectl"), "lab.role=core"),
        (checks.taints([node("a")], "kubectl"), ""),
        (checks.taints([node("a"), node("b", taints=())], "kubectl"), "kubectl taint node b lab.role:NoSchedule"),
        (checks.taints([node("a", taints=(ASIDE, {"key": "lab.role", "effect": "NoExecute"}))], "kubectl"), "a lab.role:NoExecute-"),
        (checks.health([node("a", ready="Unknown")], "", "kubectl"), "describe node a"),
        (checks.health([node("a", architecture="arm64")], "amd64", "kubectl"), "on a machine with arm64"),
        (checks.health([node("a", architecture="arm64")], "", "kubectl"), ""),
        (checks.others({"a": [pod("DaemonSet")]}, "kubectl"), ""),
        (checks.others({"a": [pod("DaemonSet")], "b": [pod("ReplicaSet")]}, "kubectl"), "drain --ignore-daemonsets b &&"),
        (checks.namespace({"metadata": {}}, "kubectl"), "label namespace lab"),
        (room(5, pod("DaemonSet", cpu="1500m"), cpu="100m"), ""),
        (room(6, pod("DaemonSet", cpu="1500m"), cpu="100m"), "workload.pods=N"),
        (room(3, pod("DaemonSet", memory="2Gi"), memory="1G"), "workload.pods=N"),
        (room(10, pod("DaemonSet")), "workload.pods=N"),
    ],
)
def test_a_failed_check_names_its_command(check, fix):
    assert fix in check.fix
    assert bool(check.fix) == bool(fix), check


@pytest.mark.parametrize(
    ("name", "why"), [("partition", "firewall"), ("shared-runtime", "replaces the nodes"), ("shared-gossip", "second cluster")]
)
def test_experiments_that_would_change_the_nodes_are_refused(name, why):
    with pytest.raises(Refused, match=why):
        refuse_unsupported(load_experiment(name), "kind", of_a_team=True)


def test_thousands_of_pods_are_for_a_teams_cluster():
    large = load_experiment("cascade", ["workload.pods=2000"])
    refuse_unsupported(large, "kind", of_a_team=True)
    with pytest.raises(Refused, match="1 to 110"):
        refuse_unsupported(large, "kind")


@pytest.mark.parametrize("registry", ["team", "team/lab", "https://registry.example", "registry.example/a b", "-x.y", ""])
def test_a_name_that_is_no_registry_is_refused(registry):
    with pytest.raises(Refused):
        push.checked(registry)


def test_only_the_login_for_that_registry_goes_to_the_cluster(tmp_path):
    file, ours = tmp_path / "config.json", {"https://registry.example/v1/": {"auth": "YTpi"}}
    file.write_text("\ufeff" + json.dumps({"auths": {**ours, "other.example": {"auth": "Yzpk"}, "keychain.example": {}}}))
    assert json.loads(install.login_of(file, "registry.example/team")) == {"auths": ours}
    with pytest.raises(Refused, match="keychain"):
        install.login_of(file, "keychain.example")


@pytest.fixture
def two_files(tmp_path, monkeypatch):
    """Both have the context `a`; the second one's user needs a plugin."""
    try:
        kubeconfig.kubectl()
    except Refused:
        pytest.skip("no kubectl")
    plugin = {"exec": {"apiVersion": "client.authentication.k8s.io/v1", "command": "no-such-plugin", "interactiveMode": "Never"}}
    for number, (user, contexts) in enumerate((({}, "a"), (plugin, "ab")), 1):
        config = {
            "current-context": "a",
            "clusters": [{"name": f"c{number}", "cluster": {"server": f"https://127.0.0.1:{number}"}}],
            "users": [{"name": f"u{number}", "user": user}],
            "contexts": [{"name": name, "context": {"cluster": f"c{number}", "user": f"u{number}"}} for name in contexts],
        }
        (tmp_path / str(number)).write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path / '1'}:{tmp_path / '2'}")


def test_a_context_is_found_as_kubectl_finds_it(two_files):
    context = kubeconfig.resolve("a", None)
    assert (context.server, context.options) == ("https://127.0.0.1:1", "--context a")


@pytest.mark.parametrize(
    ("name", "why"), [(None, "never takes the current one"), ("c", "has a, b"), ("b", "no-such-plugin is not installed")]
)
def test_a_context_that_cannot_be_used_is_refused(two_files, name, why):
    with pytest.raises(Refused, match=why):
        kubeconfig.resolve(name, None)
