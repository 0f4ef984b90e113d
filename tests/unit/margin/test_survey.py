"""Checks `lab margin` on made-up nodes. A usual node here has 64 cores, and uses 0.5 for services."""

import pytest
import urllib3
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.margin import survey as survey_module
from lab.margin.survey import survey_cluster
from lab.margin.terminal import describe_survey
from tests.support.fakes import FakeClock, FakeProgress
from tests.support.mock_cluster import MockCluster, MockNode, daemonset_pod, mock_pod

KUBELET, RUNTIME = "/system.slice/kubelet.service", "/system.slice/containerd.service"
ENFORCED = {
    "systemReserved": {"cpu": "500m"},
    "systemReservedCgroup": "/system.slice",
    "enforceNodeAllocatable": ["pods", "system-reserved-compressible"],
}


def run(*nodes, selector=None, **options):
    cluster = MockCluster(FakeClock(), nodes, **options)
    return survey_cluster(cluster, selector, cluster.clock, FakeProgress()), cluster


def only_group(pods=(), **node):
    survey, _ = run(MockNode("a", **node), pods=pods)
    (group,) = survey.groups
    return group


def weights_of(group):
    return {entry.cgroup: (entry.weight, entry.source) for entry in group.figures.weights}


def text_of(survey):
    return "\n".join(describe_survey(survey))


@pytest.fixture
def as_large_cluster(monkeypatch):
    monkeypatch.setattr(survey_module, "UNSAMPLED_NODES_MAX", 1)


@pytest.mark.parametrize("has_version_metric", [True, False])
@pytest.mark.parametrize(
    ("version", "pods", "default", "margin", "status"),
    [(2, 2500, 100, 4.92, "ok"), (1, 65_536, 1024, 1.97, "low")],
)
def test_a_plain_node_has_systemds_default(
    version, pods, default, margin, status, has_version_metric
):
    weights = {"/kubepods.slice": pods, KUBELET: default, RUNTIME: default}
    group = only_group(version=version, weights=weights, has_version_metric=has_version_metric)

    assert weights_of(group) == {
        "/kubepods.slice": (pods, "cadvisor"),
        "/system.slice": (default, "default"),
    }
    assert (group.status, group.figures.cgroup_version) == (status, version)
    assert group.figures.margin == group.figures.margin_max == pytest.approx(margin, abs=0.01)


@pytest.mark.parametrize("weight", [1, 2, 7, 39, 40, 100, 833, 3750, 9999, 10_000])
def test_a_weight_of_cgroup_v2_is_recovered_from_cadvisors_shares(weight):
    group = only_group(weights={"/kubepods.slice": weight, KUBELET: 100})
    assert weights_of(group)["/kubepods.slice"] == (weight, "cadvisor")


def test_an_enforced_reservation_lowers_the_margin_and_needs_the_daemonset():
    group = only_group(
        config=ENFORCED, weights={"/kubepods.slice": 2481, KUBELET: 100, RUNTIME: 100}
    )

    assert weights_of(group)["/system.slice"] == (20, "reservation")
    assert (group.status, round(group.figures.margin, 2)) == ("low", 1.02)
    assert "827" in group.step
    assert "systemctl" not in group.step


def test_a_reservation_that_is_not_enforced_changes_no_slice():
    group = only_group(config=ENFORCED | {"enforceNodeAllocatable": ["pods"]})
    assert weights_of(group)["/system.slice"] == (100, "default")


@pytest.mark.parametrize("name", ["/kubereserved.slice", "/kubereserved", "kubereserved"])
def test_a_kubelet_in_a_light_slice_is_not_saved_by_the_runtimes_weight(name):
    config = {
        "kubeReserved": {"cpu": "180m"},
        "kubeReservedCgroup": name,
        "enforceNodeAllocatable": ["pods", "kube-reserved"],
    }
    weights = {"/kubepods.slice": 306, "/kubereserved.slice/kubelet.service": 100, RUNTIME: 100}
    group = only_group(cores=8, config=config, weights=weights)

    assert weights_of(group)["/kubereserved.slice"] == (7, "reservation")
    assert group.figures.margin == pytest.approx(8 * 7 / (306 + 7 + 100) / 0.2)


def test_the_step_names_the_slice_that_the_services_are_in():
    weights = {
        "/kubepods.slice": 2500,
        "/runtime.slice/kubelet.service": 100,
        "/runtime.slice/containerd.service": 0,
    }
    group = only_group(weights=weights, use={"kubelet": 1.5, "runtime": 1.5})

    assert group.status == "critical"
    assert group.step.splitlines()[1:] == [
        "sudo systemctl set-property runtime.slice CPUWeight=833"
    ]


def test_a_small_node_with_a_low_margin_needs_more_cores_and_not_a_weight():
    group = only_group(
        cores=2, weights={"/kubepods.slice": 79, KUBELET: 100}, use={"kubelet": 0.5, "runtime": 0.5}
    )
    assert (group.status, group.step) == ("low", "Give these nodes more cores or fewer pods.")


def test_pods_below_a_cgroup_root_compete_on_each_level():
    weights = {
        "/kubelet.slice/kubelet-kubepods.slice": 300,
        "/kubelet.slice/kubelet.service": 100,
        RUNTIME: 100,
    }
    group = only_group(cores=8, weights=weights)
    assert group.figures.margin == pytest.approx(8 * (1 / 2) * (1 / 4) / 0.2)


def test_the_cap_of_a_node_in_a_container_replaces_its_cores():
    cap = 'container_spec_cpu_quota{id="/"} 150000\ncontainer_spec_cpu_period{id="/"} 500000'
    assert only_group(more_metrics=cap).figures.cores == 0.3


def test_the_daemonsets_reading_replaces_the_derived_weight():
    log = "weights: /kubepods.slice=2481 /system.slice=827\n"
    group = only_group([daemonset_pod("a")], config=ENFORCED, log=log)
    assert (group.status, weights_of(group)["/system.slice"]) == ("ok", (827, "daemonset"))


@pytest.mark.parametrize("log", ["", "restored: /system.slice=827\n", "could not set the weight"])
def test_a_daemonset_that_sets_nothing_is_not_believed(log):
    group = only_group([daemonset_pod("a")], config=ENFORCED, log=log)
    assert weights_of(group)["/system.slice"] == (20, "reservation")


def test_only_strictly_reserved_cores_belong_to_the_services():
    config = {"reservedSystemCPUs": "0-1", "cpuManagerPolicy": "static"}
    strict = config | {"cpuManagerPolicyOptions": {"strict-cpu-reservation": "true"}}
    use = {"kubelet": 0.4, "runtime": 0.4}

    assert only_group(config=strict, use=use).figures.margin == pytest.approx(2.5)
    shared = only_group(config=config, use=use)
    assert (
        shared.status,
        round(shared.figures.margin, 1),
        round(shared.figures.margin_max, 1),
    ) == ("unknown", 1.4, 3.1)


@pytest.mark.parametrize(
    ("kubelet", "outside_pods", "status"),
    [(0.2, 0.8, "ok"), (0.2, 2.0, "unknown"), (1.5, 2.0, "low")],
)
def test_an_unreported_runtime_gives_a_range_and_is_never_taken_as_idle(
    kubelet, outside_pods, status
):
    group = only_group(use={"kubelet": kubelet}, outside_pods_cores=outside_pods)
    assert group.status == status
    assert "--runtime-cgroups" in group.reason


@pytest.mark.parametrize(("rise", "status", "cores"), [(2.0, "unknown", 2.8), (-0.7, "ok", 0.8)])
def test_an_unreported_runtime_counts_with_the_higher_of_its_recent_and_its_usual_use(
    rise, status, cores
):
    group = only_group(use={"kubelet": 0.2}, outside_pods_rise_cores=rise)
    assert (group.status, round(group.figures.runtime_cores_max, 1)) == (status, cores)


@pytest.mark.parametrize(
    ("node", "reason"),
    [
        ({"system": "windows"}, "Windows"),
        ({"labels": {"type": "virtual-kubelet"}}, "virtual node"),
        ({"labels": {"eks.amazonaws.com/compute-type": "fargate"}}, "virtual node"),
        ({"ready": "Unknown"}, "not Ready"),
        ({"answers": {"configz": urllib3.exceptions.ReadTimeoutError(None, "", "")}}, "timed out"),
        ({"answers": {"metrics/cadvisor": (503, "no route to host")}}, "no route to host"),
        ({"answers": {"stats/summary": (200, {"node": {}})}}, "its own CPU use"),
        ({"answers": {"configz": (200, {})}}, "unexpected form"),
        (
            {"answers": {"stats/summary": (200, MockNode("").answer("stats/summary", 0))}},
            "did not advance",
        ),
        ({"weights": {KUBELET: 100}}, "no cgroup of all pods"),
        (
            {"weights": {"/kubepods": 2500, "/podruntime/kubelet": 100}, "cores": 32},
            "no weight for /podruntime",
        ),
        (
            {"weights": {"/kubepods": 2500, KUBELET: 0}, "has_version_metric": False},
            "cgroup version",
        ),
    ],
)
def test_a_node_that_cannot_be_read_is_unknown_and_does_not_stop_the_others(node, reason):
    survey, _ = run(MockNode("a", **node), MockNode("b", cores=63))

    assert [(group.status, group.nodes) for group in survey.groups] == [
        ("unknown", ("a",)),
        ("ok", ("b",)),
    ]
    assert reason in survey.groups[0].reason
    assert survey.exit_code == 3


JSON = st.recursive(
    st.none() | st.integers() | st.text(max_size=5),
    lambda inner: (
        st.lists(inner, max_size=2)
        | st.dictionaries(
            st.sampled_from(
                [
                    "node",
                    "kubeletconfig",
                    "systemContainers",
                    "name",
                    "cpu",
                    "kubeReserved",
                    "reservedSystemCPUs",
                ]
            ),
            inner,
            max_size=3,
        )
    ),
    max_leaves=6,
)


@settings(max_examples=40, deadline=None, derandomize=True, database=None)
@given(st.sampled_from(["configz", "stats/summary", "metrics", "metrics/cadvisor"]), JSON)
def test_no_answer_of_a_kubelet_crashes_the_command(request_name, body):
    survey, _ = run(MockNode("a", answers={request_name: (200, body)}))
    assert "1 node" in text_of(survey)


def test_equal_nodes_form_a_group_and_the_worst_comes_first(as_large_cluster):
    kubelet_cores = {"idle": 0.1, "busy": 1.0, "calm": 0.2, "busier": 1.5, "worst": 3.0}
    survey, cluster = run(
        *(
            MockNode(name, use={"kubelet": cores, "runtime": 0.3})
            for name, cores in kubelet_cores.items()
        )
    )

    assert [(group.status, group.nodes) for group in survey.groups] == [
        ("critical", ("worst",)),
        ("low", ("busier", "busy")),
        ("ok", ("calm", "idle")),
    ]
    assert survey.exit_code == 1
    assert sum(target.endswith("cadvisor") for _, _, target in cluster.requests) == 1
    assert "margin   1.3 on busier" in text_of(survey)


def test_a_weight_that_was_set_by_hand_is_not_assumed_for_equal_nodes(as_large_cluster):
    by_hand = MockNode("a")
    by_hand.weights["/system.slice"] = 833
    survey, _ = run(by_hand, MockNode("b"))

    weights = {group.nodes: weights_of(group)["/system.slice"] for group in survey.groups}
    assert weights == {("a",): (833, "cadvisor"), ("b",): (100, "default")}


def test_a_small_cluster_has_the_weights_of_every_node_read():
    by_hand = MockNode("b")
    by_hand.weights["/system.slice"] = 10
    survey, _ = run(MockNode("a"), by_hand)
    assert [(group.status, group.nodes) for group in survey.groups] == [
        ("critical", ("b",)),
        ("ok", ("a",)),
    ]


def test_another_node_stands_in_for_one_whose_metrics_fail(as_large_cluster):
    survey, _ = run(
        MockNode("a", answers={"metrics/cadvisor": (500, "")}), MockNode("b"), MockNode("c")
    )
    assert [(group.status, group.nodes) for group in survey.groups] == [
        ("unknown", ("a",)),
        ("ok", ("b", "c")),
    ]


def test_each_denied_permission_is_named():
    with pytest.raises(Refused, match=r"role\.yaml"):
        run(MockNode("a"), denied=["nodes"])

    survey, _ = run(MockNode("a"), MockNode("b"), denied=["nodes/proxy"])
    assert [(group.reason, group.nodes) for group in survey.groups] == [
        ("You may not get nodes/proxy.", ("a", "b"))
    ]

    survey, _ = run(MockNode("a"), denied=["pods"])
    assert (survey.groups[0].status, survey.exit_code) == ("ok", 3)
    assert "may not list the pods" in text_of(survey)


def test_a_selector_leaves_nodes_out_and_is_refused_if_none_is_left():
    nodes = [MockNode("a", labels={"os": "linux"}), MockNode("b", system="windows")]
    assert run(*nodes, selector="os=linux")[0].exit_code == 0
    for selector in ("os=plan9", "(("):
        with pytest.raises(Refused):
            run(*nodes, selector=selector)


def test_lists_are_paged_and_requests_are_paced(monkeypatch):
    monkeypatch.setattr(survey_module, "PAGE_ITEMS", 2)
    pods = [mock_pod(f"p{number}", "fluent-bit", owner="DaemonSet/logs") for number in range(5)]
    survey, cluster = run(*map(MockNode, "abcde"), pods=pods)

    assert survey.count("ok") == survey.pods.shippers_without_cpu_limit[0].pods == 5
    assert {method for _, method, _ in cluster.requests} == {"GET"}

    survey, cluster = run(*(MockNode(f"n{number}") for number in range(50)), denied=["nodes/proxy"])
    assert cluster.requests[-1][0] - cluster.requests[0][0] >= 50 / survey_module.REQUESTS_PER_S


def test_shippers_without_a_cpu_limit_are_named_by_their_workload():
    limit = {"limits": {"cpu": "100m"}}
    sidecar = {
        "name": "logs",
        "image": "registry.example:5000/elastic/filebeat:9@sha256:1",
        "restartPolicy": "Always",
    }
    pods = [
        *(
            mock_pod(
                f"web-{number}",
                "web",
                owner="ReplicaSet/web-5d9",
                labels={"pod-template-hash": "5d9"},
                initContainers=[sidecar],
            )
            for number in range(2)
        ),
        mock_pod(
            "memory-only",
            {"name": "logger", "image": "own", "resources": {"limits": {"memory": "1Gi"}}},
        ),
        mock_pod("limited", {"name": "c", "image": "vector", "resources": limit}),
        mock_pod("limited-as-a-whole", "fluentd", resources=limit),
        mock_pod(
            "harmless",
            "pgvector",
            "fluent-bit-operator",
            initContainers=[{"name": "c", "image": "fluentd"}],
        ),
    ]
    found = run(MockNode("a"), pods=pods)[0].pods.shippers_without_cpu_limit
    assert [(entry.workload, entry.container, entry.pods) for entry in found] == [
        ("Deployment/web", "logs", 2),
        ("Pod/memory-only", "logger", 1),
    ]


def test_only_consul_clients_beside_another_container_are_counted():
    def consul(*words):
        return {"name": "consul", "image": "hashicorp/consul:1.22", "args": list(words)}

    pods = [
        mock_pod("sidecar", "web", consul("agent", "-retry-join=consul")),
        mock_pod("server", "exporter", consul("agent", "-server")),
        mock_pod(
            "charts-server", "exporter", consul("exec consul agent"), labels={"component": "server"}
        ),
        mock_pod("for-the-node", "exporter", consul("agent"), owner="DaemonSet/consul"),
        mock_pod("no-agent", "consul-template", "consul-dataplane", consul("connect", "envoy")),
    ]
    found = run(MockNode("a"), pods=pods)[0].pods.consul_agents_in_pods
    assert [entry.workload for entry in found] == ["Pod/sidecar"]
