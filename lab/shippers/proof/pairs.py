"""Compares versions of a shipper that ran side by side, and decides which fixes go into its patch.

A *fix* is a set of config edits, and a *version* is the user's deployment with some of the fixes.
The first test runs the original, a version with all fixes, and one without each fix. Two versions
that differ in one fix alone are a *pair*. A fix is proven if a pair lost less with it, and if it
made no scenario worse than in the original. A second test can add each unproven fix to the proven
ones. The patch is then the largest version that has run and has only proven fixes.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.results import FixOutcome, Pair
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict, worst_outcome

LOSS_RATIO_MIN = 1.25
LOSS_LINES_MIN = 25
"""A loss counts as larger only if it exceeds both margins, because the time of a restart varies."""
REPEATS_MIN = 3
"""A patch does harm if the lines around a rejected one arrive again this often.

The original must have repeated them at most once. Pauses that double allow no more repeats in a
minute, even if the retries never end.
"""
COMPARED_SCENARIO = "field-changes-type"
"""No setting saves the lines that the server rejects here, but a patch must not lose more."""
ORIGINAL = "original"
PATCHED = "patched"
OUTCOMES_WITH_PATCH = ("fixed", "partly fixed")

Versions = Mapping[str, frozenset[str]]
"""The versions of a test, with the names of their fixes: `{"original": {}, "patched": {"a"}}`."""


class PatchVerdict(NamedTuple):
    """Holds the outcome of a fix, and a sentence with the reason if no patch is offered."""

    outcome: FixOutcome
    reason: str = ""


@dataclass(slots=True)
class FixEvidence:
    """Collects what the tests have shown about each fix, by its name.

    Args:
        pairs: the scenarios that lost more without the fix, or in which it ended a harm.
        harm: the scenarios that are worse than the original in every version with the fix, and
            not in a version that lacks this fix alone.
    """

    pairs: dict[str, list[Pair]] = field(default_factory=dict)
    harm: dict[str, list[str]] = field(default_factory=dict)

    def add(self, test: str, card: Scorecard, versions: Versions, fixes: Sequence[Fix]) -> None:
        """Add what a test shows, by comparing its versions that differ in one fix alone."""
        verdicts = {shipper.name: shipper for shipper in card.shippers}
        worse = {name: worse_scenarios(verdicts[name], verdicts[ORIGINAL]) for name in verdicts}

        for fix in fixes:
            pairs = self.pairs.setdefault(fix.name, [])
            harm = self.harm.setdefault(fix.name, [])
            versions_with_fix = [name for name in versions if fix.name in versions[name]]

            for with_fix, without_fix in _versions_differing_in(fix.name, versions):
                known = {pair.scenario for pair in pairs}
                helped = _pairs_with_effect(test, fix, verdicts[with_fix], verdicts[without_fix])
                pairs += [pair for pair in helped if pair.scenario not in known]

                for scenario in worse[with_fix]:
                    is_always_worse = all(scenario in worse[name] for name in versions_with_fix)
                    if is_always_worse and scenario not in worse[without_fix]:
                        harm.append(scenario)

    def proven(self) -> frozenset[str]:
        """Return the fixes that have prevented a loss, and have made nothing worse."""
        helpful = [name for name, pairs in self.pairs.items() if pairs]
        return frozenset(name for name in helpful if not self.harm.get(name))


def first_versions(fixes: Sequence[Fix]) -> Versions:
    """Return the original, the version with all fixes, and one without each of them."""
    names = frozenset(fix.name for fix in fixes)
    without_one = {f"without-{fix.name}": names - {fix.name} for fix in fixes}
    return _distinct({ORIGINAL: frozenset(), PATCHED: names, **without_one})


def second_versions(fixes: Sequence[Fix], evidence: FixEvidence) -> Versions:
    """Return the original, the proven fixes together, and those plus each harmless unproven fix.

    Two fixes that prevent the same loss each look needless while the other is there.
    """
    proven = evidence.proven()
    versions = {ORIGINAL: frozenset[str](), PATCHED: proven}
    for fix in fixes:
        if fix.name not in proven and not evidence.harm.get(fix.name):
            versions[f"with-{fix.name}"] = proven | {fix.name}
    return _distinct(versions)


def best_version(card: Scorecard, versions: Versions, evidence: FixEvidence) -> str:
    """Return the version with the most fixes, all proven. Among equals, it loses the least."""

    def rank(shipper: ShipperVerdict) -> tuple[int, int, int]:
        failures = sum(verdict.outcome == "failed" for verdict in shipper.scenarios)
        missing = sum(verdict.count.missing for verdict in shipper.scenarios if verdict.count)
        return -len(versions[shipper.name]), failures, missing

    proven = evidence.proven()
    eligible = [shipper for shipper in card.shippers if versions[shipper.name] <= proven]
    return min(eligible, key=rank).name


def worse_scenarios(patched: ShipperVerdict, original: ShipperVerdict) -> list[str]:
    """Return the scenarios in which the patch loses more, does new harm or newly fails."""
    both = zip(patched.scenarios, original.scenarios, strict=True)
    return [new.scenario for new, old in both if _is_worse(new, old)]


def with_busy_node(verdict: ShipperVerdict, busy: ShipperVerdict) -> ShipperVerdict:
    """Merge the test on a busy node into a verdict. Its scenarios win, as do higher costs."""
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


def judge_patch(patched: ShipperVerdict, original: ShipperVerdict) -> PatchVerdict:
    """Decide whether the patch is offered. If no fix was proven, `patched` is the original."""
    if original.outcome in ("passed", "accepted", "skipped"):
        return PatchVerdict("no loss", "The original passes these scenarios.")

    worse = ", ".join(worse_scenarios(patched, original))
    if worse:
        reason = f"The patched deployment is worse than the original in {worse}."
        return PatchVerdict("no fix", reason)

    costs = zip(patched.cost, original.cost, strict=False)
    over = [new.name for new, old in costs if new.outcome == "failed" and old.outcome != "failed"]
    if over:
        limits = ", ".join(over)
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


def _distinct(versions: Versions) -> Versions:
    """Keep only the first of the versions that have the same fixes."""
    first_names: dict[frozenset[str], str] = {}
    for name, fixes in versions.items():
        first_names.setdefault(fixes, name)
    return {name: fixes for fixes, name in first_names.items()}


def _versions_differing_in(fix: str, versions: Versions) -> Iterator[tuple[str, str]]:
    names = {fixes: name for name, fixes in versions.items()}
    for name, fixes in versions.items():
        if fix in fixes and fixes - {fix} in names:
            yield name, names[fixes - {fix}]


def _pairs_with_effect(
    test: str, fix: Fix, with_fix: ShipperVerdict, without_fix: ShipperVerdict
) -> Iterator[Pair]:
    for better, worse in zip(with_fix.scenarios, without_fix.scenarios, strict=True):
        is_target_of_fix = (worse.copy_of or worse.scenario) in fix.scenarios
        has_helped = _loses_more(worse, better) or _only_first_does_harm(worse, better)
        is_valid = is_target_of_fix and better.happened and worse.happened
        if is_valid and has_helped and better.count and worse.count:
            yield Pair(
                scenario=worse.scenario,
                missing_with=better.count.missing,
                missing_without=worse.count.missing,
                stuck_without=worse.count.stuck,
                harm_without="" if better.harm else worse.harm,
                saturated=worse.outcome == "unknown",
                test=test,
            )


def _is_worse(new: ScenarioVerdict, old: ScenarioVerdict) -> bool:
    if new.outcome == "accepted":
        return new.scenario == COMPARED_SCENARIO and _loses_more(new, old)
    if old.happened and old.repeats <= 1 and new.repeats >= REPEATS_MIN:
        return True
    if new.outcome != "failed":
        return False
    return old.outcome == "passed" or _loses_more(new, old) or _only_first_does_harm(new, old)


def _is_undecided(new: ScenarioVerdict, old: ScenarioVerdict) -> bool:
    return new.outcome == "unknown" and not (new.happened and _loses_more(old, new))


def _only_first_does_harm(verdict: ScenarioVerdict, rival: ScenarioVerdict) -> bool:
    return bool(verdict.harm) and not rival.harm


def _loses_more(verdict: ScenarioVerdict, rival: ScenarioVerdict) -> bool:
    """Return whether `verdict` surely lost more. An unknown count of `rival` is an upper bound."""
    count = verdict.count
    if count is None or rival.count is None or not count.is_certain_loss:
        return False

    # A machine without spare CPU makes a single result unknown. It slows both versions alike, so
    # their counts can still be compared.
    if not verdict.is_loss and not (count.lost and verdict.happened):
        return False
    if count.stuck and not rival.count.stuck:
        return True

    lines = count.missing if verdict.is_loss else count.lost
    rival_lines = rival.count.missing
    if not rival_lines:
        return lines > 0
    return lines > max(rival_lines * LOSS_RATIO_MIN, rival_lines + LOSS_LINES_MIN)
