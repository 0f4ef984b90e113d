"""Finds out which fixes help a log shipper, by comparing versions of it that ran side by side.

A *fix* is a set of config edits, and a *version* is the user's deployment with some of the fixes.
For the fixes a and b, the first test runs four versions:

    original: none    patched: a and b    without-a: b    without-b: a

Two versions that differ in one fix alone are a *pair*, such as `patched` and `without-a`. A fix is
proven if a pair lost fewer lines with it, and if it made no scenario worse than in the original.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.results import Pair
from lab.shippers.proof.judge import loses_more, worse_scenarios
from lab.shippers.scorecard.verdicts import ScenarioVerdict, Scorecard, ShipperVerdict

ORIGINAL = "original"
PATCHED = "patched"

Versions = Mapping[str, frozenset[str]]
"""The versions of a test, with the names of their fixes: `{"original": {}, "patched": {"a"}}`."""
_VerdictsByFixes = Mapping[frozenset[str], ShipperVerdict]


@dataclass(slots=True)
class FixEvidence:
    """Collects what the tests have shown about each fix, by its name.

    Args:
        helped: the counts of each scenario in which a version did worse without the fix.
        worsened: the scenarios that the fix has made worse than the original.
    """

    helped: dict[str, list[Pair]] = field(default_factory=dict)
    worsened: dict[str, list[str]] = field(default_factory=dict)

    def add(
        self, test_name: str, card: Scorecard, versions: Versions, fixes: Sequence[Fix]
    ) -> None:
        verdicts = {versions[shipper.name]: shipper for shipper in card.shippers}
        for fix in fixes:
            self._add_help(test_name, fix, verdicts)
            self.worsened.setdefault(fix.name, []).extend(_worsened_by(fix, verdicts))

    def proven(self) -> frozenset[str]:
        """Return the fixes that have prevented a loss, and have made nothing worse."""
        helpful = [name for name, counts in self.helped.items() if counts]
        return frozenset(name for name in helpful if not self.worsened.get(name))

    def _add_help(self, test_name: str, fix: Fix, verdicts: _VerdictsByFixes) -> None:
        """Keep the first counts of each scenario in which the fix has helped."""
        helped = self.helped.setdefault(fix.name, [])
        for with_fix, without_fix in _version_pairs(fix, verdicts):
            known = {counts.scenario for counts in helped}
            for new, old in zip(with_fix.scenarios, without_fix.scenarios, strict=True):
                counts = _counts_if_helped(test_name, fix, with_fix=new, without_fix=old)
                if counts and counts.scenario not in known:
                    helped.append(counts)


def _worsened_by(fix: Fix, verdicts: _VerdictsByFixes) -> Iterator[str]:
    """Yield the scenarios that are worse than in the original because of this fix.

    For example, fix a is to blame if `patched` and `without-b` are worse, but `without-a` is not.
    """
    original = verdicts[frozenset()]
    all_with_fix = [verdict for fixes, verdict in verdicts.items() if fix.name in fixes]
    worse_by_version = [set(worse_scenarios(verdict, original)) for verdict in all_with_fix]

    for with_fix, without_fix in _version_pairs(fix, verdicts):
        blamed = set.intersection(*worse_by_version) - set(worse_scenarios(without_fix, original))
        in_order = worse_scenarios(with_fix, original)
        yield from (scenario for scenario in in_order if scenario in blamed)


def _version_pairs(
    fix: Fix, verdicts: _VerdictsByFixes
) -> Iterator[tuple[ShipperVerdict, ShipperVerdict]]:
    """Yield each version with the fix, and the version that differs only in lacking it."""
    for fixes, verdict in verdicts.items():
        other_fixes = fixes - {fix.name}
        if fix.name in fixes and other_fixes in verdicts:
            yield verdict, verdicts[other_fixes]


def _counts_if_helped(
    test_name: str, fix: Fix, with_fix: ScenarioVerdict, without_fix: ScenarioVerdict
) -> Pair | None:
    """Return the counts of one scenario, if the fix is meant for it and has helped in it."""
    if without_fix.base_scenario not in fix.scenarios:
        return None
    if not (with_fix.happened and without_fix.happened and with_fix.count and without_fix.count):
        return None

    has_ended_harm = bool(without_fix.harm) and not with_fix.harm
    if not has_ended_harm and not loses_more(without_fix, than=with_fix):
        return None
    return Pair(
        scenario=without_fix.scenario,
        missing_with=with_fix.count.missing,
        missing_without=without_fix.count.missing,
        stuck_without=without_fix.count.stuck,
        harm_without=without_fix.harm if has_ended_harm else "",
        # A sure loss in a scenario that has happened is unknown only if the machine lacked CPU.
        saturated=without_fix.outcome == "unknown",
        test=test_name,
    )


def first_versions(fixes: Sequence[Fix]) -> Versions:
    """Return the original, the version with all fixes, and one without each of them."""
    names = frozenset(fix.name for fix in fixes)
    without_one = {f"without-{fix.name}": names - {fix.name} for fix in fixes}
    return _distinct({ORIGINAL: frozenset(), PATCHED: names, **without_one})


def second_versions(fixes: Sequence[Fix], evidence: FixEvidence) -> Versions:
    """Return the original, the proven fixes together, and those plus each harmless unproven fix.

    The first test misses two fixes against the same loss: each makes the other look needless.
    """
    proven = evidence.proven()
    versions = {ORIGINAL: frozenset[str](), PATCHED: proven}
    for fix in fixes:
        if fix.name not in proven and not evidence.worsened.get(fix.name):
            versions[f"with-{fix.name}"] = proven | {fix.name}
    return _distinct(versions)


def best_version(card: Scorecard, versions: Versions, evidence: FixEvidence) -> str:
    """Return the version with the most fixes, all proven.

    Ties go to the version with the fewest failed scenarios, and then the fewest missing lines.
    """

    def rank(shipper: ShipperVerdict) -> tuple[int, int, int]:
        failures = sum(verdict.outcome == "failed" for verdict in shipper.scenarios)
        missing = sum(verdict.count.missing for verdict in shipper.scenarios if verdict.count)
        return -len(versions[shipper.name]), failures, missing

    proven = evidence.proven()
    eligible = [shipper for shipper in card.shippers if versions[shipper.name] <= proven]
    return min(eligible, key=rank).name


def _distinct(versions: Versions) -> Versions:
    first_names: dict[frozenset[str], str] = {}
    for name, fixes in versions.items():
        first_names.setdefault(fixes, name)
    return {name: fixes for fixes, name in first_names.items()}
