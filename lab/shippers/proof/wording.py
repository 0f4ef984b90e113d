"""Builds the sentences on `lab shipper fix` that the terminal, the summary and the page share.

A *fix* is a set of config edits, and the *patch* has the fixes that tests have proven. In the
sentences, code stands between backticks.
"""

import shlex
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from lab.core.formatting import NBSP, join_with_and, number, pluralize
from lab.shippers.fixes.edits import describe_choices
from lab.shippers.fixes.results import PATCH_FILE, FixOutcome, Pair, TriedFix
from lab.shippers.proof.comparison import Comparison
from lab.shippers.proof.return_cost import ReturnCost, measure_return
from lab.shippers.scorecard.judge import Outcome, ScenarioVerdict, ShipperVerdict
from lab.shippers.scorecard.wording import describe_loss, describe_shipper, shell_path, short_result

INPUT_FOLDER = "input"
OUTCOME_TITLES: dict[FixOutcome, str] = {
    "fixed": "Fixed",
    "partly fixed": "Partly fixed",
    "no fix": "No fix",
    "no loss": "Nothing to fix",
    "unknown": "No verdict",
}
TONES: dict[FixOutcome, Outcome] = {
    "fixed": "passed",
    "partly fixed": "accepted",
    "no fix": "failed",
    "no loss": "passed",
    "unknown": "unknown",
}
"""Each outcome is shown in the colour of the scorecard's outcome that it maps to."""


class Entry(NamedTuple):
    """Holds the sentences on one fix or one loss."""

    title: str
    sentences: Sequence[str]


def summarize(comparison: Comparison) -> str:
    """Return the outcome in one sentence, followed by the reason why there is no patch."""
    result = comparison.result
    name = result.name
    sides = [describe_shipper(side) for side in comparison.sides]

    if comparison.has_patch and len(sides) == 2:
        sentence = f"With the patch, {name} {sides[1]}; without it, it {sides[0]}."
    elif result.worse:
        worse = join_with_and(result.worse)
        sentence = f"The lab offers no patch for {name}, because it made {worse} worse."
    elif sides and result.outcome == "no loss":
        sentence = f"{name} {sides[0]}, so it needs no patch."
    elif sides:
        sentence = f"{name} {sides[0]}, and the lab offers no patch."
    elif comparison.has_patch:
        sentence = f"The lab offers a patch for {name}."
    else:
        sentence = f"The lab offers no patch for {name}."
    return f"{sentence} {result.reason}".rstrip()


def next_commands(comparison: Comparison) -> list[str]:
    """Return the commands that apply the patch, test it in the cascade, and allow more fixes."""
    result = comparison.result
    commands = []
    if comparison.has_patch and not result.written:
        commands.append(_apply_command(comparison))
    if comparison.has_patch and result.edge_command:
        commands.append(result.edge_command)

    withheld = _fixes_needing_consent(comparison)
    choices = ",".join(dict.fromkeys(choice for fix in withheld for choice in fix.choices))
    if choices:
        commands.append(f"{result.command} --allow {shlex.quote(choices)}")
    return commands


def _apply_command(comparison: Comparison) -> str:
    patch = shell_path(comparison.folder / PATCH_FILE)

    # The recorded example has the files that it patches in its own folder.
    inputs = comparison.folder / INPUT_FOLDER
    if inputs.is_dir():
        return f"git apply --directory {shell_path(inputs)} {patch}"
    return f"git apply {patch}"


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

    if result.outage_s is not None:
        outage = _rough_duration(result.outage_s)
        yield f"It keeps the lines of an outage of about {outage}. Then {result.outage_limit}."
    elif result.buffer_bytes > 0 and result.rate_bytes_per_s > 0:
        size = number(result.buffer_bytes, "B")
        outage = _rough_duration(result.buffer_bytes / result.rate_bytes_per_s)
        rate = f"at {number(result.rate_bytes_per_s, 'B/s')} on one node"
        yield f"Its buffer of {size} is full after an outage of about {outage}, {rate}."
    yield from _burst_sentences(comparison)

    if result.untested:
        edits = pluralize(len(result.untested), "untested edit")
        yield f"The patch leaves out {edits}, which the report lists."
    yield from obstacles(comparison)
    if "***" in result.diff:
        yield f"The diff here has `***` in place of secrets, and {PATCH_FILE} has the real text."


def obstacles(comparison: Comparison) -> Iterator[str]:
    """Yield why the patch lacks a fix that could help."""
    yield from map(_describe_harm, _in_state("harmful", comparison.result.fixes))
    for fix in _fixes_needing_consent(comparison):
        yield " ".join([_describe_consent(fix), *describe_choices(fix.choices)])


def _in_state(state: str, fixes: Sequence[TriedFix]) -> list[TriedFix]:
    return [fix for fix in fixes if fix.state == state]


def _fixes_needing_consent(comparison: Comparison) -> list[TriedFix]:
    """Return the fixes that the user has not allowed, for scenarios that still fail."""
    verdicts = comparison.kept.scenarios if comparison.kept else []
    failures = [verdict for verdict in verdicts if verdict.outcome == "failed"]
    failed = {verdict.copy_of or verdict.scenario for verdict in failures}
    not_allowed = _in_state("not allowed", comparison.result.fixes)
    return [fix for fix in not_allowed if failed & set(fix.scenarios)]


def _describe_consent(fix: TriedFix) -> str:
    options = " ".join(f"--allow {choice}" for choice in fix.choices)
    return f"The fix {fix.name} needs `{options}`."


def _burst_sentences(comparison: Comparison) -> Iterator[str]:
    """Yield what the patched shipper costs when the destination returns after an outage."""
    result = comparison.result
    test = comparison.test
    cost = measure_return(test, result.original, result.patched) if test else None
    if cost:
        length = _describe_burst_length(cost, result.rate_bytes_per_s)
        yield f"When the destination returned in {_describe_burst(cost)} {length}"
    else:
        yield "The CPU burst at the destination's return was not measured."

    # In the deciding test, many versions share one server, which limits each burst.
    if comparison.busy_test:
        busy_cost = measure_return(comparison.busy_test, result.original, result.patched)
        if busy_cost:
            yield f"In {_describe_burst(busy_cost)}"

    if not result.edge_command:
        return
    if result.has_cpu_limit is None:
        risk = "A config file sets no CPU limit, so the burst can starve its node."
    else:
        risk = "The container has no CPU limit, so the burst can starve its node."
    if test and test.plan.shippers[0].topics:
        yield f"{risk} `lab edge` tests that."
    else:
        yield (
            f"{risk} `lab edge` tests that only with Kafka, "
            "so its command below runs a hardened stock config."
        )


def _describe_burst(cost: ReturnCost) -> str:
    patched = f"{number(cost.patched_cores, 'cores')} with the patch"
    original = f"{number(cost.original_cores)} without it"
    return f"scenario `{cost.scenario}`, the CPU burst was {patched}, and {original}."


def _describe_burst_length(cost: ReturnCost, rate_bytes_per_s: int) -> str:
    if cost.lines_per_s is None:
        return "To estimate its length, the lab needs the scenario `backlog`."

    outage = f"After an hour's outage at {number(rate_bytes_per_s, 'B/s')}"
    rounded_per_s = float(f"{cost.lines_per_s:.2g}")
    speed = f"at the {rounded_per_s:,.0f} lines a second measured here"

    burst_s = cost.burst_s(rate_bytes_per_s)
    if burst_s is None:
        return f"{outage}, it would never catch up {speed}."
    return f"{outage}, it would last about {_rough_duration(burst_s)}, {speed}."


def _rough_duration(time_s: float) -> str:
    """Return a rough duration, such as `90 s`, `2.5 minutes` or `12 hours`."""
    if time_s >= 7200:
        count = time_s / 3600
        unit = "hours"
    elif time_s >= 120:
        count = time_s / 60
        unit = "minutes"
    else:
        count = time_s
        unit = "s"
    return f"{count:,.0f}{NBSP}{unit}" if count >= 10 else f"{count:.2g}{NBSP}{unit}"


def sections(comparison: Comparison) -> dict[str, list[Entry]]:
    """Return the entries below the scorecards by their heading. Empty sections are left out."""
    result = comparison.result

    offered = []
    harmful = []
    needless = []
    for fix in result.fixes:
        if fix.state == "offered":
            proofs = map(_describe_pair, fix.pairs)
            sentences = [*_cause_and_note(fix), *describe_choices(fix.choices), *proofs]
            offered.append(Entry(fix.name, sentences))
        elif fix.state == "harmful":
            harmful.append(Entry(fix.name, [fix.cause, _describe_harm(fix)]))
        elif fix.state == "not needed":
            needless.append(Entry(fix.name, [fix.cause, "No scenario lost more without this fix."]))

    offered_heading = "Fixes in the patch" if comparison.has_patch else "Fixes that the lab tried"
    by_heading = {
        "Scenarios that got worse": [_worse_entry(name, comparison.sides) for name in result.worse],
        "Losses that remain": list(_remaining_losses(comparison)),
        offered_heading: offered,
        "Untested edits, which are not in the patch": [Entry(edit, []) for edit in result.untested],
        "Fixes that did harm": harmful,
        "Fixes that were not needed": needless,
    }
    return {heading: entries for heading, entries in by_heading.items() if entries}


def _verdicts_of(scenario: str, verdicts: Sequence[ScenarioVerdict]) -> list[ScenarioVerdict]:
    """Return the verdict in a scenario, or the verdicts of its copies on all nodes."""
    return [verdict for verdict in verdicts if scenario in (verdict.scenario, verdict.copy_of)]


def _worse_entry(scenario: str, sides: Sequence[ShipperVerdict]) -> Entry:
    sentences = []
    for side in sides:
        results = "; ".join(map(short_result, _verdicts_of(scenario, side.scenarios)))
        if results:
            sentences.append(f"{side.name.capitalize()}: {results}.")

    for patched in sides[1:]:
        verdicts = _verdicts_of(scenario, patched.scenarios)
        sentences += [verdict.evidence for verdict in verdicts if verdict.harm or verdict.repeats]
    return Entry(scenario, sentences)


def _remaining_losses(comparison: Comparison) -> Iterator[Entry]:
    if comparison.kept is None:
        return

    losses = [verdict for verdict in comparison.kept.scenarios if verdict.is_loss or verdict.harm]
    for scenario in dict.fromkeys(verdict.copy_of or verdict.scenario for verdict in losses):
        copies = _verdicts_of(scenario, losses)
        worst = max(copies, key=lambda verdict: verdict.count.missing if verdict.count else 0)
        title = f"{scenario}: {short_result(worst)}"
        if extent := describe_loss(worst):
            title += f", {extent}"

        fixes = [fix for fix in comparison.result.fixes if scenario in fix.scenarios]
        yield Entry(title, list(_remedies(fixes, comparison)))


def _remedies(fixes: Sequence[TriedFix], comparison: Comparison) -> Iterator[str]:
    """Yield what can still be done against a loss, from the fixes for its scenario."""
    open_fixes = [fix for fix in fixes if fix.state in ("not allowed", "no setting")]
    for fix in open_fixes:
        if fix.state == "not allowed":
            costs = describe_choices(fix.choices)
            yield " ".join([fix.cause, _describe_consent(fix), *costs, fix.note]).rstrip()
        else:
            no_setting = "No setting that the lab can change prevents this."
            yield " ".join([no_setting, *_cause_and_note(fix)])
    yield from map(_describe_harm, _in_state("harmful", fixes))

    tried = [fix.name for fix in _in_state("offered", fixes)]
    if tried and not comparison.has_patch:
        yield f"The lab tried {join_with_and(tried)} against this loss, but offers no patch."
    elif not open_fixes and comparison.result.outcome != "unknown":
        if fixes:
            yield "The lab knows no further setting that prevents this loss."
        else:
            yield "The lab knows no setting that prevents this loss."


def _cause_and_note(fix: TriedFix) -> list[str]:
    return [text for text in (fix.cause, fix.note) if text]


def _describe_harm(fix: TriedFix) -> str:
    scenarios = join_with_and(fix.worse) or "a scenario"
    return f"The lab does not offer {fix.name}, because it made {scenarios} worse."


def _describe_pair(pair: Pair) -> str:
    place = f"`{pair.scenario}` ({pair.test})" if pair.test else f"`{pair.scenario}`"
    with_fix = pluralize(pair.missing_with, "missing line")
    counts = f"{with_fix} with this fix, and {pair.missing_without:,} without it"
    if pair.stuck_without:
        counts += ", where the shipper was stuck"
    if pair.harm_without:
        counts += f", where it also found {pair.harm_without}"

    sentence = f"In scenario {place}, the lab counted {counts}."
    if pair.saturated:
        return f"{sentence} Both ran on a machine that had no CPU to spare for a while."
    return sentence
