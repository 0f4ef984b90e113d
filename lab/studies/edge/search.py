"""Searches how far a setting can go before nodes are lost: each run is where the earlier ones leave the most doubt.

Which run comes next follows from the results of the earlier ones, so an interrupted search continues from the stored runs, also with
another range.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote

from lab.adapters.clock import SystemClock
from lab.backends.dispatch import refuse_unsupported
from lab.core.errors import Aborted, Refused
from lab.core.words import counted
from lab.experiments.experiment import Experiment
from lab.experiments.load import Written, load_experiment, location
from lab.live.console import LabConsole
from lab.runner.folder import EXPERIMENT_FILE
from lab.runner.timeline import end_s
from lab.studies.edge.estimate import RUNS_MAX, RUNS_MIN, Axis
from lab.studies.edge.page import LOST, STAYS_DOWN, Search, Trial
from lab.studies.sweep.plan import Planned, Sweep, Variant, cells

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget
    from lab.studies.sweep.on_containers import Start

PREPARING_S = 120.0
"""Chosen: what a run on containers takes besides its phases."""
HINTS = "simulated"
"""Folder of the simulated runs that show a search on containers where to begin."""

Hints = Mapping[Variant, Mapping[int, float]]
"""For each variant, the simulator's edge of each link."""
Searches = Mapping[Variant, Search]
Run = Callable[[Planned, Experiment], Trial]


@dataclass(frozen=True, slots=True)
class SearchSpec:
    """What to search.

    Args:
        plan: as for a sweep; its only varied field is `FIELD=FROM..TO`.
        source: the experiment as it was written.
        axis: the values.
        whole: only whole numbers are allowed.
    """

    plan: Sweep
    source: Written
    axis: Axis
    whole: bool

    @classmethod
    def of(cls, plan: Sweep, source: Written) -> "SearchSpec":
        """Read the range, and check both of its ends.

        Raises:
            Refused: it is not a range of positive numbers, or the experiment is not valid with them.
        """
        (varied,) = plan.varied
        field, _, span = varied.partition("=")
        begin, _, end = span.partition("..")
        try:
            axis = Axis(float(begin), float(end))
        except ValueError:
            axis = Axis(0, 0)
        if min(axis.harmless, axis.harmful) <= 0 or axis.harmless == axis.harmful:
            raise Refused(f"use --vary {varied}", "it is not FIELD=FROM..TO with two positive numbers", "--vary outage_s=30..300")
        cells([f"{field}={begin}"], plan.arms)  # refuses arms that set the same field
        question = cls(plan, source, axis, whole=False)
        ends = [question.experiment(question.run(arm, 1, value)) for arm in question.arms for value in (axis.harmless, axis.harmful)]
        return replace(question, whole=isinstance(_value(ends[0], field), int))

    @property
    def field(self) -> str:
        """The varied field."""
        return self.plan.varied[0].partition("=")[0]

    @property
    def arms(self) -> list[Variant]:
        """The variants."""
        return cells((), self.plan.arms)

    def base(self, arm: Variant) -> Experiment:
        """The experiment of a variant, before the field is varied."""
        return load_experiment(self.source, [*self.plan.changes, *arm.settings])

    def value(self, wanted: float) -> float:
        """The value with three significant figures, or as a whole number."""
        return round(wanted) if self.whole else float(f"{wanted:.3g}")

    def run(self, arm: Variant, number: int, value: float) -> Planned:
        """One run. A fault that lasts as long as the outage changes with it."""
        base = self.base(arm)
        lasting = [index for index, fault in enumerate(base.faults) if fault.heal_at_s == base.outage_s]
        moved = [f"faults.{index}.heal_at_s={value:g}" for index in lasting] if location(self.field) == ("outage_s",) else []
        settings = (*arm.settings, f"{self.field}={value:g}", *moved)
        return Planned(number, Variant((), f"{arm.title} {value:g}".strip(), settings))

    def experiment(self, run: Planned) -> Experiment:
        """The experiment of a run, each with a seed of its own."""
        chosen = load_experiment(self.source, [*self.plan.changes, *run.cell.settings])
        return chosen.model_copy(update={"seed": chosen.seed + run.round - 1})


def _value(experiment: Experiment, field: str) -> float:
    node: Any = experiment.model_dump()
    for key in location(field):
        node = node[key]
    if isinstance(node, int | float) and not isinstance(node, bool):
        return node
    raise Refused(f"vary {field} in steps", "it is not a number", "lab experiments fields lists every field")


def search(question: SearchSpec, links: Sequence[int], hints: Hints, run: Run, show: Callable[[Searches], None]) -> Searches:
    """Make runs until the edges of all links are known, or there were `RUNS_MAX` for each. The variants take turns, because a machine
    changes over the hours.

    Args:
        question: what to search.
        links: whose edges to search.
        hints: where to begin.
        run: makes a run, or reads a stored one.
        show: called after each run.
    """
    searches = {arm: Search(arm.title, question.field, question.axis, (), hints.get(arm, {})) for arm in question.arms}
    while waiting := {arm: value for arm, so_far in searches.items() if (value := _next(so_far, links)) is not None}:
        for arm, value in waiting.items():
            planned = question.run(arm, len(searches[arm].runs) + 1, question.value(value))
            tried = run(planned, question.experiment(planned))
            searches[arm] = replace(searches[arm], runs=(*searches[arm].runs, tried))
            show(searches)
    return searches


def _next(so_far: Search, links: Sequence[int]) -> float | None:
    """Value of the next run; None if no more are needed."""
    for number, link in enumerate(links, 1):
        if not (edge := so_far.edge(link)).settled and len(so_far.runs) < number * RUNS_MAX:
            return edge.next
    return None


def simulate(question: SearchSpec, out: Path, console: LabConsole, show: Callable[[Searches], None] = lambda _: None) -> Searches:
    """Search both edges in the simulator.

    Raises:
        Refused: it does not support the experiment.
    """
    from lab.backends import simulator  # noqa: PLC0415
    from lab.studies.sweep import in_simulator  # noqa: PLC0415

    for arm in question.arms:
        refuse_unsupported(question.base(arm), "sim")
    simulator.compile_first(console)
    out.mkdir(parents=True, exist_ok=True)
    with console.step(f"Simulating {question.plan.experiment}", in_simulator.ALLOWED_S) as step:

        def run(planned: Planned, experiment: Experiment) -> Trial:
            step.say(planned.cell.title)
            return Trial(_value(experiment, question.field), in_simulator.simulate(out, planned, experiment))

        return search(question, (LOST, STAYS_DOWN), {}, run, show)


def _hints(question: SearchSpec, out: Path, console: LabConsole) -> Hints:
    """Where the simulator has the edges, for the variants that it supports."""
    searches: dict[Variant, Search] = {}
    for arm in question.plan.arms or ("",):
        plan = replace(question.plan, arms=(arm,) if arm else ())
        try:
            searches |= simulate(replace(question, plan=plan), out / HINTS, console)
        except Refused as error:
            console.line(f"{error.failure}, so this search begins in the middle of the range")
    return {arm: {link: ended.edge(link).middle for link in (LOST, STAYS_DOWN) if ended.outcomes(link)} for arm, ended in searches.items()}


def on_containers(question: SearchSpec, out: Path, console: LabConsole, show: Callable[[Searches], None]) -> Searches:
    """Search the edge from which on nodes are lost, beginning where the simulator has it. The same runs show whether the platform recovers
    by itself.

    Raises:
        LabError: a run was refused, aborted or not healed; the same command continues.
    """
    from lab.backends.kind import world  # noqa: PLC0415
    from lab.platform import calibrate  # noqa: PLC0415  # a simulated search needs no clients for containers
    from lab.studies.sweep import on_containers as sweep_on_containers  # noqa: PLC0415

    console.line(_takes(question))
    stored = sorted(out.glob("[0-9]*/verdict.json"))
    for verdict in stored:  # all runs of a search need the same CPU caps
        sweep_on_containers.keep_caps_of(verdict.parent)
    if not stored:
        calibrate.forget_stale(SystemClock().utc())
        world.build_ahead(console, map(question.base, question.arms))
    return search(question, (LOST,), _hints(question, out, console), partial(_stored_or_run, question, out, console, None), show)


def on_existing(target: "RemoteTarget", question: SearchSpec, out: Path, console: LabConsole, show: Callable[[Searches], None]) -> Searches:
    """As `on_containers`, on a team's cluster. The simulator does not know its nodes, so the search begins in the middle of the range.

    Raises:
        LabError: as for `on_containers`; or the field is one of `shape`, which has no effect there.
    """
    from lab.backends.existing import runner as existing  # noqa: PLC0415
    from lab.backends.existing.remote import deployed  # noqa: PLC0415

    if location(question.field)[0] == "shape":
        raise Refused(f"vary {question.field} on your cluster", "the lab does not change its nodes", "--vary outage_s=30..600")
    harshest = [question.experiment(question.run(arm, 1, question.axis.harmful)) for arm in question.arms]
    console.line(_takes(question))
    with deployed(target, harshest, console, RUNS_MAX) as cluster:
        return search(question, (LOST,), {}, partial(_stored_or_run, question, out, console, partial(existing.run, cluster)), show)


def _stored_or_run(
    question: SearchSpec, out: Path, console: LabConsole, start: "Start | None", planned: Planned, experiment: Experiment
) -> Trial:
    from lab.studies.sweep import on_containers as sweep_on_containers  # noqa: PLC0415

    for folder in out.glob(f"{planned.round:02d}-*"):  # another range, or another fit of the simulator, may have chosen another value
        if verdict := sweep_on_containers.judged(folder):
            value = _value(Experiment.model_validate_json((folder / EXPERIMENT_FILE).read_text(encoding="utf-8")), question.field)
            if folder.name == question.run(Variant((), planned.cell.arm.rpartition(" ")[0]), planned.round, value).folder:
                return Trial(value, verdict, f"{quote(folder.name)}/report.html")
    folder = out / planned.folder
    console.line(f"run {planned.round}: {planned.cell.title}")
    sweep_on_containers.run(question.plan, planned, experiment, out, console, start)
    if (verdict := sweep_on_containers.judged(folder)) is None:
        raise Aborted("finish the search", f"{folder} has no complete verdict", "run the same command again to retry")
    return Trial(_value(experiment, question.field), verdict, f"{quote(planned.folder)}/report.html")


def _takes(question: SearchSpec) -> str:
    """How long a search on containers takes, from its first run to its last."""
    middle = question.value(question.axis.value(question.axis.steps / 2))
    experiments = [question.experiment(question.run(arm, 1, middle)) for arm in question.arms]
    lasts_s = [PREPARING_S + experiment.steady_s + end_s(experiment) for experiment in experiments]
    least, most = (sum(lasts_s) * runs / 60 for runs in (RUNS_MIN, RUNS_MAX))
    variants = f" for each of {counted(len(lasts_s), 'variant')}" if len(lasts_s) > 1 else ""
    return f"{RUNS_MIN} to {RUNS_MAX} runs{variants}, together {least:.0f} to {most:.0f} min. Stored runs are not repeated."
