"""Replaces the runs of sweeps and edge searches with runs that take no time."""

import contextlib
import json
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace

import pytest

from lab.adapters.kubeconfig import Context
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError
from lab.experiments.experiment import Experiment
from lab.report.sweep.tables import SimulatedRun
from lab.sizing.caps import SizingMissed
from tests.support import histories

LOST = histories.cascade().verdict()
HELD = histories.baseline().verdict()
STAGING = Context("staging", "/kubeconfig", "https://127.0.0.1:1")


def unknown(verdict: Verdict) -> Verdict:
    return verdict.model_copy(
        update={"verdict": "unknown", "as_expected": False, "reasons": ["this machine was busy"]}
    )


class FakeBackends:
    """Records the runs of all three back ends. `outcome` decides each verdict, and the run with the number `fails_at` raises `error`.

    The n-th run that sizes its own nodes gets a cap of n tenths of a core, and is added to `sized`. `sizing` of a run is its cap in tenths.
    """

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, outcome: Callable[[str, Experiment], Verdict]
    ) -> None:
        self.outcome = outcome
        self.runs: list[SimpleNamespace] = []
        self.simulated: list[Experiment] = []
        self.sized: list[Experiment] = []
        self.events: list[str] = []
        self.images = {"cascade-lab/workload:1": "sha256:1"}
        self.followed: list[float | None] = []
        self.fails_at = 0
        self.misses = 0
        self.error: LabError = Aborted("finish the run", "a node is gone", "run it again")
        replacements = {
            "lab.backends.kind.runner.run": self._run_on_kind,
            "lab.backends.kind.local_lab.ensure_can_build": lambda _: self.events.append("engine"),
            "lab.backends.kind.prepare.prebuild_images": lambda _, experiments: self.events.append(
                f"build {len(experiments)}"
            ),
            "lab.backends.kind.prepare.images_to_load": lambda _: {},
            "lab.backends.existing.runner.run": lambda _, *arguments: self._run(
                *arguments[:-1], sizing=None
            ),
            "lab.backends.existing.remote.deployed": self._deployed,
            "lab.adapters.kubeconfig.resolve_context": lambda *_: STAGING,
            "lab.backends.simulator.ensure_compiled": lambda _: None,
            "lab.deployments.for_experiment.with_checked_images": lambda given, **_: (given, []),
            "lab.backends.provenance.git_state": dict,
            "lab.studies.sweep.in_simulator.simulate_for_sweep": self._simulate,
            "lab.studies.edge.in_simulator.simulate_for_sweep": self._simulate,
            "lab.clusters.kind.engine.find_running_engine": lambda: True,
            "lab.images.containers.image_ids": lambda: self.images,
        }
        for name, replacement in replacements.items():
            monkeypatch.setattr(name, replacement)

    def _run_on_kind(
        self, experiment: Experiment, *arguments, own_shipper, sizing_to_follow, arms
    ) -> None:
        if sizing_to_follow and sizing_to_follow.caps:
            self._run(
                experiment,
                *arguments,
                sizing=round(10 * sizing_to_follow.caps.app_cap_cores, 3),
                fixed=True,
            )
            return
        self.sized.append(experiment)
        self.followed.append(sizing_to_follow and sizing_to_follow.sizing.app_cap_cores)
        self._run(experiment, *arguments, sizing=len(self.sized))

    @contextlib.contextmanager
    def _deployed(self, target, *_):
        self.events.append("install")
        try:
            yield SimpleNamespace(context=target.context, installation=SimpleNamespace(digests={}))
        finally:
            self.events.append("uninstall")

    def _simulate(self, job, settings: tuple[str, ...]) -> SimulatedRun:
        self.simulated.append(job.experiment)
        return SimulatedRun(
            settings=settings,
            seed=job.experiment.seed,
            history_sha256="0" * 64,
            verdict=self.outcome("sim", job.experiment),
        )

    def _run(
        self,
        experiment: Experiment,
        folder: Path,
        command: str,
        _: object,
        *,
        sizing: float | None,
        fixed: bool = False,
    ) -> None:
        self.events.append("run")
        self.runs.append(
            SimpleNamespace(
                folder=folder.name, experiment=experiment, command=command, sizing=sizing
            )
        )
        folder.mkdir(parents=True)
        (folder / "experiment.json").write_text(experiment.model_dump_json())
        caps = {"app_cap_cores": (sizing or 0) / 10, "core_cap_cores": 0.5}
        settings = {"caps": caps, "sizing": {**caps, "fixed": fixed}} if sizing else {}
        steady = {
            "seq": 0,
            "cause": None,
            "kind": "phase",
            "phase": "steady",
            "state": "end",
            "at_s": 10.0,
            "settings": settings,
        }
        if len(self.runs) <= self.misses:
            raise SizingMissed("size the nodes", "the use keeps changing", "run it again")
        recovery = [
            steady | {"seq": 1, "phase": "recovery", "state": "begin"},
            steady | {"seq": 2, "phase": "recovery", "at_s": 100.0},
        ]
        (folder / "history.jsonl").write_text(
            "".join(f"{json.dumps(event)}\n" for event in (steady, *recovery))
        )
        if len(self.runs) == self.fails_at:
            raise self.error
        (folder / "verdict.json").write_text(self.outcome("kind", experiment).to_json())
