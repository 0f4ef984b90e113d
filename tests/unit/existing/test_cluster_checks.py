"""The checks of an existing cluster are tested on hand-written nodes. tests/cluster/test_existing.py runs them on a real cluster."""

import json
from types import SimpleNamespace

import pytest

from lab.adapters import kubeconfig
from lab.backends.dispatch import refuse_unsupported
from lab.backends.existing.adaptation import changes_for_existing_cluster
from lab.clusters.existing import checks
from lab.clusters.existing.capacity import pod_requests
from lab.core.errors import Refused
from lab.experiments.load import ExperimentSource, load_experiment, read_source
from tests.support.programs import require

LAB_TAINT = {"key": "lab.role", "effect": "NoSchedule"}


def node(name, role="app", taints=(LAB_TAINT,), ready="True", architecture="amd64"):
    status = {
        "conditions": [{"type": "Ready", "status": ready}],
        "nodeInfo": {"architecture": architecture},
    }
    status["allocatable"] = {"cpu": "2", "memory": "4Gi", "pods": "10"}
    return {
        "metadata": {"name": name, "labels": {"lab.role": role}},
        "spec": {"taints": list(taints)},
        "status": status,
    }


SPOT_NODES = [
    node(name, taints=(LAB_TAINT, {"key": "spot", "effect": "NoSchedule"})) for name in "ab"
]


def pod(owner, **requests):
    about = {"name": "theirs", "namespace": "shop", "ownerReferences": [{"kind": owner}]}
    return {"metadata": about, "spec": {"containers": [{"resources": {"requests": requests}}]}}


def deployment(replicas, **requests):
    template = pod("", **requests)
    template["spec"]["nodeSelector"] = {"lab.role": "app"}
    return {
        "kind": "Deployment",
        "metadata": {"name": "app"},
        "spec": {"replicas": replicas, "template": template},
    }


def check_capacity(replicas, theirs, app_nodes="a", **requests):
    return checks.check_capacity(
        [node("c", "core"), *map(node, app_nodes)],
        {"c": []} | {name: [theirs] for name in app_nodes},
        [deployment(replicas, **requests)],
        "kubectl",
    )


@pytest.mark.parametrize(
    ("check", "fix"),
    [
        (checks.check_labels([node("c", "core"), node("a")], "kubectl"), None),
        (
            checks.check_labels([node("c", "core"), node("d", "core"), node("a")], "kubectl"),
            "lab.role=core",
        ),
        (checks.check_taints([node("a")], (), "kubectl"), None),
        (
            checks.check_taints([node("a"), node("b", taints=())], (), "kubectl"),
            "kubectl taint node b lab.role:NoSchedule",
        ),
        (
            checks.check_taints(
                [node("a", taints=(LAB_TAINT, {"key": "lab.role", "effect": "NoExecute"}))],
                (),
                "kubectl",
            ),
            "a lab.role:NoExecute-",
        ),
        (checks.check_health([node("a", ready="Unknown")], None, "kubectl"), "describe node a"),
        (
            checks.check_health([node("a", architecture="arm64")], "amd64", "kubectl"),
            "on a machine with arm64",
        ),
        (checks.check_health([node("a", architecture="arm64")], None, "kubectl"), None),
        (
            checks.check_platform(
                [node("a", architecture="arm64"), node("b", architecture="arm64")], "kubectl"
            ),
            None,
        ),
        (
            checks.check_platform(
                [node("a", architecture="arm64"), node("b"), node("c")], "kubectl"
            ),
            "label node a lab.role-",
        ),
        (
            checks.check_platform(
                [node("a", architecture="s390x"), node("b", architecture="s390x")], "kubectl"
            ),
            "node a b lab.role-",
        ),
        (checks.check_foreign_pods({"a": [pod("DaemonSet")]}, "kubectl"), None),
        (
            checks.check_foreign_pods(
                {"a": [pod("DaemonSet")], "b": [pod("ReplicaSet")]}, "kubectl"
            ),
            "drain --ignore-daemonsets b &&",
        ),
        (
            checks.check_health(
                [
                    node(
                        "a",
                        taints=[
                            {"key": "node.kubernetes.io/disk-pressure", "effect": "NoSchedule"}
                        ],
                    )
                ],
                None,
                "k",
            ),
            "node a",
        ),
        (
            checks.check_taints(SPOT_NODES, (), "kubectl"),
            "annotate --overwrite node a b cascade-lab/tolerate=spot",
        ),
        (checks.check_taints(SPOT_NODES, ("spot",), "kubectl"), None),
        (checks.check_ip_family(["10.0.0.0/24", ""]), None),
        (checks.check_ip_family(["fd00::/64"]), "IPv4"),
        (check_capacity(2, pod("DaemonSet"), "ab", cpu="1200m"), None),
        (check_capacity(3, pod("DaemonSet"), "ab", cpu="1200m"), "smaller requests"),
        (checks.check_namespace({"metadata": {}}, "kubectl"), "label namespace lab"),
        (check_capacity(5, pod("DaemonSet", cpu="1500m"), cpu="100m"), None),
        (check_capacity(6, pod("DaemonSet", cpu="1500m"), cpu="100m"), "workload.pods=N"),
        (check_capacity(3, pod("DaemonSet", memory="2Gi"), memory="1G"), "workload.pods=N"),
        (check_capacity(10, pod("DaemonSet")), "workload.pods=N"),
    ],
)
def test_a_failed_check_names_its_command(check, fix):
    assert fix in check.fix if fix else check.fix is None


@pytest.mark.parametrize(("replicas", "fits"), [((1, 2), True), ((3, 1), False), ((1, 3), False)])
def test_every_variant_must_fit_on_the_nodes(replicas, fits):
    kube = SimpleNamespace(get=lambda *_: {"items": []})
    variants = [[deployment(count, cpu="1")] for count in replicas]
    found = checks.node_checks(kube, [node("c", "core"), node("a")], variants, None, "kubectl")
    (capacity,) = (check for check in found if check.subject == "capacity")
    assert (capacity.fix is None) == fits


def container(cpu, field="requests", **fields):
    return {"resources": {field: {"cpu": cpu}}, **fields}


@pytest.mark.parametrize(
    ("spec", "millicores"),
    [
        ({"initContainers": [container("300m")] * 6}, 300),
        ({"initContainers": [container("50m")]}, 100),
        ({"initContainers": [container("50m", restartPolicy="Always")]}, 150),
        ({"initContainers": [container("50m", restartPolicy="Always"), container("300m")]}, 350),
        ({"containers": [container(2, "limits")]}, 2000),
        ({"containers": [{"resources": {"limits": {"cpu": 2}, "requests": {"cpu": 0}}}]}, 0),
        ({"overhead": {"cpu": "250m"}}, 350),
        ({"resources": {"requests": {"cpu": "1"}}}, 1000),
    ],
)
def test_a_pod_requests_what_the_scheduler_reserves(spec, millicores):
    assert pod_requests({"spec": {"containers": [container("100m")], **spec}})["cpu"] == millicores


def test_a_taint_is_tolerated_only_by_an_annotation_or_a_component():
    annotated, tolerant = (
        node("c"),
        {"kind": "Pod", "spec": {"tolerations": [{"key": "spot"}, {"key": "absent"}]}},
    )
    annotated["metadata"]["annotations"] = {"cascade-lab/tolerate": "gpu, spot"}
    assert checks.tolerated_taints(SPOT_NODES, []) == ()
    assert (
        checks.tolerated_taints(SPOT_NODES, [tolerant])
        == checks.tolerated_taints([*SPOT_NODES, annotated], [])
        == ("spot",)
    )


@pytest.mark.parametrize(
    ("lab_nodes", "total", "passes"),
    [(33, 60, False), (33, 61, True), (11, 20, False), (4, 7, False), (4, 8, True)],
)
def test_the_labs_nodes_must_be_less_than_55_percent_of_their_zone(lab_nodes, total, passes):
    kube = SimpleNamespace(
        get=lambda path, query: {"items": [{}] * min(total, int(query["limit"]))}
    )
    assert (checks.check_zones(kube, [node("a")] * lab_nodes, "kubectl").fix is None) == passes


@pytest.mark.parametrize(
    ("source", "changes", "expected"),
    [
        (read_source("cascade"), [], ("held", [])),
        (ExperimentSource("mine.yaml", "extends: cascade"), [], ("held", [])),
        (
            ExperimentSource("own.yaml", "extends: cascade\nexpected: {links: [0, 1, 2, 3]}"),
            [],
            ("deviated", [0, 1, 2, 3]),
        ),
        (read_source("cascade"), ["expected.links=[0]"], ("held", [0])),
        (read_source("cascade"), ["expected.verdict=held"], ("held", [])),
        (read_source("domino"), [], ("held", [])),
        (
            read_source("cascade"),
            ["expected.verdict=deviated", "expected.links=[3]"],
            ("deviated", [3]),
        ),
        (read_source("gossip-poison"), [], ("deviated", [5])),
        (read_source("flood-only"), [], ("deviated", [1])),
    ],
)
def test_only_the_built_in_collapse_is_not_expected_of_an_existing_cluster(
    source, changes, expected
):
    experiment = load_experiment(source, changes_for_existing_cluster(source, changes))
    assert (experiment.expected.verdict, experiment.expected.links) == expected


@pytest.mark.parametrize("name", ["cascade", "ordinary-day", "baseline"])
@pytest.mark.parametrize(("changes", "queries"), [([], 2000), (["workload.watches=50"], 50)])
def test_an_existing_cluster_gets_queries_in_place_of_a_built_in_stand_in(name, changes, queries):
    source = read_source(name)
    experiment = load_experiment(source, changes_for_existing_cluster(source, changes))
    assert (experiment.rest_of_pool.members, experiment.kubernetes.max_skew) == (0, 0)
    assert experiment.workload.watches == queries


@pytest.mark.parametrize(
    ("name", "why"),
    [
        ("partition", "firewall"),
        ("shared-runtime", "replaces the nodes"),
        ("shared-gossip", "second cluster"),
    ],
)
def test_experiments_that_would_change_the_nodes_are_refused(name, why):
    with pytest.raises(Refused, match=why):
        refuse_unsupported(load_experiment(name), "kind", existing_cluster=True)


def test_thousands_of_pods_need_an_existing_cluster():
    large = load_experiment("cascade", ["workload.pods=2000", "rest_of_pool.members=0"])
    refuse_unsupported(large, "kind", existing_cluster=True)
    with pytest.raises(Refused, match="1 to 110"):
        refuse_unsupported(large, "kind")


@pytest.fixture
def two_files(tmp_path, monkeypatch):
    """Both have the context `a`; the second one's user needs a plugin."""
    require("kubectl")
    plugin = {
        "exec": {
            "apiVersion": "client.authentication.k8s.io/v1",
            "command": "no-such-plugin",
            "interactiveMode": "Never",
        }
    }
    for number, (user, contexts) in enumerate((({}, "a"), (plugin, "ab")), 1):
        config = {
            "current-context": "a",
            "clusters": [
                {"name": f"c{number}", "cluster": {"server": f"https://127.0.0.1:{number}"}}
            ],
            "users": [{"name": f"u{number}", "user": user}],
            "contexts": [
                {"name": name, "context": {"cluster": f"c{number}", "user": f"u{number}"}}
                for name in contexts
            ],
        }
        (tmp_path / str(number)).write_text(
            json.dumps({"apiVersion": "v1", "kind": "Config", **config})
        )
    monkeypatch.setenv("KUBECONFIG", f"{tmp_path / '1'}:{tmp_path / '2'}")


@pytest.mark.slow
def test_a_context_is_found_as_kubectl_finds_it(two_files):
    context = kubeconfig.resolve_context("a", None)
    assert (context.server, context.options) == ("https://127.0.0.1:1", "--context a")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "why"),
    [
        (None, "never takes the current one"),
        ("c", "has a, b"),
        ("b", "no-such-plugin is not installed"),
    ],
)
def test_a_context_that_cannot_be_used_is_refused(two_files, name, why):
    with pytest.raises(Refused, match=why):
        kubeconfig.resolve_context(name, None)
