"""Checks `lab margin` on made-up nodes. A usual node here has 64 cores, and uses 0.5 for services."""

import re
from dataclasses import replace

import pytest
import urllib3
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.errors import Refused, Unavailable
from lab.margin import api
from lab.margin import survey as survey_module
from lab.margin.steps import MORE_CORES_STEP
from lab.margin.survey import survey_cluster
from lab.margin.terminal import describe_survey
from tests.support.fakes import FakeClock, FakeProgress
from tests.support.mock_cluster import MockCluster, MockNode, daemonset_pod, mock_pod
from tests.support.node_layouts import LAYOUTS, Layout, true_node

KUBELET, RUNTIME = "/system.slice/kubelet.service", "/system.slice/containerd.service"
ENFORCED = {
    "systemReserved": {"cpu": "500m"},
    "systemReservedCgroup": "/system.slice",
    "enforceNodeAllocatable": ["pods", "system-reserved-compressible"],
}
STRICT = {"cpuManagerPolicy": "static", "cpuManagerPolicyOptions": {"strict-cpu-reservation": "1"}}


def run(*nodes, selector=None, **options):
    cluster = MockCluster(FakeClock(), nodes, **options)
    return survey_cluster(cluster, selector, cluster.clock, FakeProgress()), cluster


def only_group(pods=(), **node):
    survey, _ = run(MockNode("a", **node), pods=pods)
    (group,) = survey.groups
    return group


def judged(node, pods=(), denied=(), **fields):
    """Return the group of a `TrueNode`."""
    survey, _ = run(node.as_mock("a", **fields), pods=pods, denied=denied)
    return survey.groups[0]


def ends_of(group):
    return round(group.figures.margin, 2), round(group.figures.margin_max, 2)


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
    assert ends_of(group) == (margin, margin)
    assert group.assumption == "Nobody has set the weight of /system.slice by hand."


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
    assert group.step.splitlines()[-1:] == [
        "sudo systemctl set-property runtime.slice CPUWeight=833"
    ]


def test_a_small_node_with_a_low_margin_needs_more_cores_and_not_a_weight():
    group = only_group(
        cores=2,
        weights={"/kubepods.slice": 79, KUBELET: 100, RUNTIME: 100},
        use={"kubelet": 0.5, "runtime": 0.5},
    )
    assert (group.status, group.step) == ("low", MORE_CORES_STEP)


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


@pytest.mark.parametrize(("cores", "status"), [(0.5, "ok"), (1.5, "low"), (3, "critical")])
def test_a_low_margin_fails_a_job_as_a_critical_one_does(cores, status):
    survey, _ = run(
        true_node(Layout(runtime_flag=RUNTIME), kubelet=cores, runtime=0.1).as_mock("a")
    )
    assert (survey.groups[0].status, survey.exit_code) == (status, int(status != "ok"))


@pytest.mark.parametrize(
    ("layout", "version", "fields", "expected", "absent"),
    [
        ("k3s", 1, {}, "sudo systemctl set-property system.slice CPUShares=21845", "CPUWeight"),
        ("k3s", 2, {}, "sudo systemctl set-property system.slice CPUWeight=833", "CPUShares"),
        ("kind", 2, {}, "docker exec NAME systemctl set-property kubelet.service", "sudo"),
        ("k3s", 2, {"os_image": "Bottlerocket OS 1.40"}, "kubelet-weight.yaml", "systemctl"),
        ("one-name-for-both", 2, {}, "kubelet-weight.yaml", "systemctl"),
        ("talos", 2, {}, "talosctl --nodes NAME cgroups", "kubectl"),
        ("openshift", 2, {}, "systemReserved.cpu to at least 7 ", "systemctl"),
    ],
)
def test_the_step_fits_the_platform(layout, version, fields, expected, absent):
    step = judged(true_node(LAYOUTS[layout], version=version, kubelet=3), **fields).step
    assert expected in step
    assert absent not in step


def test_a_command_in_a_step_names_the_surveyed_cluster():
    cluster = MockCluster(FakeClock(), [true_node(Layout(), kubelet=3).as_mock("a")])
    survey = survey_cluster(cluster, None, cluster.clock, FakeProgress(), "--context staging")
    assert re.findall(r"kubectl \S+ \S+", text_of(survey)) == 2 * ["kubectl --context staging"]


def test_gke_autopilot_is_not_told_to_ask_for_a_role():
    denial = (403, {"message": "GKE Warden authz [denied by managed-namespaces-limitation]"})
    group = only_group(answers={"stats/summary": denial})
    assert "managed-namespaces-limitation" in group.reason
    assert "role" not in group.step


def test_a_weight_that_may_have_been_raised_is_first_checked_with_a_report():
    node = true_node(LAYOUTS["k3s"], kubelet=3, by_hand={"/system.slice": 833})
    unseen = judged(node)
    assert unseen.step.startswith("If you have raised the weight already")
    assert unseen.step.splitlines()[1].startswith("kubectl apply --kustomize")

    seen = judged(node, [daemonset_pod("a")], denied=["nodes/proxy"])
    assert (seen.status, weights_of(seen)["/system.slice"]) == ("ok", (833, "daemonset"))


@pytest.mark.parametrize(
    ("options", "reason", "step"),
    [
        ({"denied": ["pods/log"]}, "may not get pods/log", "report-role.yaml"),
        ({"log": "weights: /system.slice=833\n"}, "not end with a report", "replace its DaemonSet"),
        ({"log": "problem: no kubelet runs\n"}, "no kubelet runs", "kubectl get pods"),
    ],
)
def test_a_fix_without_a_report_is_neither_believed_nor_advised_again(options, reason, step):
    node = true_node(LAYOUTS["k3s"], kubelet=3)
    group = judged(node, [daemonset_pod("a", "kubelet-weight")], **options)

    assert (group.status, ends_of(group)) == ("unknown", (0.72, 4.85))
    assert reason in group.reason
    assert step in group.step


def test_a_fix_whose_pod_does_not_start_is_not_advised_again():
    pending = daemonset_pod("a", "kubelet-weight") | {"status": {}}
    term = {"matchFields": [{"key": "metadata.name", "values": [pending["spec"].pop("nodeName")]}]}
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}
    pending["spec"]["affinity"] = {"nodeAffinity": required}

    group = judged(true_node(LAYOUTS["k3s"], kubelet=3), [pending])
    assert (group.status, "kubectl apply" in group.step) == ("critical", False)


def test_a_report_that_does_not_advance_is_not_believed():
    node = true_node(Layout())
    assert "no new report" in judged(node, [daemonset_pod("a")], log=node.report(1)).reason


def test_a_cpu_quota_on_the_slice_limits_the_margin():
    node = true_node(Layout())

    def log(uptime_s):
        return re.sub(r"(=/system.slice,\d+,\d+),max", r"\1,25000", node.report(uptime_s))

    group = judged(node, [daemonset_pod("a")], log=log)
    assert (ends_of(group), "CPUQuota" in group.step) == ((0.5, 0.5), True)


@pytest.mark.parametrize(
    ("kubelet_cpus", "pod_cpus", "denied", "ends"),
    [
        ("0-7", "8-63", ["nodes/proxy"], (16, 16)),
        ("0-7", "0-63", ["nodes/proxy"], (3.88, 3.88)),
        ("0-63", "8-63", ["nodes/proxy"], (4.92, 16)),
        ("0-63", "8-63", [], (16, 16)),
    ],
)
def test_a_report_shows_pinning_and_the_config_shows_strict_cores(
    kubelet_cpus, pod_cpus, denied, ends
):
    node = true_node(replace(Layout(), config=STRICT | {"reservedSystemCPUs": "0-7"}))

    def log(uptime_s):
        cpus = f"pod_cpus={pod_cpus} kubelet_cpus={kubelet_cpus}"
        return node.report(uptime_s).replace("pod_cpus=0-63 kubelet_cpus=0-63", cpus)

    assert ends_of(judged(node, [daemonset_pod("a")], denied, log=log)) == ends


def test_only_strictly_reserved_cores_belong_to_the_services():
    config = {"reservedSystemCPUs": "0-1", "cpuManagerPolicy": "static"}
    use = {"kubelet": 0.4, "runtime": 0.4}

    assert only_group(config=config | STRICT, use=use).figures.margin == pytest.approx(2.5)
    shared = only_group(config=config, use=use)
    assert (
        shared.status,
        round(shared.figures.margin, 1),
        round(shared.figures.margin_max, 1),
    ) == ("unknown", 1.4, 3.1)


@pytest.mark.parametrize(
    ("layout", "use", "status"),
    [
        ("kubeadm", {"kubelet": 0.5, "runtime": 0.3}, "ok"),  # The kubelet counts only once.
        ("kubeadm", {"kubelet": 0.2, "runtime": 1.8}, "unknown"),
        ("kubeadm", {"kubelet": 1.5, "runtime": 0.5}, "low"),
        ("kubespray", {"kubelet": 0.7, "runtime": 0.3, "agent": 2.0}, "unknown"),
        ("openshift", {"kubelet": 0.15, "runtime": 0.07, "agent": 0.38}, "critical"),
        ("k0s", {"kubelet": 0.8, "runtime": 0.05}, "ok"),  # One counter has two names.
        ("runtime-left-behind", {"kubelet": 0.05, "runtime": 0.3}, "unknown"),
    ],
)
def test_use_that_is_not_shown_widens_the_range_and_a_report_would_narrow_it(layout, use, status):
    node = true_node(LAYOUTS[layout], **use)
    group = judged(node)

    assert group.status == status
    assert group.figures.margin - 1e-6 <= node.margin() <= group.figures.margin_max + 1e-6
    assert status != "unknown" or "kubectl apply --kustomize" in group.step


@pytest.mark.parametrize(
    ("pods_cores", "rise", "cores"),
    [
        (40, 2.0, 2.8),
        (40, -0.7, 0.8),  # On a busy node, the times of the counters can explain this fall.
        (0.015, -0.7, 0.1),
    ],
)
def test_the_use_outside_the_pods_is_the_recent_one_unless_that_may_be_too_low(
    pods_cores, rise, cores
):
    group = only_group(
        use={"kubelet": 0.05},
        pods_cores=pods_cores,
        outside_pods_cores=0.8,
        outside_pods_rise_cores=rise,
    )
    assert round(group.figures.uses[0].cores_max, 1) == cores


def test_a_start_time_that_has_moved_does_not_raise_the_use():
    class Touched(MockNode):
        def answer(self, request, now_s):
            answer = super().answer(request, now_s)
            if request == "stats/summary":
                answer["node"]["startTime"] = "2023-11-15T21:13:20Z"  # This is an hour ago.
            return answer

    survey, _ = run(Touched("a", pods_cores=40))
    assert survey.groups[0].status == "ok"


def test_the_weights_that_a_run_of_the_lab_has_set_are_not_taken_for_the_default():
    cap = 'container_spec_cpu_quota{id="/"} 150000\ncontainer_spec_cpu_period{id="/"} 500000'
    node = true_node(LAYOUTS["lab"], kubelet=0.01, runtime=0.01)
    assert judged(node).status == "ok"
    assert judged(node, more_metrics=cap).status == "unknown"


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
        ({"config": {"kubeletCgroups": "/"}}, "no cgroup apart from the pods"),
        ({"answers": {"configz": (404, "404 page not found")}}, "enableDebuggingHandlers"),
        ({"answers": {"metrics": (429, "slow down")}}, "overloaded"),
        ({"answers": {"configz": (500, {"message": "\ud800"})}}, "did not answer"),
        ({"cores": 0}, "0 cores"),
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


@settings(max_examples=40, deadline=None, derandomize=True, database=None)
@given(st.sampled_from(["/nodes", "v1/pods", "kube-system/pods"]), JSON, st.booleans())
def test_no_list_crashes_the_command_or_loses_a_good_node(collection, body, is_item):
    good = [MockNode("a").as_object()] if collection == "/nodes" else []
    reply = (rf"{collection}\?", 200, {"items": [body, *good]} if is_item else body)
    try:
        survey, _ = run(MockNode("a"), replies=[reply])
    except Unavailable:
        assert (collection, is_item) == ("/nodes", False)
    else:
        assert "high enough on 1" in text_of(survey)


@settings(max_examples=40, deadline=None, derandomize=True, database=None)
@given(st.data())
def test_no_damaged_report_crashes_the_command(data):
    node = true_node(Layout())
    pieces = re.split("([ =,])", node.report(1))
    position = data.draw(st.integers(0, len(pieces) - 1))
    garbage = data.draw(st.sampled_from(["", "0", "-1", "nan", "inf", "/", "x", "1e999"]))

    def damaged(uptime_s):
        pieces = re.split("([ =,])", node.report(uptime_s))
        return "".join([*pieces[:position], garbage, *pieces[position + 1 :]])

    survey, _ = run(node.as_mock("a", log=damaged), pods=[daemonset_pod("a")])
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
    assert "margin   1.36 on busier" in text_of(survey)
    assert "an equal node" in survey.groups[0].assumption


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
    (group,) = survey.groups
    assert '"NAME" is forbidden: cannot get nodes/proxy' in group.reason
    assert "role.yaml" in group.step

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
    monkeypatch.setattr(api, "PAGE_ITEMS", 2)
    pods = [mock_pod(f"p{number}", "fluent-bit", owner="DaemonSet/logs") for number in range(5)]
    survey, cluster = run(*map(MockNode, "abcde"), pods=pods)

    assert survey.count("ok") == survey.pods.shippers_without_cpu_limit[0].pods == 5
    assert {method for _, method, _ in cluster.requests} == {"GET"}

    survey, cluster = run(*(MockNode(f"n{number}") for number in range(50)), denied=["nodes/proxy"])
    assert cluster.requests[-1][0] - cluster.requests[0][0] >= 50 / api.REQUESTS_PER_S


@pytest.mark.parametrize("collection", ["nodes", "pods"])
def test_an_expired_list_is_completed_and_nothing_counts_twice(monkeypatch, collection):
    monkeypatch.setattr(api, "PAGE_ITEMS", 2)
    pods = [mock_pod(f"p{number}", "fluent-bit", owner="DaemonSet/logs") for number in range(3)]
    expired = (f"v1/{collection}.*continue", 410, {"message": "this continue token has expired"})
    nodes = [MockNode("a", system="windows"), MockNode("b"), MockNode("c")]
    survey, cluster = run(*nodes, pods=pods, replies=[expired])

    assert not cluster.replies
    assert (survey.count("unknown"), survey.count("ok")) == (1, 2)
    assert survey.pods.shippers_without_cpu_limit[0].pods == 3


def test_null_is_an_empty_list_but_another_object_is_not():
    assert run(MockNode("a"), replies=[("v1/pods", 200, {"items": None})])[0].exit_code == 0

    survey, _ = run(MockNode("a"), replies=[("v1/pods", 200, {"kind": "Status"})])
    assert (survey.exit_code, "not a Kubernetes list" in survey.pods_error) == (3, True)


def test_a_throttled_request_for_metrics_is_repeated():
    survey, cluster = run(MockNode("a"), replies=[("cadvisor", 429, "slow down")])
    assert (survey.exit_code, cluster.replies) == (0, [])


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
            "catalog-agent",
            "backlog-collector",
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

    def own(*words):
        return {"name": "discovery", "image": "discovery-base:2", "command": list(words)}

    pods = [
        mock_pod("sidecar", "web", consul("agent", "-retry-join=consul")),
        mock_pod("not-a-server", "web", consul("agent", "-server=false", "-server-port=1")),
        mock_pod("own-image", "web", own("sh", "-c", "set -e\nexec /bin/consul agent -join=a")),
        mock_pod("script", "web", consul() | {"command": ["/scripts/start.sh"]}),
        *(
            mock_pod(f"server{flag}", "exporter", consul("agent", flag))
            for flag in ("-server", "--server", "-server=true", '-server="1"')
        ),
        mock_pod("client-only", "web", own("consul", "kv", "get", "agent")),
        mock_pod(
            "charts-server", "exporter", consul("exec consul agent"), labels={"component": "server"}
        ),
        mock_pod("for-the-node", "exporter", consul("agent"), owner="DaemonSet/consul"),
        mock_pod("no-agent", "consul-template", "consul-dataplane", consul("connect", "envoy")),
    ]
    found = run(MockNode("a"), pods=pods)[0].pods
    agents = [entry.workload for entry in found.consul_agents_in_pods]
    assert agents == ["Pod/sidecar", "Pod/not-a-server", "Pod/own-image"]
    assert [entry.workload for entry in found.possible_consul_agents] == ["Pod/script"]
