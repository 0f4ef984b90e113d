"""Compares versions of a shipper that ran side by side, and decides which fixes belong into its patch."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.results import FixOutcome, Pair
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict, worst_outcome

LOSS_RATIO_MIN, LOSS_LINES_MIN = 1.25, 25
"""If both versions lose lines, one has lost more only above this ratio and by this many lines. The time that a restart takes varies."""
REPEATS_MIN = 3
"""A patch does harm if the lines around a rejected one arrive again this often, and at most once from the original.

Pauses that double allow no more in a minute, even if the retries never end.
"""
COMPARED_SCENARIO = "field-changes-type"
"""No setting saves the lines that the server rejects here. The proof accepts their loss, but not that a patch loses more."""
ORIGINAL, PATCHED = "original", "patched"

Versions = Mapping[str, frozenset[str]]
"""This has the names of the fixes in each version of one test, by the version's name."""


@dataclass(slots=True)
class Evidence:
    """Collects what the tests have shown about each fix, by its name.

    Args:
        pairs: the scenarios that lost more without it, or in which it ended a harm.
        harm: the scenarios that are worse than the original in every version with it, and not in one that lacks it alone.
    """

    pairs: dict[str, list[Pair]] = field(default_factory=dict)
    harm: dict[str, list[str]] = field(default_factory=dict)

    def add(self, test: str, card: Scorecard, versions: Versions, fixes: Sequence[Fix]) -> None:
        """Compare all versions of a test that differ in one fix alone."""
        verdicts = {shipper.name: shipper for shipper in card.shippers}
        worse = {name: worse_scenarios(verdict, verdicts[ORIGINAL]) for name, verdict in verdicts.items()}
        for fix in fixes:
            pairs, harm = self.pairs.setdefault(fix.name, []), self.harm.setdefault(fix.name, [])
            holders = [name for name in versions if fix.name in versions[name]]
            for larger, smaller in _differing_in(fix.name, versions):
                known = {pair.scenario for pair in pairs}
                pairs += [pair for pair in _pairs(test, fix, verdicts[larger], verdicts[smaller]) if pair.scenario not in known]
                harm += [one for one in worse[larger] if one not in worse[smaller] and all(one in worse[name] for name in holders)]

    def proven(self) -> frozenset[str]:
        """Return the fixes that have prevented a loss, and have made nothing worse."""
        return frozenset(name for name, pairs in self.pairs.items() if pairs and not self.harm.get(name))


def first_versions(fixes: Sequence[Fix]) -> Versions:
    """Return the original, the version with all fixes, and one without each of them."""
    names = frozenset(fix.name for fix in fixes)
    return _distinct({ORIGINAL: frozenset(), PATCHED: names} | {f"without-{fix.name}": names - {fix.name} for fix in fixes})


def second_versions(fixes: Sequence[Fix], evidence: Evidence) -> Versions:
    """Return the original, the version with the proven fixes, and that with each other harmless one.

    Two fixes that prevent the same loss each look needless while the other is there.
    """
    proven = evidence.proven()
    others = [fix.name for fix in fixes if fix.name not in proven and not evidence.harm.get(fix.name)]
    return _distinct({ORIGINAL: frozenset(), PATCHED: proven} | {f"with-{name}": proven | {name} for name in others})


def best_version(card: Scorecard, versions: Versions, evidence: Evidence) -> str:
    """Return the version with the most fixes, of those that have only proven ones. Among equals, it has the smallest losses."""

    def rank(shipper: ShipperVerdict) -> tuple[int, int, int]:
        fixes, missing = versions[shipper.name], sum(one.count.missing for one in shipper.scenarios if one.count)
        return -len(fixes), sum(one.outcome == "failed" for one in shipper.scenarios), missing

    return min((shipper for shipper in card.shippers if versions[shipper.name] <= evidence.proven()), key=rank).name


def worse_scenarios(patched: ShipperVerdict, original: ShipperVerdict) -> list[str]:
    """Return the scenarios in which the patched version loses more than the original, does new harm, or fails where that passes."""
    return [new.scenario for new, old in zip(patched.scenarios, original.scenarios, strict=True) if _is_worse(new, old)]


def _is_worse(new: ScenarioVerdict, old: ScenarioVerdict) -> bool:
    if new.outcome == "accepted":
        return new.scenario == COMPARED_SCENARIO and _loses_more(new, old)
    if old.happened and old.repeats <= 1 and new.repeats >= REPEATS_MIN:
        return True
    return new.outcome == "failed" and (old.outcome == "passed" or _loses_more(new, old) or _only_harms(new, old))


def with_busy_node(verdict: ShipperVerdict, busy: ShipperVerdict) -> ShipperVerdict:
    """Return a version's verdict with the scenarios of its last test in place of earlier results, and with the higher cost."""
    scenarios = list({one.scenario: one for one in (*verdict.scenarios, *busy.scenarios)}.values())
    peaks = {one.name: one for one in busy.cost if one.value is not None}
    cost = [peak if (peak := peaks.get(one.name)) and (peak.value or 0) > (one.value or 0) else one for one in verdict.cost]
    outcomes = [*(one.outcome for one in scenarios), *(one.outcome for one in cost if one.outcome != "passed")]
    return verdict.model_copy(update={"scenarios": scenarios, "cost": cost, "outcome": worst_outcome(outcomes)})


def judge_patch(patched: ShipperVerdict, original: ShipperVerdict) -> tuple[FixOutcome, str]:
    """Return the outcome, and a sentence with the reason if no patch is offered. Both verdicts are the same if no fix was proven."""
    if original.outcome in ("passed", "accepted", "skipped"):
        return "no loss", "The original passes these scenarios."
    if worse := worse_scenarios(patched, original):
        return "no fix", f"The patched deployment is worse than the original in {', '.join(worse)}."
    if over := [new.name for new, old in zip(patched.cost, original.cost, strict=False) if new.outcome == "failed" != old.outcome]:
        return "no fix", f"The patched deployment exceeds the limit on {', '.join(over)}, and the original does not."
    both = zip(patched.scenarios, original.scenarios, strict=True)
    if unknown := [new.scenario for new, old in both if new.outcome == "unknown" and not (new.happened and _loses_more(old, new))]:
        return "unknown", f"The result is unknown in {', '.join(unknown)}; the report of the test says why."
    if patched.name == original.name:
        return "no fix", "None of the settings that the lab knows, and may use, has prevented a loss."
    return ("partly fixed" if patched.outcome in ("failed", "unknown") else "fixed"), ""


def _distinct(versions: Versions) -> Versions:
    names: dict[frozenset[str], str] = {}
    for name, fixes in versions.items():
        names.setdefault(fixes, name)
    return {name: fixes for fixes, name in names.items()}


def _differing_in(fix: str, versions: Versions) -> Iterator[tuple[str, str]]:
    names = {fixes: name for name, fixes in versions.items()}
    return ((name, names[fixes - {fix}]) for name, fixes in versions.items() if fix in fixes and fixes - {fix} in names)


def _pairs(test: str, fix: Fix, with_it: ShipperVerdict, without: ShipperVerdict) -> Iterator[Pair]:
    for better, worse in zip(with_it.scenarios, without.scenarios, strict=True):
        is_claimed = (worse.copy_of or worse.scenario) in fix.scenarios
        is_better = _loses_more(worse, better) or _only_harms(worse, better)
        if is_claimed and is_better and better.count and worse.count and better.happened and worse.happened:
            yield Pair(
                scenario=worse.scenario,
                missing_with=better.count.missing,
                missing_without=worse.count.missing,
                stuck_without=worse.count.stuck,
                harm_without="" if better.harm else worse.harm,
                saturated=worse.outcome == "unknown",
                test=test,
            )


def _only_harms(one: ScenarioVerdict, other: ScenarioVerdict) -> bool:
    return bool(one.harm) and not other.harm


def _loses_more(one: ScenarioVerdict, other: ScenarioVerdict) -> bool:
    """Return whether `one` is known to have lost more. An unknown count of `other` is an upper bound.

    A machine without spare CPU makes a single result unknown. It slows both versions alike, so their counts can still be compared.
    """
    if one.count is None or other.count is None or not one.count.is_certain_loss:
        return False
    if not one.is_loss and not (one.count.lost and one.happened):
        return False
    if one.count.stuck and not other.count.stuck:
        return True
    lines = other.count.missing
    return (one.count.missing if one.is_loss else one.count.lost) > (max(lines * LOSS_RATIO_MIN, lines + LOSS_LINES_MIN) if lines else 0)
