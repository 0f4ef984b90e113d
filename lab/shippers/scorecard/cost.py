"""Sums up what a shipper has cost in a test, and compares that with the user's limits.

The cost has four figures for one node: the peak memory, the peak disk use, the duplicates at an
update, and the burst. The burst is the highest CPU use after an outage, divided by the use at rest.
"""

from collections.abc import Callable, Mapping
from typing import Literal, NamedTuple

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.core.formatting import number, pluralize
from lab.shippers.results import Cost, CostLimits, PlannedShipper, ShipperOutcome, ShipperTest

REST_SCENARIO = "control"
"""This scenario has no fault, so it shows the CPU use at rest."""
FULL_LOG_SCENARIO = "update-full-log"
"""This one updates the shipper while a log file is nearly full, which it may then send again."""


class CostVerdict(VerdictPart):
    """Holds one figure of a shipper's cost on one node."""

    name: Literal["memory", "disk", "duplicates", "burst"]
    value: float | None = Field(
        None,
        description=(
            "bytes, lines, or for the burst a multiple of the CPU at rest; null if not measured"
        ),
    )
    text: str = Field(description="the figure and where it was measured, or why it was not")
    limit: float | None = None
    outcome: Literal["failed", "unknown", "passed"] = Field(
        description="unknown if there is a limit, but no figure"
    )


class _Peak(NamedTuple):
    value: float
    scenario: str


def judge_cost(test: ShipperTest, planned: PlannedShipper) -> list[CostVerdict]:
    """Return the four figures, or none for a test that has no measured cost and no limit."""
    measured = _measurements(test, planned)
    limits = test.plan.limits
    is_measured = any(outcome.cost != Cost() for outcome in measured.values())
    has_limits = limits != CostLimits()
    if not is_measured and not has_limits:
        return []

    at_rest = _of_scenario(test, measured, REST_SCENARIO)
    rest_cores = [outcome.cost.cpu_cores for outcome in at_rest if outcome.cost.cpu_cores]
    updates = _of_scenario(test, measured, FULL_LOG_SCENARIO)
    proven_updates = [outcome for outcome in updates if outcome.proof.happened]

    memory = _peak(measured, lambda cost: cost.memory_bytes)
    disk = _peak(measured, lambda cost: cost.disk_bytes)
    burst = _peak(measured, lambda cost: cost.burst_cores)
    return [
        _judge_bytes("memory", memory, limits.memory_bytes),
        _judge_bytes("disk", disk, limits.disk_bytes),
        _report_duplicates(proven_updates, test.plan.duplicates_max),
        _judge_burst(burst, rest_cores, limits.burst),
    ]


def _measurements(test: ShipperTest, shipper: PlannedShipper) -> dict[str, ShipperOutcome]:
    measured = {}
    for scenario, result in test.results.items():
        if scenario not in shipper.not_applicable and shipper.name in result.shippers:
            measured[scenario] = result.shippers[shipper.name]
    return measured


def _of_scenario(
    test: ShipperTest, measured: Mapping[str, ShipperOutcome], name: str
) -> list[ShipperOutcome]:
    """Return the measurements of a scenario. There are several if it ran on all nodes."""
    runs = [scenario.name for scenario in test.plan.scenarios if scenario.base_name == name]
    return [measured[run] for run in runs if run in measured]


def _peak(
    measured: Mapping[str, ShipperOutcome], figure: Callable[[Cost], float | None]
) -> _Peak | None:
    """Return the highest value of a figure in any scenario, or None if it was never measured."""
    peaks = []
    for scenario, outcome in measured.items():
        value = figure(outcome.cost)
        if value is not None:
            peaks.append(_Peak(value, scenario))
    return max(peaks, default=None)


def _judge_bytes(
    name: Literal["memory", "disk"], peak: _Peak | None, limit: int | None
) -> CostVerdict:
    limit_text = number(limit, "B")
    if peak is None:
        return _compare_with_limit(name, None, "not measured", limit, limit_text)

    text = number(peak.value, "B")
    if peak.value:
        text += f" in scenario {peak.scenario}"
    return _compare_with_limit(name, peak.value, text, limit, limit_text)


def _report_duplicates(updates: list[ShipperOutcome], limit: int | None) -> CostVerdict:
    """Return the duplicates at an update, always as passed: the scenarios enforce that limit."""
    if not updates:
        text = f"not measured without {FULL_LOG_SCENARIO}"
        return CostVerdict(name="duplicates", text=text, limit=limit, outcome="passed")

    value = max(count.duplicates for update in updates for count in update.all_counts)
    text = f"{pluralize(value, 'line')} for each full log"
    return CostVerdict(name="duplicates", value=value, text=text, limit=limit, outcome="passed")


def _judge_burst(peak: _Peak | None, rest_cores: list[float], limit: float | None) -> CostVerdict:
    """Judge the ratio of the peak CPU to that at rest: 0.05 and 0.01 cores are a burst of 5."""
    ratio = None
    if peak is None:
        text = "not measured without an outage"
    elif not rest_cores:
        text = f"{_describe_cores(peak)}; the use at rest is not measured without {REST_SCENARIO}"
    else:
        mean_rest_cores = sum(rest_cores) / len(rest_cores)
        ratio = round(peak.value / mean_rest_cores, 1)
        at_rest = f"{number(mean_rest_cores)} in {REST_SCENARIO}"
        text = f"{ratio:g} times the use at rest: {_describe_cores(peak)}, and {at_rest}"
    return _compare_with_limit("burst", ratio, text, limit, f"{number(limit)} times")


def _describe_cores(peak: _Peak) -> str:
    return f"{number(peak.value, 'cores')} in scenario {peak.scenario}"


def _compare_with_limit(
    name: Literal["memory", "disk", "burst"],
    value: float | None,
    text: str,
    limit: float | None,
    limit_text: str,
) -> CostVerdict:
    if limit is None:
        return CostVerdict(name=name, value=value, text=text, outcome="passed")

    outcome: Literal["failed", "unknown", "passed"] = "passed"
    if value is None:
        outcome = "unknown"
    elif value > limit:
        outcome = "failed"

    text += f"; the limit is {limit_text}"
    return CostVerdict(name=name, value=value, text=text, limit=limit, outcome=outcome)
