"""Drives an edge search, whose runs `in_simulator.py` or `on_containers.py` executes.

An *arm* is a variant of the experiment, and each arm is searched on its own. Its `Bisection` names
a value, a run tries it, and the results so far are published. Every run is stored under a name such
as `03-rsyslog-120` (number, arm, value), so the same command continues an interrupted search.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from lab.studies.edge.bisection import Bisection
from lab.studies.edge.result import SearchResult, SearchRun
from lab.studies.edge.spec import PlannedSearchRun, SearchSpec, is_run_of, run_number
from lab.studies.sweep.plan import Variant

HintsByArm = Mapping[Variant, Mapping[int, float]]
"""For each arm, the value at which the simulator expects a step of the failure, by its number."""

PublishResults = Callable[[Sequence[SearchResult]], None]


def continue_search(
    spec: SearchSpec,
    hints: HintsByArm,
    stored: Mapping[str, SearchRun],
    execute: Callable[[PlannedSearchRun], SearchRun],
    publish: PublishResults | None,
) -> list[SearchResult]:
    """Search until every arm is finished, and return the result of each arm.

    Args:
        spec: what to search.
        hints: where to start. An arm without hints starts in the middle of the range.
        stored: the completed runs of earlier commands, by name.
        execute: makes one run with a value of the varied field.
        publish: gets the results so far after each run, and at the end, even after an error.
    """
    bisections = {arm: resume(spec, arm, hints.get(arm, {}), stored) for arm in spec.arms}

    def results_so_far() -> list[SearchResult]:
        return [bisection.result for bisection in bisections.values()]

    def publish_results() -> None:
        if publish:
            publish(results_so_far())

    try:
        while pending := _next_values(bisections):
            # The arms take turns, because a machine changes over the hours.
            for arm, value in pending.items():
                run = spec.planned_run(arm, bisections[arm].next_number, value)
                bisections[arm].add(execute(run))
                publish_results()
    finally:
        publish_results()
    return results_so_far()


def resume(
    spec: SearchSpec, arm: Variant, hints: Mapping[int, float], stored: Mapping[str, SearchRun]
) -> Bisection:
    """Return the search of one arm, as far as the stored runs take it."""
    names = [name for name, run in stored.items() if is_run_of(arm, name, run.value)]
    names.sort(key=run_number)
    stored_runs = [replace(stored[name], number=run_number(name)) for name in names]

    empty_result = SearchResult(
        arm.title,
        spec.field,
        spec.axis,
        runs=(),
        hints=hints,
        simulated=spec.plan.is_simulated,
        on_kind=spec.plan.is_on_kind,
        limits_only=spec.limits_only,
    )
    return Bisection(spec, empty_result, stored_runs)


def _next_values(bisections: Mapping[Variant, Bisection]) -> dict[Variant, float]:
    values = {arm: bisection.next_value() for arm, bisection in bisections.items()}
    return {arm: value for arm, value in values.items() if value is not None}
