"""A shipper test starts a light lab, and whatever needs Consul and Vault replaces it with a full one."""

import contextlib
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.backends.kind import local_lab, prepare
from lab.clusters.kind import bring_up, doctor
from lab.clusters.kind import cluster as kind
from lab.core import paths
from lab.core.errors import Refused, Unavailable
from lab.experiments.load import load_experiment
from lab.images.table import image_of_part
from lab.logs.pod_specs import pod_template
from lab.platform import components, overlays
from lab.runner.lock import run_lock
from lab.shippers.run import on_kind as shipper_test
from tests.support.fake_engine import FakeDocker, clusters
from tests.support.fakes import FakeClock, FakeProgress
from tests.unit.clusters.test_doctor import HEALTHY

EXPERIMENT = shipper_test._kafka_only()
OVERLAY = overlays.Overlay.from_experiment(EXPERIMENT)


class Console(FakeProgress):
    def text(self, text):
        self.titles.append(text)


class FakeKube:
    """Has one node that becomes Ready at the third request, and the annotations of the lab's namespace."""

    def __init__(self):
        self.annotations = {}
        self.asked = 0

    def nodes(self):
        self.asked += 1
        return [
            {
                "metadata": {"name": "node"},
                "status": {"conditions": [{"type": "Ready", "status": str(self.asked >= 3)}]},
            }
        ]

    def get(self, path):
        return {"metadata": {"annotations": self.annotations}}

    def merge(self, path, patch):
        self.annotations |= patch["metadata"]["annotations"]

    def pods(self, selector):
        return []

    def close(self):
        pass


class Machine(FakeDocker):
    """Creates the nodes of the configuration that kind gets. `events` lists the images that were got and the clusters that were created."""

    def __init__(self):
        super().__init__()
        self.events = []
        self.images = set()
        self.node_images = {}
        self.memory_gib = 16
        self.kube = FakeKube()

    def inspect(self, name):
        return super().inspect(name) | {"Config": {"Image": self.node_images[name]}}

    def run(self, argv, **_):
        if argv[:2] == ["docker", "rm"]:
            self.clusters = {}
            self.states = {}
            self.has_rebuilt_images = False
            return
        nodes = json.loads((paths.STATE / "cascade-lab.kind.json").read_text())["nodes"]
        self.node_images = dict(
            zip(clusters(self)[0].roles, (node["image"] for node in nodes), strict=True)
        )
        size = {
            image_of_part("node-core").tag: "full",
            image_of_part("node-core-light").tag: "light",
        }[nodes[1]["image"]]
        assert size in self.images
        self.clusters = {"cascade-lab": list(self.node_images)}
        self.events.append(f"{size} cluster")
        paths.KUBECONFIG.touch()

    def ensure_images(self, *_, light):
        if (size := "light" if light else "full") not in self.images:
            self.images.add(size)
            self.events.append(f"{size} images")

    def apply(self, _, overlay):
        self.kube.annotations |= overlays.namespace_annotations(overlay)


@pytest.fixture
def machine(monkeypatch):
    machine = Machine()
    replacements = [
        (local_lab, "open_clusters", lambda: clusters(machine)),
        (local_lab, "Docker", lambda: machine),
        (
            local_lab,
            "inspect_host",
            lambda **_: replace(HEALTHY, memory=int(machine.memory_gib * doctor.GIB)),
        ),
        (local_lab.engine, "find_running_engine", object),
        (
            local_lab.engine,
            "read_engine_info",
            lambda _: {"MemTotal": int(machine.memory_gib * doctor.GIB)},
        ),
        (local_lab.engine, "ensure_engine", lambda _: None),
        (local_lab.auto, "ensure_images", machine.ensure_images),
        (
            local_lab.images,
            "missing_image_share",
            lambda light=False: float(("light" if light else "full") not in machine.images),
        ),
        (local_lab.build, "are_default_parts_current", lambda: "full" in machine.images),
        (kind, "require_kind_binary", lambda: "kind"),
        (kind, "shell", SimpleNamespace(run=machine.run)),
        (kind.forwarder, "stop", lambda _: None),
        (kind.KindCluster, "kind_create_pids", lambda _: []),
        (kind.KindCluster, "connect", lambda _: True),
        (kind.KindCluster, "kube", lambda _: machine.kube),
        (kind.KindCluster, "state", paths.STATE),
        (bring_up, "Docker", lambda: machine),
        (bring_up, "EARLY_KUBECONFIG", paths.STATE / "early"),
        (bring_up, "_apply_manifests_early", lambda *_: False),
        (bring_up, "_apply_manifests", machine.apply),
        (bring_up, "start_pods", lambda *_: None),
        (bring_up.wipe, "wipe", lambda _: machine.events.append("wipe")),
        (bring_up, "_describe_missing_nodes", lambda *_: None),
        (bring_up.host, "apply_host_settings", lambda _: None),
    ]
    for owner, name, replacement in replacements:
        monkeypatch.setattr(owner, name, replacement)
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(paths.STATE / "cache"))
    return machine


def start_light():
    local_lab.ensure_up_for_shippers(Console(), OVERLAY)


def ensure_up(console, experiment):
    local_lab.ensure_engine_for(console, experiment)
    local_lab.ensure_cluster_for(console, experiment)


def run_cascade(console):
    ensure_up(console, load_experiment("cascade"))


def test_a_light_start_fits_4_gb_needs_no_reset_and_is_reused(machine):
    machine.memory_gib = 3.7
    start_light()
    assert shipper_test._is_prepared(machine.kube, OVERLAY)
    start_light()
    assert machine.events == ["light images", "light cluster"]


@pytest.mark.parametrize("start_full", [run_cascade, local_lab.bring_lab_up])
@pytest.mark.parametrize("has_images", [False, True])
def test_a_light_lab_is_replaced_for_an_experiment_and_the_full_one_serves_shipper_tests(
    machine, start_full, has_images
):
    machine.images = {"full"} if has_images else set()
    start_light()
    start_full(console := Console())
    assert "was started for a shipper test" in console.titles[0]
    start_light()
    run_cascade(Console())
    assert machine.events[2:] == [*([] if has_images else ["full images"]), "full cluster"]


def test_a_new_cluster_is_set_up_for_the_pods_that_will_run(machine):
    ensure_up(Console(), load_experiment("cascade", ["workload.pods=10"]))
    assert overlays.is_applied(
        machine.kube,
        overlays.Overlay.from_experiment(load_experiment("cascade", ["workload.pods=10"])),
    )


def test_a_shipper_test_on_a_full_lab_gets_no_light_images(machine):
    run_cascade(Console())
    start_light()
    assert machine.events == ["full images", "full cluster"]


def test_a_study_and_a_run_with_several_clusters_get_the_missing_images(machine):
    start_light()
    local_lab.ensure_can_build(Console())
    machine.images.remove("full")
    ensure_up(Console(), load_experiment("small-clusters"))
    assert machine.events[2:] == ["full images", "full images"]


@pytest.mark.parametrize(
    ("memory_gib", "is_testing", "cause"), [(3.7, False, "memory"), (16, True, "has been using it")]
)
def test_a_refused_lab_up_leaves_the_light_lab_alone(machine, memory_gib, is_testing, cause):
    machine.memory_gib = memory_gib
    start_light()
    with (
        run_lock(paths.LOCK, FakeClock()) if is_testing else contextlib.nullcontext(),
        pytest.raises(Refused, match=cause),
    ):
        local_lab.bring_lab_up(Console())
    assert (machine.events[2:], local_lab.is_light()) == ([], True)


def test_a_restarted_or_damaged_light_lab_is_recreated_light(machine, monkeypatch):
    start_light()
    machine.started = "after the reboot"
    start_light()
    monkeypatch.setattr(
        prepare, "why_must_recreate", lambda *_, keep: "its API server does not answer"
    )
    prepare._recreate_if_damaged(
        prepare.Preparation(Console(), clusters(machine)[0], EXPERIMENT, OVERLAY)
    )
    assert machine.events == ["light images", "light cluster", "light cluster", "wipe"]


def test_a_collapsed_cluster_is_wiped_once_and_gets_the_next_runs_overlay(machine):
    run_cascade(Console())
    bring_up.mark_collapsed()
    bring_up.mark_collapsed()
    experiment = load_experiment("cascade", ["workload.pods=5"])
    ensure_up(Console(), experiment)
    ensure_up(Console(), experiment)
    assert machine.events[2:] == ["wipe"]
    assert overlays.is_applied(machine.kube, overlays.Overlay.from_experiment(experiment))


@pytest.mark.parametrize(
    "change",
    [
        {"has_rebuilt_images": True},
        {"started": "after the reboot"},
        {"states": {"cascade-lab-worker2": "paused"}},
    ],
)
def test_a_collapsed_cluster_whose_nodes_are_no_longer_right_gets_new_ones(machine, change):
    run_cascade(Console())
    bring_up.mark_collapsed()
    vars(machine).update(change)
    run_cascade(Console())
    assert machine.events[2:] == ["full cluster"]


def test_a_run_rebuilds_outdated_images_and_does_not_keep_their_nodes(machine):
    run_cascade(Console())
    machine.images.remove("full")
    local_lab.ensure_engine_for(Console(), load_experiment("cascade"))
    machine.has_rebuilt_images = True
    run_cascade(Console())
    assert machine.events[2:] == ["full images", "full cluster"]


def test_a_collapsed_light_lab_gets_new_nodes_for_an_experiment(machine):
    start_light()
    bring_up.mark_collapsed()
    run_cascade(Console())
    assert machine.events[2:] == ["full images", "full cluster"]


@pytest.mark.parametrize("error", [Unavailable("restart a node", "timed out"), KeyboardInterrupt()])
def test_a_cluster_whose_wipe_did_not_end_gets_new_nodes(machine, monkeypatch, error):
    def fail(_):
        machine.events.append("half a wipe")
        raise error

    monkeypatch.setattr(bring_up.wipe, "wipe", fail)
    run_cascade(Console())
    bring_up.mark_collapsed()
    with contextlib.suppress(KeyboardInterrupt):
        run_cascade(Console())
    assert bool(bring_up.why_unusable(clusters(machine)[0])) == isinstance(error, KeyboardInterrupt)
    run_cascade(Console())
    assert machine.events[2:] == ["half a wipe", "full cluster"]


@pytest.mark.needs("kubectl")
def test_kafka_is_the_only_pod_of_a_light_lab():
    running = [
        item
        for item in components.render(OVERLAY)
        if pod_template(item) and item["spec"].get("replicas", 1)
    ]
    assert components.images(running) == [image_of_part("kafka").tag]
