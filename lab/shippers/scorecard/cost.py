"""Sums up what a shipper has cost in a test, and compares that with the user's limits."""

from collections.abc import Callable, Mapping
from typing import Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.core.formatting import number, pluralize
from lab.shippers.results import Cost, PlannedShipper, ShipperOutcome, ShipperTest

REST_SCENARIO, FULL_LOG_SCENARIO = "control", "update-full-log"


class CostVerdict(VerdictPart):
    """Holds one figure of a shipper's cost on one node."""

    name: Literal["memory", "disk", "duplicates", "burst"]
    value: float | None = Field(None, description="bytes, lines, or for the burst a multiple of the CPU at rest; null if not measured")
    text: str = Field(description="the figure and where it was measured, or why it was not")
    limit: float | None = None
    outcome: Literal["failed", "unknown", "passed"] = Field(description="unknown if there is a limit, but no figure")


def judge_cost(test: ShipperTest, planned: PlannedShipper) -> list[CostVerdict]:
    """Return the four figures, or none for a test that has measured no cost."""
    applicable = {name: result for name, result in test.results.items() if name not in planned.not_applicable}
    results = {name: result.shippers[planned.name] for name, result in applicable.items() if planned.name in result.shippers}
    limits = test.plan.limits
    if all(outcome.cost == Cost() for outcome in results.values()) and not any(limit for _, limit in limits):
        return []
    rest, full_log = (
        [results[one.name] for one in test.plan.scenarios if one.original == name and one.name in results]
        for name in (REST_SCENARIO, FULL_LOG_SCENARIO)
    )
    return [
        _bytes("memory", _peak(results, lambda cost: cost.memory_bytes), limits.memory_bytes),
        _bytes("disk", _peak(results, lambda cost: cost.disk_bytes), limits.disk_bytes),
        _duplicates([outcome for outcome in full_log if outcome.proof.happened], test.plan.duplicates_max),
        _burst(_peak(results, lambda cost: cost.burst_cores), [one.cost.cpu_cores for one in rest if one.cost.cpu_cores], limits.burst),
    ]


def _peak(results: Mapping[str, ShipperOutcome], figure: Callable[[Cost], float | None]) -> tuple[float, str] | None:
    return max(((value, name) for name, one in results.items() if (value := figure(one.cost)) is not None), default=None)


def _bytes(name: Literal["memory", "disk"], peak: tuple[float, str] | None, limit: int | None) -> CostVerdict:
    value = peak[0] if peak else None
    text = "not measured" if peak is None else number(value, "B") + (f" in scenario {peak[1]}" if value else "")
    return _verdict(name, value, text, limit, number(limit, "B"))


def _duplicates(outcomes: list[ShipperOutcome], limit: int | None) -> CostVerdict:
    """Return the duplicates at an update. Their limit applies to every scenario, so it also has a meaning without this one."""
    if not outcomes:
        return CostVerdict(name="duplicates", text=f"not measured without {FULL_LOG_SCENARIO}", limit=limit, outcome="passed")
    value = max(count.duplicates for one in outcomes for count in (one.count, *one.outputs.values()))
    return CostVerdict(name="duplicates", value=value, text=f"{pluralize(value, 'line')} for each full log", limit=limit, outcome="passed")


def _burst(peak: tuple[float, str] | None, rest_cores: list[float], limit: float | None) -> CostVerdict:
    value, text = None, "not measured without an outage"
    if peak and rest_cores:
        rest = sum(rest_cores) / len(rest_cores)
        value = round(peak[0] / rest, 1)
        text = f"{value:g} times the use at rest: {number(peak[0], 'cores')} in scenario {peak[1]}, and {number(rest)} in {REST_SCENARIO}"
    elif peak:
        text = f"{number(peak[0], 'cores')} in scenario {peak[1]}; the use at rest is not measured without {REST_SCENARIO}"
    return _verdict("burst", value, text, limit, f"{number(limit)} times")


def _verdict(name: Literal["memory", "disk", "burst"], value: float | None, text: str, limit: float | None, shown: str) -> CostVerdict:
    if limit is None:
        return CostVerdict(name=name, value=value, text=text, outcome="passed")
    outcome: Literal["failed", "unknown", "passed"] = "unknown" if value is None else "failed" if value > limit else "passed"
    return CostVerdict(name=name, value=value, text=f"{text}; the limit is {shown}", limit=limit, outcome=outcome)
