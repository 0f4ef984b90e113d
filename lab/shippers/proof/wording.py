"""Builds the sentences on `lab shipper fix` that the terminal, the summary and the page share.

A *fix* is a set of config edits, and the *patch* has the fixes that tests have proven. The two
*sides* are the verdicts on the original and the patched log shipper. A fix with a drawback needs
the user's *consent* through `--allow`. In the sentences, code stands between backticks.
"""

import shlex
from collections.abc import Iterator, Sequence
from pathlib import PurePath
from typing import NamedTuple

from lab.core.formatting import join_with_and, pluralize
from lab.shippers.fixes.edits import describe_choices
from lab.shippers.fixes.results import PATCH_FILE, FixOutcome, Pair, TriedFix
from lab.shippers.proof.comparison import Comparison
from lab.shippers.proof.outage_wording import outage_sentences
from lab.shippers.proof.pairs import PATCHED
from lab.shippers.scorecard.next_steps import shell_path
from lab.shippers.scorecard.verdicts import Outcome, ScenarioVerdict, ShipperVerdict
from lab.shippers.scorecard.wording import describe_loss, describe_shipper, short_result

INPUT_FOLDER = "input"
"""The fix that `lab example` copies has the files to patch in this subfolder. Others have none."""
OUTCOME_TITLES: dict[FixOutcome, str] = {
    "fixed": "Fixed",
    "partly fixed": "Partly fixed",
    "no fix": "No fix",
    "no loss": "Nothing to fix",
    "unknown": "No verdict",
}
COLOURED_LIKE: dict[FixOutcome, Outcome] = {
    "fixed": "passed",
    "partly fixed": "accepted",
    "no fix": "failed",
    "no loss": "passed",
    "unknown": "unknown",
}
"""Each outcome is shown in the colour of the scorecard's outcome that it maps to."""
_NO_GAIN = "No scenario lost more without this fix."


class Entry(NamedTuple):
    """Holds the sentences on one fix or one loss."""

    title: str
    sentences: Sequence[str]


def summarize(comparison: Comparison) -> str:
    """Return the outcome in one sentence, followed by the reason why there is no patch."""
    return f"{_describe_outcome(comparison)} {comparison.result.reason}".rstrip()


def _describe_outcome(comparison: Comparison) -> str:
    result = comparison.result
    name = result.name
    if result.worse:
        worse = join_with_and(result.worse)
        return f"The lab offers no patch for {name}, because it made {worse} worse."

    if not comparison.sides:  # The result names no test.
        offer = "a patch" if comparison.has_patch else "no patch"
        return f"The lab offers {offer} for {name}."

    # A side's result follows a name, as in `fluent-bit lost no line in 4 scenarios`.
    original_result = describe_shipper(comparison.original)
    if comparison.has_patch and comparison.patched:
        patched_result = describe_shipper(comparison.patched)
        return f"With the patch, {name} {patched_result}; without it, it {original_result}."
    if result.outcome == "no loss":
        return f"{name} {original_result}, so it needs no patch."
    return f"{name} {original_result}, and the lab offers no patch."


def next_commands(comparison: Comparison) -> list[str]:
    """Return the commands that apply the patch, test it on a cluster, and allow more fixes."""
    result = comparison.result
    commands = []
    if comparison.has_patch and not result.written:
        commands.append(_apply_command(comparison))
    if comparison.has_patch and result.edge_command:  # `lab edge` tests for an overloaded cluster.
        commands.append(_edge_command(comparison))

    withheld = _fixes_needing_consent(comparison)
    choices = ",".join(dict.fromkeys(choice for fix in withheld for choice in fix.choices))
    if choices:
        commands.append(f"{result.command} --allow {shlex.quote(choices)}")
    return commands


def _apply_command(comparison: Comparison) -> str:
    inputs = comparison.folder / INPUT_FOLDER
    if inputs.is_dir():
        # Without a work tree of its own, git would skip the patch inside another repository.
        return f"git -C {shell_path(inputs)} --work-tree=. apply ../{PATCH_FILE}"
    return f"git apply {shell_path(comparison.folder / PATCH_FILE)}"


def _edge_command(comparison: Comparison) -> str:
    """Return the stored command. An input within the fix's folder has moved with that folder."""
    command, _, shipper = comparison.result.edge_command.rpartition(" ")
    moved_input = comparison.folder / INPUT_FOLDER / PurePath(shipper).name
    if PurePath(shipper).parent.name == INPUT_FOLDER and moved_input.exists():
        return f"{command} {shell_path(moved_input)}"
    return comparison.result.edge_command


def patch_sentences(comparison: Comparison) -> Iterator[str]:
    """Yield what to know about an offered patch, with the most important first."""
    if not comparison.has_patch:
        return

    result = comparison.result
    if result.written:
        yield "The lab has written the patch to your files."
    if result.version_note:
        yield result.version_note
    yield from result.notes
    yield from outage_sentences(comparison)

    if result.untested:
        edits = pluralize(len(result.untested), "untested edit")
        yield f"The patch leaves out {edits}, which the report lists."
    yield from omitted_fix_sentences(comparison)
    if "***" in result.diff:
        yield f"The diff here has `***` in place of secrets, and {PATCH_FILE} has the real text."


def omitted_fix_sentences(comparison: Comparison) -> Iterator[str]:
    """Yield why the patch lacks a fix that could help."""
    yield from (_describe_harm(fix) for fix in comparison.result.fixes if fix.state == "harmful")
    for fix in _fixes_needing_consent(comparison):
        yield " ".join([_describe_consent(fix), *describe_choices(fix.choices)])


def _fixes_needing_consent(comparison: Comparison) -> list[TriedFix]:
    """Return the fixes that the user has not allowed, for scenarios that still fail."""
    verdicts = comparison.remaining_verdicts
    failed = {verdict.base_scenario for verdict in verdicts if verdict.outcome == "failed"}
    not_allowed = [fix for fix in comparison.result.fixes if fix.state == "not allowed"]
    return [fix for fix in not_allowed if failed & set(fix.scenarios)]


def _describe_consent(fix: TriedFix) -> str:
    options = " ".join(f"--allow {choice}" for choice in fix.choices)
    return f"The fix {fix.name} needs `{options}`."


def entries_by_heading(comparison: Comparison) -> dict[str, list[Entry]]:
    """Return the entries below the scorecards by their heading. Empty sections are left out."""
    result = comparison.result
    offered = [fix for fix in result.fixes if fix.state == "offered"]
    harmful = [fix for fix in result.fixes if fix.state == "harmful"]
    needless = [fix for fix in result.fixes if fix.state == "not needed"]

    offered_heading = "Fixes in the patch" if comparison.has_patch else "Fixes that the lab tried"
    by_heading = {
        "Scenarios that got worse": [_worse_entry(name, comparison.sides) for name in result.worse],
        "Losses that remain": list(_remaining_losses(comparison)),
        offered_heading: [_offered_entry(fix) for fix in offered],
        "Untested edits, which are not in the patch": [Entry(edit, []) for edit in result.untested],
        "Fixes that did harm": [
            Entry(fix.name, [fix.cause, _describe_harm(fix)]) for fix in harmful
        ],
        "Fixes that were not needed": [Entry(fix.name, [fix.cause, _NO_GAIN]) for fix in needless],
    }
    return {heading: entries for heading, entries in by_heading.items() if entries}


def _offered_entry(fix: TriedFix) -> Entry:
    proofs = map(_describe_pair, fix.pairs)
    return Entry(fix.name, [*_cause_and_note(fix), *describe_choices(fix.choices), *proofs])


def _worse_entry(scenario: str, sides: Sequence[ShipperVerdict]) -> Entry:
    """Return a sentence such as `Original: no loss.` for each side, and what harm the patch did."""
    sentences = []
    for side in sides:
        verdicts = [verdict for verdict in side.scenarios if verdict.is_of(scenario)]
        if verdicts:
            results = "; ".join(map(short_result, verdicts))
            sentences.append(f"{side.name.capitalize()}: {results}.")
        if side.name == PATCHED:
            sentences += [verdict.evidence for verdict in verdicts if verdict.shows_harm]
    return Entry(scenario, sentences)


def _remaining_losses(comparison: Comparison) -> Iterator[Entry]:
    """Yield an entry for each scenario with a loss. Of copies on all nodes, the worst is shown."""
    copies_by_scenario: dict[str, list[ScenarioVerdict]] = {}
    for verdict in comparison.remaining_verdicts:
        if verdict.is_loss or verdict.harm:
            copies_by_scenario.setdefault(verdict.base_scenario, []).append(verdict)

    for scenario, copies in copies_by_scenario.items():
        worst = max(copies, key=lambda verdict: verdict.count.missing if verdict.count else 0)
        title = f"{scenario}: {short_result(worst)}"
        if extent := describe_loss(worst):
            title += f", {extent}"

        fixes = [fix for fix in comparison.result.fixes if scenario in fix.scenarios]
        yield Entry(title, [*_describe_unused(fixes), *_conclude_loss(fixes, comparison)])


def _describe_unused(fixes: Sequence[TriedFix]) -> Iterator[str]:
    for fix in fixes:
        if fix.state == "not allowed":
            drawbacks = describe_choices(fix.choices)
            yield " ".join([fix.cause, _describe_consent(fix), *drawbacks, fix.note]).rstrip()
        elif fix.state == "no setting":
            no_setting = "No setting that the lab can change prevents this."
            yield " ".join([no_setting, *_cause_and_note(fix)])
    yield from (_describe_harm(fix) for fix in fixes if fix.state == "harmful")


def _conclude_loss(fixes: Sequence[TriedFix], comparison: Comparison) -> list[str]:
    """Return the closing sentence on a loss, unless the sentences on its fixes say enough."""
    # A fix of the best version has the state `offered` even if that version is then rejected.
    tried = [fix.name for fix in fixes if fix.state == "offered"]
    if tried and not comparison.has_patch:
        return [f"The lab tried {join_with_and(tried)} against this loss, but offers no patch."]

    is_explained = any(fix.state in ("not allowed", "no setting") for fix in fixes)
    if is_explained or comparison.result.outcome == "unknown":
        return []
    if fixes:
        return ["The lab knows no further setting that prevents this loss."]
    return ["The lab knows no setting that prevents this loss."]


def _cause_and_note(fix: TriedFix) -> list[str]:
    return [text for text in (fix.cause, fix.note) if text]


def _describe_harm(fix: TriedFix) -> str:
    scenarios = join_with_and(fix.worse) or "a scenario"
    return f"The lab does not offer {fix.name}, because it made {scenarios} worse."


def _describe_pair(pair: Pair) -> str:
    """Return the evidence for a fix: the counts of two deployments that differ only in it."""
    scenario = f"`{pair.scenario}` ({pair.test})" if pair.test else f"`{pair.scenario}`"
    with_fix = pluralize(pair.missing_with, "missing line")
    counts = f"{with_fix} with this fix, and {pair.missing_without:,} without it"
    if pair.stuck_without:
        counts += ", where the shipper was stuck"
    if pair.harm_without:
        counts += f", where it also found {pair.harm_without}"

    sentence = f"In scenario {scenario}, the lab counted {counts}."
    if pair.saturated:
        return f"{sentence} Both ran on a machine that had no CPU to spare for a while."
    return sentence
