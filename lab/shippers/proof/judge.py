"""Decides whether a patched log shipper is better than its original, after both ran side by side.

A patch is offered only if it makes no scenario worse. Besides losing lines, a shipper can be
*stuck*, so that it sends nothing, or do *harm*, such as sending duplicates without end. A scenario
has *happened* if the lab has proof that its fault reached the shipper.
"""

from typing import NamedTuple

from lab.shippers.fixes.results import FixOutcome
from lab.shippers.scorecard.verdicts import ScenarioVerdict, ShipperVerdict, worst_outcome

LOSS_RATIO_MIN = 1.25
LOSS_LINES_MIN = 25
"""A loss counts as larger only if it exceeds both margins, because the time of a restart varies."""
ORIGINAL_REPEATS_MAX = 1
PATCHED_REPEATS_MIN = 3
"""A patch is worse if it resends lines this often after a rejection, and the original hardly does.

The limit is low because even endless retries are few in a minute, if each pause doubles the last.
"""
REJECTED_FIELD_SCENARIO = "field-changes-type"
"""No setting saves the lines that the server rejects here, but a patch must not lose more."""
OUTCOMES_WITH_PATCH = ("fixed", "partly fixed")


class PatchVerdict(NamedTuple):
    """Holds the outcome of a fix, and a sentence with the reason if no patch is offered."""

    outcome: FixOutcome
    reason: str = ""


def judge_patch(patched: ShipperVerdict, original: ShipperVerdict) -> PatchVerdict:
    """Decide whether the patch is offered. Pass the original twice if no fix was proven."""
    has_patch = patched.name != original.name
    if original.outcome in ("passed", "accepted", "skipped"):
        return PatchVerdict("no loss", "The original passes these scenarios.")

    if worse := worse_scenarios(patched, original):
        reason = f"The patched deployment is worse than the original in {', '.join(worse)}."
        return PatchVerdict("no fix", reason)

    if exceeded := _newly_exceeded_limits(patched, original):
        limits = ", ".join(exceeded)
        reason = f"The patched deployment exceeds the limit on {limits}, and the original does not."
        return PatchVerdict("no fix", reason)

    if undecided := _undecided_scenarios(patched, original):
        names = ", ".join(undecided)
        reason = f"The result is unknown in {names}; the report of the test says why."
        return PatchVerdict("unknown", reason)

    if not has_patch:
        reason = "None of the settings that the lab knows, and may use, has prevented a loss."
        return PatchVerdict("no fix", reason)
    return PatchVerdict("partly fixed" if patched.outcome in ("failed", "unknown") else "fixed")


def _newly_exceeded_limits(patched: ShipperVerdict, original: ShipperVerdict) -> list[str]:
    before = {cost.name for cost in original.cost if cost.outcome == "failed"}
    after = [cost.name for cost in patched.cost if cost.outcome == "failed"]
    return [name for name in after if name not in before]


def _undecided_scenarios(patched: ShipperVerdict, original: ShipperVerdict) -> list[str]:
    """Return the scenarios with an unknown result. A sure gain on the original decides one."""
    undecided = []
    for new, old in zip(patched.scenarios, original.scenarios, strict=True):
        is_surely_better = new.happened and loses_more(old, than=new)
        if new.outcome == "unknown" and not is_surely_better:
            undecided.append(new.scenario)
    return undecided


def worse_scenarios(patched: ShipperVerdict, original: ShipperVerdict) -> list[str]:
    """Return the scenarios in which the patch loses more, does new harm or newly fails."""
    both = zip(patched.scenarios, original.scenarios, strict=True)
    return [new.scenario for new, old in both if _is_worse(new, old)]


def _is_worse(new: ScenarioVerdict, old: ScenarioVerdict) -> bool:
    # An accepted failure counts against a patch only in the scenario that is run for comparison.
    if new.outcome == "accepted":
        return new.scenario == REJECTED_FIELD_SCENARIO and loses_more(new, than=old)

    # New repeats count even if they are too few to fail the scenario.
    rarely_repeated = old.happened and old.repeats <= ORIGINAL_REPEATS_MAX
    if rarely_repeated and new.repeats >= PATCHED_REPEATS_MIN:
        return True

    does_new_harm = bool(new.harm) and not old.harm
    fails_worse = old.outcome == "passed" or does_new_harm or loses_more(new, than=old)
    return new.outcome == "failed" and fails_worse


def loses_more(verdict: ScenarioVerdict, *, than: ScenarioVerdict) -> bool:
    """Return whether the loss is surely larger. 520 lines are more than 400, but 480 are not.

    Only the sure loss of `verdict` counts, against every line that `than` may have lost.
    """
    sure_lines = _sure_loss(verdict)
    if sure_lines is None or verdict.count is None or than.count is None:
        return False
    if verdict.count.stuck and not than.count.stuck:
        return True

    other_lines = than.count.missing
    if not other_lines:
        return sure_lines > 0
    return sure_lines > max(other_lines * LOSS_RATIO_MIN, other_lines + LOSS_LINES_MIN)


def _sure_loss(verdict: ScenarioVerdict) -> int | None:
    """Return the lines that are surely gone, or None if the verdict proves no loss."""
    count = verdict.count
    if count is None or not count.is_certain_loss:
        return None
    if verdict.is_loss:
        return count.missing

    # A machine without spare CPU makes a result unknown. It slows both versions alike, so the
    # lines that a shipper has skipped for good (`lost`) can still be compared.
    return count.lost if verdict.happened and count.lost else None


def with_busy_node(verdict: ShipperVerdict, busy: ShipperVerdict) -> ShipperVerdict:
    """Merge in the last test, which runs the shipper on a node with many writing pods.

    A scenario that ran in both tests gets the later result, and each cost the higher value.
    """
    latest = {scenario.scenario: scenario for scenario in (*verdict.scenarios, *busy.scenarios)}
    scenarios = list(latest.values())

    busy_costs = {cost.name: cost for cost in busy.cost if cost.value is not None}
    costs = []
    for cost in verdict.cost:
        busy_cost = busy_costs.get(cost.name, cost)
        is_higher = (busy_cost.value or 0) > (cost.value or 0)
        costs.append(busy_cost if is_higher else cost)

    outcomes = [scenario.outcome for scenario in scenarios]
    outcomes += [cost.outcome for cost in costs if cost.outcome != "passed"]
    changes = {"scenarios": scenarios, "cost": costs, "outcome": worst_outcome(outcomes)}
    return verdict.model_copy(update=changes)
