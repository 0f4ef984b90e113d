"""Tests how a run sets the controller manager's eviction flags and the pods' CPU requests."""

import subprocess
from types import SimpleNamespace

import pytest
from ruamel.yaml import YAML

from lab.backends.dispatch import refuse_unsupported
from lab.clusters.kind.config import main_config
from lab.core.errors import Aborted, Refused, TimedOut
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.load import load_experiment
from lab.experiments.traits import calibration_key
from lab.platform import components, evictions, fidelity
from lab.platform.kustomize import pod_patch, write_files
from lab.platform.overlays import LOST_NODE_TAINTS, Overlay
from tests.support.fake_engine import FakeAgent, FakeDocker, clusters
from tests.support.fakes import FakeClock, FakeProgress, eventually

BRAKES = Kubernetes(
    node_eviction_rate=0.1, unhealthy_zone_threshold=0.55, large_cluster_size_threshold=50
)
HONEST, NO_EVICTION = "kubernetes.cpu_requests=honest", "kubernetes.evict_pods=false"
RESTART_S = 7


class ControlPlane:
    """Fakes a kubelet that replaces the controller manager `RESTART_S` after its manifest changed. It starts as kind-config.yaml says."""

    def __init__(self):
        flags = YAML(typ="safe").load(main_config().document["kubeadmConfigPatches"][0])[
            "controllerManager"
        ]["extraArgs"]
        self.running = [
            "kube-controller-manager",
            *(f"--{name}={value}" for name, value in flags.items()),
        ]
        self.manifest = "spec:\n  containers:\n  - command:\n" + "".join(
            f"    - {word}\n" for word in self.running
        )
        self.clock, self.restart_at_s, self.writes = FakeClock(), float("inf"), 0
        agent = FakeAgent(
            read=lambda **_: self.manifest, write=self._write, run=self._list_processes
        )
        self.cluster = clusters(FakeDocker("cascade-lab"), agent, self.clock)[0]

    def _write(self, text, **_):
        self.manifest, self.restart_at_s, self.writes = (
            text,
            self.clock.now_s() + RESTART_S,
            self.writes + 1,
        )

    def _list_processes(self, argv, **_):
        if self.clock.now_s() >= self.restart_at_s:
            self.running = YAML(typ="safe").load(self.manifest)["spec"]["containers"][0]["command"]
        return [2, "".join("\0".join(command) + "\0\n" for command in (argv, self.running))]

    def set(self, wanted, name="cascade"):
        evictions.set_eviction_flags(FakeProgress(), self.cluster, experiment_with(wanted, name))
        return evictions.read_kubernetes_settings(self.cluster, experiment_with(wanted, name))[
            "controller_manager"
        ]


def experiment_with(kubernetes, name="cascade"):
    return load_experiment(name).model_copy(update={"kubernetes": kubernetes})


def test_an_experiment_without_a_grace_period_keeps_that_of_12_s():
    control = ControlPlane()
    assert control.set(Kubernetes(), "domino")[evictions.GRACE_FLAG] == 12
    assert [word for word in control.running if "grace" in word] == [
        "--node-monitor-grace-period=12s"
    ]


def test_the_default_flags_are_those_of_a_new_cluster():
    control = ControlPlane()
    assert control.set(Kubernetes())["node-eviction-rate"] == 5
    assert (control.writes, control.clock.slept) == (0, [])


def test_other_flags_restart_the_controller_manager_and_the_next_run_gets_its_own():
    control = ControlPlane()
    assert control.set(BRAKES) == evictions.KUBERNETES_DEFAULT_FLAGS | {evictions.GRACE_FLAG: 20}
    assert {"--large-cluster-size-threshold=50", "--node-monitor-grace-period=20.0s"} <= set(
        control.running
    )
    assert sum("--node-eviction-rate" in word for word in control.running) == 1
    assert control.set(Kubernetes())["unhealthy-zone-threshold"] == 1
    assert control.writes == 2


@pytest.mark.parametrize("wanted", [BRAKES, Kubernetes()])
def test_a_run_that_was_killed_during_the_restart_does_not_decide_the_next_ones_flags(
    wanted, monkeypatch
):
    control = ControlPlane()
    with monkeypatch.context() as patch:
        patch.setattr(evictions, "RESTART_TIMEOUT_S", 1)
        with pytest.raises(TimedOut, match="--node-eviction-rate=5"):
            control.set(BRAKES)
    control.set(wanted)
    control.clock.sleep(RESTART_S)
    assert (
        evictions.read_kubernetes_settings(control.cluster, experiment_with(wanted))[
            "controller_manager"
        ].items()
        > wanted.eviction_flags.items()
    )


def test_flags_that_changed_afterwards_abort_the_run():
    with pytest.raises(Aborted, match="it runs with --node-eviction-rate=5"):
        evictions.read_kubernetes_settings(ControlPlane().cluster, experiment_with(BRAKES))


def test_the_flags_are_read_from_a_real_process():
    def run_here(argv, **_):
        return [
            0,
            subprocess.run(argv, capture_output=True, check=False).stdout.decode(errors="replace"),
        ]

    cluster = clusters(FakeDocker("cascade-lab"), FakeAgent(run=run_here))[0]
    argv = ["/bin/kube-controller-manager", "-c", "read -r line", "--node-eviction-rate=0.123"]
    with subprocess.Popen(argv, executable="/bin/bash", stdin=subprocess.PIPE):
        assert eventually(
            lambda: [
                flags
                for flags in evictions._running_eviction_flags(cluster)
                if flags["node-eviction-rate"] == 0.123
            ]
        )


def honest_overlay(allocatable, *settings):
    experiment, names = load_experiment("domino", [HONEST, *settings]), list("abcde")
    kube = SimpleNamespace(
        nodes=lambda: [
            {"metadata": {"name": name}, "status": {"allocatable": {"cpu": allocatable}}}
            for name in names
        ]
    )
    return evictions.with_cpu_request(
        Overlay.from_experiment(experiment), kube, names, experiment.workload.pods
    )


@pytest.mark.parametrize(
    ("allocatable", "multiple", "millicores"),
    [("2", 1.25, 320), ("16", 2, 1600), ("3500m", 1.4, 500)],
)
def test_honest_requests_fill_a_node_as_much_as_its_steady_use_fills_its_cap(
    allocatable, multiple, millicores
):
    assert (
        honest_overlay(allocatable, f"shape.cap_multiple={multiple}").cpu_request_millicores
        == millicores
    )


def test_honest_requests_that_leave_steady_pods_pending_are_refused():
    with pytest.raises(Refused, match="only 20 of 23 pods"):
        honest_overlay("2", "workload.pods=23", "shape.cap_multiple=1.05")


@pytest.mark.needs("kubectl")
def test_the_control_and_the_honest_requests_change_nothing_else_in_a_pod():
    def pod_spec(overlay):
        return next(
            item
            for item in components.render(overlay)
            if item["metadata"]["name"] == "app" and item["kind"] == "Deployment"
        )["spec"]["template"]["spec"]

    usual = pod_spec(Overlay.from_experiment(load_experiment("domino")))
    unlimited = [
        {key: value for key, value in toleration.items() if key != "tolerationSeconds"}
        for toleration in usual["tolerations"]
    ]
    assert unlimited != usual["tolerations"]
    assert pod_spec(honest_overlay("2", NO_EVICTION)) == usual | {
        "tolerations": unlimited,
        "resources": {"requests": {"cpu": "347m"}},
    }


@pytest.mark.needs("kubectl")
@pytest.mark.parametrize(
    ("settings", "seconds", "stated"),
    [
        ([], 10, "10 s (300 s)"),
        (["kubernetes.toleration_s=5m"], 300, "300 s (300 s)"),
        (["kubernetes.toleration_s=300", NO_EVICTION], None, "unlimited (300 s)"),
    ],
)
def test_the_report_states_the_toleration_that_the_pods_get(settings, seconds, stated):
    experiment = load_experiment("cascade", settings)
    objects = components.render(Overlay.from_experiment(experiment))
    app = next(
        item
        for item in objects
        if (item["kind"], item["metadata"]["name"]) == ("Deployment", "app")
    )

    tolerations = app["spec"]["template"]["spec"]["tolerations"]
    assert [toleration.get("tolerationSeconds") for toleration in tolerations] == [seconds, seconds]
    assert fidelity.timers_of(experiment)["not-ready and unreachable toleration"] == stated


@pytest.mark.parametrize(
    ("setting", "note"),
    [
        (NO_EVICTION, "never evicted"),
        (HONEST, "request 87%"),
        ("kubernetes.node_eviction_rate=0.1", "rate=0.1 "),
    ],
)
def test_each_setting_shares_the_calibration_of_its_control_and_is_stated(setting, note):
    experiment = load_experiment("domino", [setting])
    assert calibration_key(experiment) == calibration_key(load_experiment("domino"))
    assert Overlay.from_workload(experiment.workload) == Overlay.from_experiment(
        load_experiment("domino")
    )
    assert [
        note in " ".join(fidelity.notes_for_kind(one))
        for one in (experiment, load_experiment("domino"))
    ] == [True, False]


@pytest.mark.parametrize(
    ("name", "settings", "said"),
    [
        ("domino", [], "freeze_kubelet stops a service"),
        ("cascade", [HONEST], "depends on the nodes' CPU caps"),
        (
            "cascade",
            ["kubernetes.unhealthy_zone_threshold=0.55"],
            "restarts the controller manager",
        ),
        ("cascade", ["kubernetes.node_eviction_rate=1"], "exactly 1 can stop all evictions"),
        ("log-loss", [HONEST], "needs shape.capped"),
    ],
)
def test_what_cannot_work_is_refused_with_its_reason(name, settings, said):
    with pytest.raises(Refused, match=said):
        refuse_unsupported(load_experiment(name, settings), "kind", existing_cluster=True)


def overlay_with_own_toleration_first(folder, setting):
    own = [
        {"key": taint, "operator": "Exists", "tolerationSeconds": 10} for taint in LOST_NODE_TAINTS
    ]
    spec = {"tolerations": [{"key": "spot", "operator": "Exists"}, *own]}
    component = {
        "apiVersion": "kustomize.config.k8s.io/v1alpha1",
        "kind": "Component",
        "patches": [pod_patch("Deployment", "app", spec)],
    }
    write_files(folder, {"kustomization.yaml": component})
    return Overlay.from_experiment(load_experiment("cascade", [setting, f"components=[{folder}]"]))


@pytest.mark.needs("kubectl")
def test_the_toleration_is_set_wherever_a_component_lists_it(tmp_path):
    overlay = overlay_with_own_toleration_first(tmp_path, "kubernetes.toleration_s=300")
    deployments = [item for item in components.render(overlay) if item["kind"] == "Deployment"]
    app = next(item for item in deployments if item["metadata"]["name"] == "app")

    tolerations = app["spec"]["template"]["spec"]["tolerations"]
    assert [toleration.get("tolerationSeconds") for toleration in tolerations] == [None, 300, 300]


@pytest.mark.needs("kubectl")
def test_a_component_cannot_bring_back_evictions_that_are_turned_off(tmp_path):
    with pytest.raises(Refused, match="evict_pods is false, but they limit"):
        components.validate(overlay_with_own_toleration_first(tmp_path, NO_EVICTION))
