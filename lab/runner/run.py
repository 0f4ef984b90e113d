"""Runs one experiment inside `lab.runner.life_cycle`, and leaves a complete history in the run's folder."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from lab.core.clock import Clock
from lab.core.errors import Aborted
from lab.core.files import write_atomically
from lab.core.paths import STATE
from lab.core.progress import Progress
from lab.core.requests import requests_for_history
from lab.experiments.experiment import Experiment
from lab.faults.operator_action import BlockingQueries, Targets
from lab.history.history import Observer
from lab.runner import cpu_limits
from lab.runner.actions import ActionRunner
from lab.runner.control import ControlServer
from lab.runner.folder import EXPERIMENT_FILE, make_folder, write_experiment
from lab.runner.life_cycle import LifeCycle, RunOutcome, Status
from lab.runner.link_judge import LinkJudge
from lab.runner.phases import Phases, World
from lab.runner.quota import QuotaRunner
from lab.runner.response import Response
from lab.runner.sidecar_limit import SidecarLimit
from lab.runner.steady import WINDOW_S, SteadyStateCheck
from lab.runner.watchdog_client import Watchdog


class RunView(Protocol):
    """Shows the run on a terminal. `lab.live.view.LiveView` implements this protocol."""

    def opened(self, folder: Path) -> None:
        """Start showing the run, whose folder now contains a history."""


@dataclass(frozen=True, slots=True)
class Request:
    """Describes what to run and where to store the results.

    Args:
        experiment: the validated experiment, with every default filled in.
        command: the command line, for the history.
        git: commit, and whether the checkout has changes.
        out: folder of the run; None for `runs/UTC-name`.
        state: folder of ledger and lock.
    """

    experiment: Experiment
    command: str = ""
    git: Mapping[str, Any] | None = None
    out: Path | None = None
    state: Path = STATE


@dataclass(frozen=True, slots=True)
class RunContext:
    """Holds the components that a run uses.

    Args:
        observers: get each event as it is written.
        sidecar_limit: is given if the sidecars' CPU limit must follow their use.
    """

    world: World
    clock: Clock
    progress: Progress
    watchdog: Watchdog
    observers: Sequence[Observer] = ()
    view: RunView | None = None
    sidecar_limit: SidecarLimit | None = None


def run_experiment(request: Request, context: RunContext) -> RunOutcome:
    """Heal leftover faults, run the experiment, heal again, and return how it ended.

    Raises:
        LabError: the run did not start; see `LifeCycle.claim_lab`.
    """
    life_cycle = LifeCycle(context.world.cluster, context.clock, context.progress, context.watchdog, request.state)
    with life_cycle.claim_lab("run", request.experiment.name, request.out):
        folder = life_cycle.folder
        request = replace(request, experiment=context.world.prepare_machine() or request.experiment)
        for action in request.experiment.actions:
            action.require_support(context.world.cluster)
        facts = context.world.facts()
        make_folder(folder)
        ControlServer(request.state).reset(is_held=request.experiment.hold)
        life_cycle.lock.record_run_folder(folder)
        phases = _build_phases(request, context, life_cycle)
        if context.view is not None:
            context.view.opened(folder)

        def run() -> None:
            _record_start(request, context.clock, life_cycle, facts)
            context.watchdog.start()
            phases.run()

        def finish(status: Status) -> list[str]:
            try:
                problems = phases.finish_recording(folder, completed=status == "completed")
                if (requests := requests_for_history(folder)) is not None:
                    phases.record_if_possible("requests", rows=requests)
            finally:
                try:  # Both stay during the count. The caps go first, because the end of the quota releases a flood.
                    cpu_limits.remove(context.world.cluster, life_cycle.ledger)
                finally:
                    if phases.quota:
                        phases.quota.remove()
            return problems

        return life_cycle.run_and_heal(run, phases.heal, finish)


def _build_phases(request: Request, context: RunContext, life_cycle: LifeCycle) -> Phases:
    experiment, world, clock, folder = request.experiment, context.world, context.clock, life_cycle.folder
    workload, window_s = experiment.workload, min(WINDOW_S, experiment.steady_s / 2)
    gate = SteadyStateCheck(workload.pods, window_s, consul=workload.consul_and_vault, queries=workload.watches)
    injector = life_cycle.open_history((gate.observe, *context.observers))
    recorder = life_cycle.recorder
    load = world.load_generator(folder)
    targets = Targets(world.cluster, load if isinstance(load, BlockingQueries) else None, experiment.workload.watches)
    actions = ActionRunner(folder.name, targets, life_cycle.ledger, recorder, context.watchdog)
    response = Response(experiment, clock, recorder, actions, LinkJudge(folder, clock), ControlServer(request.state))
    quota = QuotaRunner(experiment, world.cluster, life_cycle, context.watchdog) if experiment.kafka.quota else None
    record_correction = partial(_record_correction, life_cycle, world)
    return Phases(
        experiment,
        world,
        clock,
        context.progress,
        recorder,
        gate,
        injector,
        response,
        load,
        life_cycle.check_for_abort,
        record_correction,
        quota,
        context.sidecar_limit,
    )


def _record_correction(life_cycle: LifeCycle, world: World, experiment: Experiment) -> None:
    """Replace the experiment in the run's folder and, through a `correction` event, in the history's header."""
    facts = {name: value for name, value in world.facts().items() if name in ("fidelity", "real_time_differences")}
    life_cycle.recorder.record("correction", sync=True, experiment=experiment.model_dump(mode="json"), **facts)
    write_atomically(life_cycle.folder / EXPERIMENT_FILE, experiment.model_dump_json(indent=2) + "\n")


def _record_start(request: Request, clock: Clock, life_cycle: LifeCycle, facts: Mapping[str, Any]) -> None:
    try:
        write_experiment(life_cycle.folder, request.experiment)
    except OSError as error:
        raise Aborted(f"write {life_cycle.folder / EXPERIMENT_FILE}", error.strerror or str(error), "free disk space") from error
    life_cycle.recorder.record(
        "run",
        sync=True,
        **{
            **json.loads(json.dumps(dict(facts), default=str)),
            "experiment": request.experiment.model_dump(mode="json"),
            "seed": request.experiment.seed,
            "command": request.command,
            "git": dict(request.git or {}),
            "started_utc": clock.utc().isoformat(timespec="seconds"),
        },
    )
