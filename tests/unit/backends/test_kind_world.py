"""When a run calibrates its nodes, because compared arms need the same caps; and the order in which clusters are prepared."""

from collections.abc import Callable
from dataclasses import replace
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.backends.kind import world as kind_world
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.platform import calibrate
from lab.platform.calibrate import Calibration
from lab.platform.caps import CPU_WEIGHTS
from lab.platform.overlays import Overlay
from tests.fake_engine import FakeAgent, FakeDocker, clusters
from tests.fakes import FakeClock, FakeProgress

AT_REST = 0.05
"""Cores, without load: two thirds of what was kept."""
WORKLOAD = load_experiment("gossip-cure").workload
KEPT = Calibration(
    WORKLOAD.pods,
    WORKLOAD.requests_per_s,
    0.08,
    0.08,
    20.0,
    "2026-01-15T09:30:00+00:00",
    WORKLOAD.agents_per_pod,
    logging=False,
    calm_cores=0.075,
)


@pytest.fixture
def uses(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> list[float]:
    """What the next measurements under load give, on a machine that is faster than it was."""
    uses = [0.06]
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    calibrate.remember(KEPT)
    monkeypatch.setattr(calibrate, "await_idle", lambda *_: AT_REST)
    monkeypatch.setattr(kind_world, "fresh_cluster", lambda *_: None)
    monkeypatch.setattr(kind_world, "_under_load", lambda *_: replace(KEPT, use_cores=uses.pop(0)))
    monkeypatch.setattr(kind_world, "_build_parts", lambda *_: None)
    return uses


def world(*settings: str, in_sweep: bool = False) -> kind_world.LabWorld:
    agent = FakeAgent(cpu_weights=dict.fromkeys(CPU_WEIGHTS, 100))
    here = clusters(FakeDocker("cascade-lab"), agent)
    here[0].kube = lambda: SimpleNamespace(close=lambda: None)  # type: ignore[assignment, return-value, method-assign]
    return kind_world.LabWorld(FakeProgress(), load_experiment("gossip-cure", settings), here, in_sweep=in_sweep)


@pytest.mark.parametrize(("in_sweep", "use_cores"), [(False, 0.06), (True, 0.08)])
def test_an_old_measurement_is_made_again_but_not_in_the_middle_of_a_round(uses, monkeypatch, in_sweep: bool, use_cores: float) -> None:
    monkeypatch.setattr(calibrate, "GOOD_FOR", timedelta(days=-10_000))
    uses.insert(0, 0.9 * AT_REST)  # less with load than without: pods were still starting, so it is repeated
    run = world(in_sweep=in_sweep)
    run.provide()
    assert ("caps" in run.facts()["settings"]) == in_sweep
    run.reset(10)
    assert run.facts()["settings"]["calibration"]["use_cores"] == use_cores


@pytest.mark.parametrize(("change", "use_cores"), [("seed=1", 0.06), ("consul.version=1.22.3", 0.08), ("consul.encryption=on", 0.08)])
def test_a_faster_machine_is_measured_again_but_not_by_an_arm_that_takes_less_by_itself(uses, change: str, use_cores: float) -> None:
    world(change).reset(10)
    assert calibrate.recall(WORKLOAD).use_cores == use_cores


def test_a_sweep_measures_on_containerd_whichever_arm_comes_first(uses, monkeypatch):
    runtimes = []
    monkeypatch.setattr(kind_world, "fresh_cluster", lambda *call: runtimes.append(call[4].name) or SimpleNamespace(close=lambda: None))
    calibrate.forget(WORKLOAD)
    run = world("shape.runtime=dockerd", in_sweep=True)
    run.cluster.mark_pristine = lambda _: None
    run.provide()
    assert runtimes == ["containerd"]


class Prepared:
    """A cluster that keeps what it is asked to do."""

    def __init__(self, name: str, did: list[str], *, there: bool) -> None:
        self.name, self.clock, self._did, self._there = name, FakeClock(), did, there

    def exists(self) -> bool:
        return self._there

    def kube(self) -> SimpleNamespace:
        return SimpleNamespace(close=lambda: None)

    def __getattr__(self, name: str) -> Callable[..., None]:
        return lambda *_: self._did.append(f"{name} {self.name}")


@pytest.fixture
def did(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """What was done to a healthy cluster with the usual runtime."""
    did: list[str] = []
    monkeypatch.setattr(kind_world.bring_up, "other_runtime", lambda *_: "")
    monkeypatch.setattr(kind_world.bring_up, "recreate", lambda *call: did.append(f"renew: {call[2]}"))
    monkeypatch.setattr(kind_world, "needs_recreate", lambda *_, keep: "")
    monkeypatch.setattr(kind_world.reset, "clear", lambda *_: did.append("clear"))
    monkeypatch.setattr(kind_world.reset, "fresh", lambda *_: did.append("fresh"))
    return did


def fresh(did: list[str], arm: Overlay, beside: int = 0) -> None:
    main, *others = [Prepared(str(number), did, there=not number) for number in range(beside + 1)]
    kind_world.fresh_cluster(FakeProgress(), main, 5, arm, None, others)  # type: ignore[arg-type]


def test_neighbours_are_created_before_the_pods_and_images_are_loaded_without_pods(did: list[str]) -> None:
    """A busy gossip pool leaves the nodes no CPU to load images."""
    fresh(did, Overlay(consul="1.2.3"), beside=2)
    created = ["create 1", "connect 1", "create 2", "connect 2"]
    assert did == [*created, "clear", "load_image 0", "load_image 1", "load_image 2", "fresh"]


def test_an_image_of_the_users_own_is_loaded_and_must_exist(did: list[str], monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "kustomization.yaml").write_text("kind: Component\nimages: [{name: cascade-lab/workload, newName: mine}]", encoding="utf-8")
    fresh(did, Overlay(components=(str(tmp_path),)))
    assert did == ["clear", "load_image 0", "fresh"]
    monkeypatch.setattr(kind_world, "image_id", lambda _: None)
    with pytest.raises(Refused, match="mine:1"):
        world(f"components=[{tmp_path}]").provide()


def test_services_that_do_not_restart_cost_a_new_cluster_once(did: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    reasons = iter(["", "2 of 9 pods not ready"])

    def stuck(*_: object) -> None:
        did.append("fresh")
        raise kind_world.reset.PlatformNotReady("wait for Vault", "0 of 2 vault ready")

    monkeypatch.setattr(kind_world, "needs_recreate", lambda *_, keep: next(reasons))
    monkeypatch.setattr(kind_world.reset, "fresh", stuck)
    with pytest.raises(kind_world.reset.PlatformNotReady):
        fresh(did, Overlay())
    assert did == ["fresh", "renew: 2 of 9 pods not ready", "fresh"]
