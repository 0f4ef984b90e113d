"""Tests that `sidecar-limit` follows the sidecars' need, even where that is above the component's own limit."""

import re
import shutil

import pytest
from short import experiment

from lab.adapters.clock import SystemClock
from lab.core.errors import Aborted
from lab.core.paths import project
from lab.experiments.load import load_experiment
from lab.history.history import History
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from lab.runner.sidecar_limit import SidecarLimit, has_measured_limit
from tests.support.fakes import FakeClock, FakeProgress, FakeSizing, FakeWatchdog, FakeWorld

COMPONENT = "manifests/mitigations/sidecar-limit"


class OnePod:
    """Fakes a cluster, its API and its node agent. The sidecar uses what it needs, up to the limit that its kubelet has applied."""

    def __init__(self, need_cores, clock=None):
        self.need_cores, self.clock, self.nodes, self.kubelet_works = (
            need_cores,
            clock or FakeClock(),
            self,
            True,
        )
        self.asked = self.applied = re.search(
            r"cpu: (\S+)", (project() / COMPONENT / "logger.yaml").read_text()
        )[1]

    def kube(self):
        return self

    def close(self):
        pass

    def pods(self, _selector):
        def containers(cpu):
            return [
                {"name": "app"},
                {
                    "name": "logger",
                    "containerID": "containerd://abc",
                    "resources": {"limits": {"cpu": cpu}},
                },
            ]

        spec, status = (
            {"nodeName": "w", "containers": containers(self.asked)},
            {"containerStatuses": containers(self.applied)},
        )
        return [{"metadata": {"name": "p"}, "spec": spec, "status": status}]

    def merge(self, path, change):
        assert path == "/api/v1/namespaces/lab/pods/p/resize"
        self.asked = change["spec"]["containers"][1]["resources"]["limits"]["cpu"]
        self.applied = self.asked if self.kubelet_works else self.applied

    def cgroup_usage(self, node, names):
        assert (node, names) == ("w", ["abc"])
        return {
            "abc": (
                7 + self.clock.now_s() * min(self.need_cores, int(self.applied[:-1]) / 1000),
                None,
                None,
            )
        }


@pytest.mark.parametrize(("need_cores", "cpu"), [(0.003, "10m"), (0.009, "18m"), (0.04, "80m")])
def test_the_limit_is_twice_the_need_and_at_least_the_kernels_minimum(need_cores, cpu):
    limit = SidecarLimit([pod := OnePod(need_cores)])
    assert limit.lift()
    assert (limit.set(pod.clock.sleep)[0], pod.applied) == (need_cores, cpu)


def test_a_limit_from_a_later_component_stays():
    pod = OnePod(0.01)
    pod.asked = pod.applied = "30m"
    assert (SidecarLimit([pod]).lift(), pod.asked) == (False, "30m")


def test_a_limit_that_the_kubelet_does_not_apply_aborts_the_run():
    pod = OnePod(0.01)
    pod.kubelet_works = False
    with pytest.raises(Aborted, match="the sidecar of p has 15m"):
        SidecarLimit([pod]).lift()


def test_only_the_built_in_folder_is_measured(tmp_path):
    folders = (
        COMPONENT,
        project() / COMPONENT,
        shutil.copytree(project() / COMPONENT, tmp_path / "sidecar-limit"),
    )
    assert [
        has_measured_limit(load_experiment("cascade", [f"components=[{folder}]"]))
        for folder in folders
    ] == [True, True, False]


def test_a_run_sets_and_records_the_limit_before_it_caps_the_nodes(tmp_path, monkeypatch):
    for name in ("WARM_UP_S_MAX", "MEASURE_S"):
        monkeypatch.setattr(f"lab.runner.sidecar_limit.{name}", 0.01)
    pod, world, at_sizing = OnePod(0.0, SystemClock()), FakeWorld(), []
    quiet = experiment(faults=False, flood=0)
    world.sizing = FakeSizing(quiet, lambda: at_sizing.append(pod.applied))
    context = RunContext(
        world, SystemClock(), FakeProgress(), FakeWatchdog(), sidecar_limit=SidecarLimit([pod])
    )
    assert (
        run_experiment(
            ExperimentRequest(quiet, out=tmp_path / "run", state=tmp_path), context
        ).error
        is None
    )
    assert (
        at_sizing,
        History.read(tmp_path / "run/history.jsonl").first_event("sidecar_limit")["limit_cores"],
    ) == (["10m"], 0.01)
