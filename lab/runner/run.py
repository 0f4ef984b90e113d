"""Runs one experiment on a real cluster, and leaves a complete history in the run's folder.

A back end calls `run_experiment` with a `World`, the system under test. This module builds the
parts of the run, and hands them to `lab.runner.life_cycle`, which makes sure that all faults are
healed. The order of the run itself is in `lab.runner.phases`.
"""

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
from lab.core.protocols import LoadGenerator
from lab.experiments.experiment import Experiment
from lab.faults.operator_action import BlockingQueries, Targets
from lab.history.history import Observer
from lab.runner.actions import ActionRunner
from lab.runner.control import ControlServer
from lab.runner.folder import EXPERIMENT_FILE, make_folder, write_experiment
from lab.runner.life_cycle import LifeCycle, RunOutcome
from lab.runner.link_judge import LinkJudge
from lab.runner.phases import Phases
from lab.runner.quota import QuotaRunner
from lab.runner.recorded_load import RecordedLoad
from lab.runner.response import IncidentResponder
from lab.runner.sidecar_limit import SidecarLimit
from lab.runner.steady import WINDOW_S, SteadyStateCheck
from lab.runner.watchdog_client import Watchdog
from lab.runner.world import World
from lab.runner.wrap_up import wrap_up


class RunView(Protocol):
    """Shows the run on a terminal. `lab.live.view.GuardedOutput` implements this protocol."""

    def follow_run(self, folder: Path) -> None:
        """Start showing the run, whose folder now contains a history."""


@dataclass(frozen=True, slots=True)
class ExperimentRequest:
    """Describes what to run, and where to store the results."""

    experiment: Experiment  # validated, with every default filled in
    command: str = ""  # the command line, for the history
    git: Mapping[str, Any] | None = None  # the commit, and whether the checkout has changes
    out: Path | None = None  # the run's folder, or None for `runs/UTC-name`
    state: Path = STATE  # the folder of the lab's lock file and its list of open faults


@dataclass(frozen=True, slots=True)
class RunContext:
    """Holds what a back end supplies for a run."""

    world: World
    clock: Clock
    progress: Progress
    watchdog: Watchdog  # controls the process that heals the faults if this one dies
    observers: Sequence[Observer] = ()  # get each event as it is written
    view: RunView | None = None
    sidecar_limit: SidecarLimit | None = None  # if the sidecars' CPU limit follows their use


def run_experiment(request: ExperimentRequest, context: RunContext) -> RunOutcome:
    """Heal leftover faults, run the experiment, heal again, and return how the run ended.

    Raises:
        LabError: the run did not start; see `LifeCycle.claim_lab`. The error of a run that has
            started is returned in its outcome.
    """
    world = context.world
    life_cycle = LifeCycle(
        world.cluster, context.clock, context.progress, context.watchdog, request.state
    )

    with life_cycle.claim_lab("run", request.experiment.name, request.out):
        # The machine may need other settings than were asked for, such as fewer log shippers.
        if adapted_experiment := world.prepare_machine():
            request = replace(request, experiment=adapted_experiment)
        for fault in request.experiment.faults:
            fault.require_support(world.cluster)
        facts = world.facts()

        # The folder is created only now, so that a refused run leaves none.
        make_folder(life_cycle.folder)
        control = ControlServer(request.state)  # With `--hold`, this receives the user's commands.
        control.reset(is_held=request.experiment.hold)
        life_cycle.lock.record_run_folder(life_cycle.folder)

        phases = _open_history_and_build_phases(request.experiment, context, life_cycle, control)
        if context.view is not None:
            context.view.follow_run(life_cycle.folder)

        def run() -> None:
            _record_start(request, context.clock, life_cycle, facts)
            context.watchdog.start()
            phases.run()

        return life_cycle.run_and_heal(run, phases.heal, partial(wrap_up, phases, life_cycle))


def _open_history_and_build_phases(
    experiment: Experiment, context: RunContext, life_cycle: LifeCycle, control: ControlServer
) -> Phases:
    world = context.world
    steady_check = SteadyStateCheck(
        expected_pods=experiment.workload.pods,
        window_s=min(WINDOW_S, experiment.steady_s / 2),  # This fits into a short phase too.
        has_consul=experiment.workload.consul_and_vault,
        expected_queries=experiment.workload.watches,  # Each watch is one blocking query.
    )

    # The history and the load generator must start their clocks at the same time.
    injector = life_cycle.open_history((steady_check.observe, *context.observers))
    recorder = life_cycle.recorder
    load = world.load_generator(life_cycle.folder)
    responder = _build_responder(experiment, context, life_cycle, control, load)

    quota = None
    if experiment.kafka.quota:
        quota = QuotaRunner(experiment, world.cluster, life_cycle, context.watchdog)

    return Phases(
        experiment=experiment,
        world=world,
        clock=context.clock,
        progress=context.progress,
        recorder=recorder,
        steady_check=steady_check,
        injector=injector,
        responder=responder,
        load=RecordedLoad(load, recorder),
        check_for_abort=life_cycle.check_for_abort,
        record_correction=partial(_record_correction, life_cycle, world),
        quota=quota,
        sidecar_limit=context.sidecar_limit,
    )


def _build_responder(
    experiment: Experiment,
    context: RunContext,
    life_cycle: LifeCycle,
    control: ControlServer,
    load: LoadGenerator,
) -> IncidentResponder:
    """Build the part that plays the operator, who takes actions such as shedding load."""
    folder = life_cycle.folder
    recorder = life_cycle.recorder

    # An action can shed the queries to Consul only if the load generator allows that.
    query_source = load if isinstance(load, BlockingQueries) else None
    targets = Targets(context.world.cluster, query_source, experiment.workload.watches)
    actions = ActionRunner(folder.name, targets, life_cycle.ledger, recorder, context.watchdog)

    link_judge = LinkJudge(folder, context.clock)
    return IncidentResponder(experiment, context.clock, recorder, actions, link_judge, control)


def _record_start(
    request: ExperimentRequest, clock: Clock, life_cycle: LifeCycle, facts: Mapping[str, Any]
) -> None:
    """Write the experiment's file, and the `run` event, which is the header of the history."""
    try:
        write_experiment(life_cycle.folder, request.experiment)
    except OSError as error:
        what = f"write {life_cycle.folder / EXPERIMENT_FILE}"
        raise Aborted(what, error.strerror or str(error), "free disk space") from error

    # The round trip turns values that JSON lacks into text.
    facts_as_json = json.loads(json.dumps(dict(facts), default=str))
    header = {
        **facts_as_json,
        "experiment": request.experiment.model_dump(mode="json"),
        "seed": request.experiment.seed,
        "command": request.command,
        "fixes": list(request.experiment.load_record.fixes),
        "git": dict(request.git or {}),
        "started_utc": clock.utc().isoformat(timespec="seconds"),
    }
    life_cycle.recorder.record("run", sync=True, **header)


def _record_correction(life_cycle: LifeCycle, world: World, experiment: Experiment) -> None:
    """Store the experiment again, after the run has adapted it to the speed of this machine."""
    # These facts of the history's header depend on the experiment.
    outdated = ("fidelity", "real_time_differences")
    facts = {name: value for name, value in world.facts().items() if name in outdated}
    fields = experiment.model_dump(mode="json")
    life_cycle.recorder.record("correction", sync=True, experiment=fields, **facts)

    text = experiment.model_dump_json(indent=2) + "\n"
    write_atomically(life_cycle.folder / EXPERIMENT_FILE, text)
