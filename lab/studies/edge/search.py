"""Searches how far a setting can go before nodes are lost or a limit breaks. The search is a bisection that tolerates noisy results.

Each value follows from the results so far, so an interrupted search continues from the stored runs, also with another range.
"""

import json
import math
import shutil
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import quote

from lab.backends.dispatch import refuse_unsupported
from lab.core.errors import LabError
from lab.core.formatting import pluralize
from lab.experiments.experiment import Experiment
from lab.experiments.load import parse_location
from lab.live.console import LabConsole
from lab.report.sweep.attempts import Attempt
from lab.runner.folder import EXPERIMENT_FILE
from lab.studies.attempts import read_attempts, run_name
from lab.studies.duration import estimate_images_min, estimate_run_s
from lab.studies.edge.estimate import LIMIT_PRECISION_FACTOR, LIMIT_RUNS_MAX, LIMIT_RUNS_PER_SIDE, PRECISION_FACTOR, RUNS_MAX, RUNS_MIN
from lab.studies.edge.result import NO_RECOVERY_LINK, NODES_LOST_LINK, SearchResult, Trial
from lab.studies.edge.spec import SearchSpec, field_value
from lab.studies.fix import outlasting
from lab.studies.study import Study, completed_verdict
from lab.studies.sweep.plan import RUN_ATTEMPTS_MAX, PlannedRun, Variant

if TYPE_CHECKING:
    from lab.studies.containers import ContainerRunner

HINTS_FOLDER = "simulated"
"""This subfolder has the simulated runs that tell a search on kind where to start."""

HintsByArm = Mapping[Variant, Mapping[int, float]]
PublishResults = Callable[[Sequence[SearchResult]], None]


@dataclass(slots=True)
class _Bisection:
    """Chooses the next value for one arm. It searches each of `links` in turn with `RUNS_MAX` runs for each, and then the limits."""

    spec: SearchSpec
    links: Sequence[int]
    search: SearchResult
    stored_runs: int = 0
    budget_used: Counter[bool] = field(default_factory=Counter)
    """This counts the runs that were chosen for the links (False) and for the limits (True)."""

    @property
    def next_number(self) -> int:
        """Return the number of the next run."""
        return max((run.number for run in self.search.runs), default=0) + 1

    def add(self, trial: Trial) -> None:
        """Add a run. An unknown run, and a stored run that was chosen for another range, use none of the budget."""
        for view in self.search.views:
            if view.is_harmful(trial) is not None and trial.value == self._bisect(view):
                self.budget_used[view.by_limits] += 1
        self.search = replace(self.search, runs=(*self.search.runs, trial))

    def next_value(self) -> float | None:
        """Return the value of the next run, or None if the search is over."""
        has_had_attempts = len(self.search.runs) - self.stored_runs >= RUN_ATTEMPTS_MAX  # The user may have removed an earlier cause.
        for view in self.search.views:
            if has_had_attempts and view.inconclusive:
                continue
            if value := self._bisect(view) or self._required_value(view):
                return value
        return None

    def _required_value(self, view: SearchResult) -> float | None:
        """Return the value of `--at-least` if no run decides it and it has not been tried."""
        required = self.spec.at_least
        if required is None or view.is_harmless_up_to(required) is not None:
            return None
        return None if required in dict(view.harm_outcomes()) else required

    def _bisect(self, view: SearchResult) -> float | None:
        budget_used = self.budget_used[view.by_limits]
        if view.by_limits:
            return self._value_for_limits(view) if budget_used < LIMIT_RUNS_MAX else None
        for position, link in enumerate(self.links, 1):
            never_judged = link != NODES_LOST_LINK and not self.search.outcomes(link)  # An experiment may have no recovery phase.
            if never_judged or budget_used >= position * RUNS_MAX:
                continue
            if not (estimated := self.search.estimate(link)).converged:
                return self.spec.rounded(estimated.next)
            if link == NODES_LOST_LINK and (value := self._value_below_first_loss()):
                return value
        return None

    def _value_for_limits(self, view: SearchResult) -> float | None:
        """Halve the gap around the edge until it is narrow, try both ends if one side has no run, and then repeat each side."""
        axis, kept, broken = self.spec.axis, view.last_harmless, view.first_harm
        low, high = axis.clamp(kept or axis.harmless), axis.clamp(broken or axis.harmful)
        middle = self.spec.rounded(math.sqrt(low * high))
        if max(low / high, high / low) > LIMIT_PRECISION_FACTOR and middle not in (low, high):
            return middle
        tried = [value for value, _ in view.harm_outcomes()]
        ends = () if kept and broken else (axis.harmless, axis.harmful)
        untried = [value for value in (low, high, *ends) if value not in tried]
        unconfirmed = [side for side in (kept, broken) if side and axis.contains(side) and tried.count(side) < LIMIT_RUNS_PER_SIDE]
        return next(iter(untried + unconfirmed), None)

    def _value_below_first_loss(self) -> float | None:
        """Return a value that narrows the gap below the first loss, if it is wide. An outlier can leave such a gap."""
        axis, survived, first_harm = self.spec.axis, self.search.last_harmless, self.search.first_harm
        if first_harm is None or axis.step_of_value(first_harm) <= 0:
            return None
        if survived is None:
            return axis.harmless
        middle = self.spec.rounded(math.sqrt(survived * first_harm))
        is_wide = max(survived / first_harm, first_harm / survived) > PRECISION_FACTOR
        return middle if is_wide and axis.contains(middle) and middle not in (survived, first_harm) else None


def _continue_search(
    spec: SearchSpec, hints: HintsByArm, stored: Mapping[str, Trial], execute: Callable[[PlannedRun, float], Trial], publish: PublishResults
) -> list[SearchResult]:
    """Continue the search of every arm from the stored runs. The arms take turns, because a machine changes over the hours.

    Args:
        spec: what to search.
        hints: where each arm starts.
        stored: the finished runs of all arms, by the name of their folder.
        execute: executes one run with the given value.
        publish: is called with the results so far after each run, and at the end, also after an error.
    """
    simulated = spec.plan.world == "sim"
    links = (NODES_LOST_LINK, NO_RECOVERY_LINK) if simulated else (NODES_LOST_LINK,)
    empty = SearchResult("", spec.field, spec.axis, (), {}, simulated, on_kind=spec.plan.world == "kind", by_limits=spec.by_limits)
    arms = {arm: _Bisection(spec, links, replace(empty, arm=arm.title, hints=hints.get(arm, {}))) for arm in spec.arms}
    for arm, bisection in arms.items():
        for name in sorted(stored, key=_run_number):
            if _is_run_of(spec, arm, name, stored[name].value):
                bisection.add(replace(stored[name], number=_run_number(name)))
        bisection.stored_runs = len(bisection.search.runs)
    try:
        while pending := {arm: value for arm, bisection in arms.items() if (value := bisection.next_value())}:
            for arm, value in pending.items():
                arms[arm].add(execute(spec.planned_run(arm, arms[arm].next_number, value), value))
                publish([bisection.search for bisection in arms.values()])
    finally:
        searches = [bisection.search for bisection in arms.values()]
        publish(searches)
    return searches


def _run_number(name: str) -> int:
    return int(name.partition("-")[0])


def _is_run_of(spec: SearchSpec, arm: Variant, name: str, value: float) -> bool:
    return spec.planned_run(arm, _run_number(name), value).folder == name


def search_in_simulator(spec: SearchSpec, study: Study, folder: Path, console: LabConsole, publish: PublishResults) -> list[SearchResult]:
    """Search in the simulator, and store the runs in `folder`.

    Raises:
        Refused: the simulator does not support the experiment, or an input has changed.
    """
    from lab.backends import simulator  # noqa: PLC0415  # it takes seconds to load
    from lab.studies.sweep.in_simulator import TIMEOUT_S, read_simulated_run, simulate_and_store  # noqa: PLC0415

    for experiment in spec.experiments_at(spec.axis.harmful):
        refuse_unsupported(experiment, "sim")
    simulator.ensure_compiled(console)
    folder.mkdir(parents=True, exist_ok=True)
    runs = {file.stem: run for file in folder.glob("[0-9]*-*.json") if (run := read_simulated_run(file))}
    stored = {name: Trial(value, run.verdict) for name, run in runs.items() for value in _values_in_settings(spec.field, run.settings)}
    with console.step(f"Simulating {spec.plan.experiment}", TIMEOUT_S) as step:

        def execute(run: PlannedRun, value: float) -> Trial:
            step.set_detail(run.variant.title)
            study.verify_and_record_inputs()
            trial = Trial(value, simulate_and_store(spec.plan, folder, run, spec.experiment(run.variant, run.round)), number=run.round)
            if study.plan.world == "sim":  # The hints of a search on kind are not its attempts.
                console.text(Attempt(run.title, trial.verdict).terminal_line())
            return trial

        return _continue_search(spec, {}, stored, execute, publish)


def _values_in_settings(field: str, settings: Iterable[str]) -> Iterator[float]:
    return (
        float(value) for name, _, value in (setting.partition("=") for setting in settings) if parse_location(name) == parse_location(field)
    )


def search_on_containers(
    spec: SearchSpec, study: Study, runner: "ContainerRunner", console: LabConsole, publish: PublishResults
) -> list[SearchResult]:
    """Search the threshold above which nodes are lost or a limit breaks.

    On kind the search starts at the simulator's estimate. The simulator does not know the nodes of an existing cluster, so there the search
    starts in the middle of the range, as a search for a broken limit always does.

    Raises:
        LabError: a run was refused, aborted or not healed; the same command continues.
    """
    console.line(describe_duration(spec))
    most_harmful = spec.experiments_at(spec.axis.harmful)
    images_min = estimate_images_min(most_harmful) if study.plan.world == "kind" else 0
    if images_min:
        console.line(f"Before that, pulling or building images takes up to {images_min} min.")

    stored = {}
    for folder in sorted(study.folder.glob("[0-9]*-*")):
        if verdict := completed_verdict(folder):
            stored[folder.name] = Trial(_stored_value(folder, spec.field), verdict, f"{quote(folder.name)}/report.html")
    if not stored:  # without a finished run the study may have been changed, which outdates its hints
        shutil.rmtree(study.folder / HINTS_FOLDER, ignore_errors=True)
        runner.prepare(most_harmful, spec.runs_max)  # fail before the minutes of simulation

    def execute(run: PlannedRun, value: float) -> Trial:
        runner.prepare(most_harmful, spec.runs_max)
        console.line(f"run {run.round}: {' '.join(run.variant.settings)}")
        experiment = outlasting(spec.experiment(run.variant, run.round), [])  # No other run has this value, so a fix runs in full.
        verdict = runner.run(run, experiment, _folders_with_caps(spec, study, experiment))
        return Trial(value, verdict, f"{quote(run.folder)}/report.html", run.round)

    def with_unfinished(searches: Sequence[SearchResult]) -> list[SearchResult]:
        pairs = zip(spec.arms, searches, strict=True)
        return [replace(search, unfinished=_unfinished_attempts(spec, study, arm)) for arm, search in pairs]

    hints = _simulate_hints(spec, study, console) if spec.plan.world == "kind" and not spec.by_limits else {}
    return with_unfinished(_continue_search(spec, hints, stored, execute, lambda searches: publish(with_unfinished(searches))))


def _unfinished_attempts(spec: SearchSpec, study: Study, arm: Variant) -> list[tuple[float, Attempt]]:
    """Return the arm's attempts that were aborted or interrupted, each with its value."""
    values = {}
    for file in sorted(study.folder.glob(f"*/{EXPERIMENT_FILE}")):
        name = run_name(file.parent)
        if name[0].isdigit() and file.stat().st_size:  # The file is empty if the run was killed as it began.
            values[name] = _stored_value(file.parent, spec.field)
    unfinished = []
    for name, value in values.items():
        if _is_run_of(spec, arm, name, value):
            attempts = read_attempts(study.folder / name, f"run {_run_number(name)}", _run_number(name))
            unfinished += [(value, attempt) for attempt in attempts if not attempt.completed]
    return unfinished


def _folders_with_caps(spec: SearchSpec, study: Study, experiment: Experiment) -> list[Path] | None:
    """Return the runs whose caps this experiment keeps, newest first, or None if it sizes its own nodes.

    If the search varies the load, none of its runs has the unchanged one. The list is then empty, so the nodes are sized in a separate run.
    Unless it varies their shape, only its first run sizes them, because a new sizing can also change the number of pods.
    """
    from lab.studies.shared_caps import follows_first_run, keeps_caps  # noqa: PLC0415  # A simulated search needs no clients for containers.

    harmless, harmful = (spec.experiments_at(value)[0] for value in (spec.axis.harmless, spec.axis.harmful))
    if keeps_caps(harmless, harmful):
        return []
    earlier = _runs_of_first_arm(spec, study)
    has_same_nodes = follows_first_run(harmless, harmful) and follows_first_run(harmful, experiment)
    return earlier if keeps_caps(harmful, experiment) or (earlier and has_same_nodes) else None


def _runs_of_first_arm(spec: SearchSpec, study: Study) -> list[Path]:
    """Return the folders of the first arm's conclusive runs, newest first."""
    from lab.studies.containers import has_conclusive_run  # noqa: PLC0415  # A simulated search needs no clients for containers.

    conclusive = filter(has_conclusive_run, study.folder.glob("[0-9]*-*"))
    folders = sorted(conclusive, key=lambda folder: _run_number(folder.name), reverse=True)
    return [folder for folder in folders if _is_run_of(spec, spec.arms[0], folder.name, _stored_value(folder, spec.field))]


def _stored_value(folder: Path, field: str) -> float:
    return field_value(json.loads((folder / EXPERIMENT_FILE).read_text(encoding="utf-8")), field)


def _simulate_hints(spec: SearchSpec, study: Study, console: LabConsole) -> HintsByArm:
    """Return the simulator's estimate of each threshold, for the arms that it supports."""
    hints = {}
    for index, arm in enumerate(spec.arms):
        one_arm = replace(spec, plan=replace(spec.plan, world="sim", arms=spec.plan.arms[index : index + 1]), at_least=None)
        try:
            (search,) = search_in_simulator(one_arm, study, study.folder / HINTS_FOLDER, console, lambda _: None)
        except LabError as error:
            console.line(f"{error.failure}, so this search starts in the middle of the range")
        else:
            hints[arm] = {link: search.estimate(link).middle for link in (NODES_LOST_LINK, NO_RECOVERY_LINK) if search.outcomes(link)}
    return hints


def describe_duration(spec: SearchSpec) -> str:
    """Say how many runs and minutes a search on containers takes."""
    experiments = spec.experiments_at(spec.rounded(spec.axis.middle))
    round_s = sum(map(estimate_run_s, experiments))
    variants = f" for each of {pluralize(len(experiments), 'variant')}" if len(experiments) > 1 else ""
    if spec.has_limits:
        longest_s = max(sum(map(estimate_run_s, spec.experiments_at(end))) for end in (spec.axis.harmless, spec.axis.harmful))
        total = f"At most {spec.runs_max} runs{variants}, together up to {longest_s * spec.runs_max / 60:.0f} min."
        return f"{total} A run with an unknown verdict is repeated, and stored runs are not."
    minutes = f"{round_s * RUNS_MIN / 60:.0f} to {round_s * RUNS_MAX / 60:.0f} min"
    return f"{RUNS_MIN} to {RUNS_MAX} runs{variants}, together {minutes}. Stored runs are not repeated."
