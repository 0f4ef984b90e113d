"""Decides whether a patched log shipper is better than its original, after both ran side by side.

A patch is offered only if it makes no scenario worse. Besides losing lines, a shipper can be
*stuck*, so that it sends nothing, or do *harm*, such as sending duplicates without end.
"""

from typing import NamedTuple

from lab.shippers.fixes.results import FixOutcome
from lab.shippers.scorecard.verdicts import ScenarioVerdict, ShipperVerdict, worst_outcome

LOSS_RATIO_MIN = 1.25
LOSS_LINES_MIN = 25
"""A loss counts as larger only if it exceeds both margins, because the time of a restart varies."""
REPEATS_MIN = 3
"""A patch is worse if it sends the lines around a rejected one this often again, and the original
at most once. Pauses that double allow no more repeats in a minute, even if retries never end."""
COMPARED_SCENARIO = "field-changes-type"
"""No setting saves the lines that the server rejects here, but a patch must not lose more."""
OUTCOMES_WITH_PATCH = ("fixed", "partly fixed")


class PatchVerdict(NamedTuple):
    """Holds the outcome of a fix, and a sentence with the reason if no patch is offered."""

    outcome: FixOutcome
    reason: str = ""


def judge_patch(patched: ShipperVerdict, original: ShipperVerdict) -> PatchVerdict:
    """Decide whether the patch is offered. If no fix was proven, `patched` is the original."""
    if original.outcome in ("passed", "accepted", "skipped"):
        return PatchVerdict("no loss", "The original passes these scenarios.")

    if worse := ", ".join(worse_scenarios(patched, original)):
        reason = f"The patched deployment is worse than the original in {worse}."
        return PatchVerdict("no fix", reason)

    exceeded_before = _exceeded_limits(original)
    limits = ", ".join(name for name in _exceeded_limits(patched) if name not in exceeded_before)
    if limits:
        reason = f"The patched deployment exceeds the limit on {limits}, and the original does not."
        return PatchVerdict("no fix", reason)

    both = zip(patched.scenarios, original.scenarios, strict=True)
    unknown = ", ".join(new.scenario for new, old in both if _is_undecided(new, old))
    if unknown:
        reason = f"The result is unknown in {unknown}; the report of the test says why."
        return PatchVerdict("unknown", reason)

    if patched.name == original.name:
        reason = "None of the settings that the lab knows, and may use, has prevented a loss."
        return PatchVerdict("no fix", reason)
    return PatchVerdict("partly fixed" if patched.outcome in ("failed", "unknown") else "fixed")


def _exceeded_limits(shipper: ShipperVerdict) -> list[str]:
    return [cost.name for cost in shipper.cost if cost.outcome == "failed"]


def _is_undecided(new: ScenarioVerdict, old: ScenarioVerdict) -> bool:
    """Return whether the patch's result is unknown, and not even known to beat the original's."""
    is_surely_better = new.happened and loses_more(old, than=new)
    return new.outcome == "unknown" and not is_surely_better


def worse_scenarios(patched: ShipperVerdict, original: ShipperVerdict) -> list[str]:
    """Return the scenarios in which the patch loses more, does new harm or newly fails."""
    both = zip(patched.scenarios, original.scenarios, strict=True)
    return [new.scenario for new, old in both if _is_worse(new, old)]


def _is_worse(new: ScenarioVerdict, old: ScenarioVerdict) -> bool:
    if new.outcome == "accepted":
        return new.scenario == COMPARED_SCENARIO and loses_more(new, than=old)
    if old.happened and old.repeats <= 1 and new.repeats >= REPEATS_MIN:
        return True
    if new.outcome != "failed":
        return False

    does_new_harm = bool(new.harm) and not old.harm
    return old.outcome == "passed" or does_new_harm or loses_more(new, than=old)


def loses_more(verdict: ScenarioVerdict, *, than: ScenarioVerdict) -> bool:
    """Return whether the loss is surely larger. 520 lines are more than 400, but 480 are not."""
    count = verdict.count
    other = than.count
    if count is None or other is None or not count.is_certain_loss:
        return False

    # A machine without spare CPU makes a result unknown. It slows both versions alike, so the
    # lines that a shipper has skipped for good can still be compared.
    if verdict.is_loss:
        lines = count.missing
    elif verdict.happened and count.lost:
        lines = count.lost
    else:
        return False

    if count.stuck and not other.stuck:
        return True
    if not other.missing:
        return lines > 0
    return lines > max(other.missing * LOSS_RATIO_MIN, other.missing + LOSS_LINES_MIN)


def with_busy_node(verdict: ShipperVerdict, busy: ShipperVerdict) -> ShipperVerdict:
    """Merge in the later test on a busy node. Its results replace earlier ones and lower costs."""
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
