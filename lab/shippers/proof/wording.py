"""Words the result of `lab shipper fix`, so that the terminal, the summary and the page say the same. Code stands between backticks."""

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
"""Each outcome has the colour of this outcome of a scorecard."""


class Entry(NamedTuple):
    """Holds the sentences on one fix or one loss."""

    title: str
    sentences: Sequence[str]


def summarize(comparison: Comparison) -> str:
    """Return the outcome in one sentence, followed by the reason why there is no patch."""
    result, sides = comparison.result, comparison.sides
    if comparison.has_patch and len(sides) == 2:
        sentence = f"With the patch, {result.name} {describe_shipper(sides[1])}; without it, it {describe_shipper(sides[0])}."
    elif result.worse:
        sentence = f"The lab offers no patch for {result.name}, because it made {join_with_and(result.worse)} worse."
    elif sides:
        ending = "so it needs no patch" if result.outcome == "no loss" else "and the lab offers no patch"
        sentence = f"{result.name} {describe_shipper(sides[0])}, {ending}."
    else:
        sentence = f"The lab offers {'a' if comparison.has_patch else 'no'} patch for {result.name}."
    return f"{sentence} {result.reason}".rstrip()


def next_commands(comparison: Comparison) -> list[str]:
    """Return the commands that apply the patch, test its return in the cascade, and try the fixes that need the user's consent."""
    result, commands = comparison.result, []
    if comparison.has_patch:
        commands += [] if result.written else [_apply_command(comparison)]
        commands += [result.edge_command] if result.edge_command else []
    if choices := dict.fromkeys(choice for fix in _needing_consent(comparison) for choice in fix.choices):
        commands.append(f"{result.command} --allow {shlex.quote(','.join(choices))}")
    return commands


def _apply_command(comparison: Comparison) -> str:
    """Return `git apply`. The recorded example has the files that it patches in its own folder."""
    inputs = comparison.folder / INPUT_FOLDER
    return f"git apply {f'--directory {shell_path(inputs)} ' if inputs.is_dir() else ''}{shell_path(comparison.folder / PATCH_FILE)}"


def patch_sentences(comparison: Comparison) -> Iterator[str]:
    """Yield what to know about an offered patch, with the most important first."""
    if not comparison.has_patch:
        return
    result = comparison.result
    if result.written:
        yield "The lab has written the patch to your files."
    yield from filter(None, [result.version_note])
    yield from result.notes
    if result.outage_s is not None:
        yield f"It keeps the lines of an outage of about {_duration(result.outage_s)}. Then {result.outage_limit}."
    elif result.buffer_bytes > 0 and result.rate_bytes_per_s > 0:
        rate = f"at {number(result.rate_bytes_per_s, 'B/s')} on one node"
        full_s = result.buffer_bytes / result.rate_bytes_per_s
        yield f"Its buffer of {number(result.buffer_bytes, 'B')} is full after an outage of about {_duration(full_s)}, {rate}."
    yield from _return_sentences(comparison)
    if result.untested:
        yield f"The patch leaves out {pluralize(len(result.untested), 'untested edit')}, which the report lists."
    yield from obstacles(comparison)
    if "***" in result.diff:
        yield f"The diff here has `***` in place of secrets, and {PATCH_FILE} has the real text."


def obstacles(comparison: Comparison) -> Iterator[str]:
    """Yield why the patch lacks a fix that could help."""
    yield from (_describe_harm(fix) for fix in comparison.result.fixes if fix.state == "harmful")
    for fix in _needing_consent(comparison):
        yield " ".join([_describe_consent(fix), *describe_choices(fix.choices)])


def _needing_consent(comparison: Comparison) -> list[TriedFix]:
    failed = {one.copy_of or one.scenario for one in comparison.kept.scenarios if one.outcome == "failed"} if comparison.kept else set()
    return [fix for fix in comparison.result.fixes if fix.state == "not allowed" and failed & set(fix.scenarios)]


def _describe_consent(fix: TriedFix) -> str:
    return f"The fix {fix.name} needs `{' '.join(f'--allow {choice}' for choice in fix.choices)}`."


def _return_sentences(comparison: Comparison) -> Iterator[str]:
    result = comparison.result
    if comparison.test and (cost := measure_return(comparison.test, result.original, result.patched)):
        yield f"When the destination returned in {_describe_burst(cost)} {_burst_length(cost, result.rate_bytes_per_s)}"
    else:
        yield "The CPU burst at the destination's return was not measured."
    # In the deciding test, many versions share one server, which limits each burst.
    if comparison.busy_test and (busy := measure_return(comparison.busy_test, result.original, result.patched)):
        yield f"In {_describe_burst(busy)}"
    if result.edge_command:
        limit = "A config file sets no CPU limit" if result.has_cpu_limit is None else "The container has no CPU limit"
        is_own = bool(comparison.test and comparison.test.plan.shippers[0].topics)
        tested = "that" if is_own else "that only with Kafka, so its command below runs a hardened stock config"
        yield f"{limit}, so the burst can starve its node. `lab edge` tests {tested}."


def _describe_burst(cost: ReturnCost) -> str:
    patched, original = number(cost.patched_cores, "cores"), number(cost.original_cores)
    return f"scenario `{cost.scenario}`, the CPU burst was {patched} with the patch, and {original} without it."


def _burst_length(cost: ReturnCost, rate_bytes_per_s: int) -> str:
    if cost.lines_per_s is None:
        return "To estimate its length, the lab needs the scenario `backlog`."
    outage = f"After an hour's outage at {number(rate_bytes_per_s, 'B/s')}"
    speed = f"at the {float(f'{cost.lines_per_s:.2g}'):,.0f} lines a second measured here"
    if (burst_s := cost.burst_s(rate_bytes_per_s)) is None:
        return f"{outage}, it would never catch up {speed}."
    return f"{outage}, it would last about {_duration(burst_s)}, {speed}."


def _duration(time_s: float) -> str:
    unit, unit_s = ("hours", 3600) if time_s >= 7200 else ("minutes", 60) if time_s >= 120 else ("s", 1)
    count = time_s / unit_s
    return f"{count:,.0f}{NBSP}{unit}" if count >= 10 else f"{count:.2g}{NBSP}{unit}"


def sections(comparison: Comparison) -> dict[str, list[Entry]]:
    """Return the entries below the scorecards by their heading. A heading without entries is left out."""
    fixes = comparison.result.fixes
    found = {
        "Scenarios that got worse": [_worse(name, comparison.sides) for name in comparison.result.worse],
        "Losses that remain": list(_remaining_losses(comparison)),
        "Fixes in the patch" if comparison.has_patch else "Fixes that the lab tried": [
            Entry(fix.name, [*_explain(fix), *describe_choices(fix.choices), *map(_describe_pair, fix.pairs)])
            for fix in fixes
            if fix.state == "offered"
        ],
        "Untested edits, which are not in the patch": [Entry(edit, []) for edit in comparison.result.untested],
        "Fixes that did harm": [Entry(fix.name, [fix.cause, _describe_harm(fix)]) for fix in fixes if fix.state == "harmful"],
        "Fixes that were not needed": [
            Entry(fix.name, [fix.cause, "No scenario lost more without this fix."]) for fix in fixes if fix.state == "not needed"
        ],
    }
    return {heading: entries for heading, entries in found.items() if entries}


def _verdicts_of(scenario: str, side: ShipperVerdict) -> list[ScenarioVerdict]:
    """Return the verdict in a scenario, or the verdicts of its copies on all nodes."""
    return [verdict for verdict in side.scenarios if scenario in (verdict.scenario, verdict.copy_of)]


def _worse(scenario: str, sides: Sequence[ShipperVerdict]) -> Entry:
    results = {side.name.capitalize(): "; ".join(map(short_result, _verdicts_of(scenario, side))) for side in sides}
    observed = [verdict.evidence for side in sides[1:] for verdict in _verdicts_of(scenario, side) if verdict.harm or verdict.repeats]
    return Entry(scenario, [*(f"{name}: {text}." for name, text in results.items() if text), *observed])


def _remaining_losses(comparison: Comparison) -> Iterator[Entry]:
    if (kept := comparison.kept) is None:
        return
    for scenario in dict.fromkeys(verdict.copy_of or verdict.scenario for verdict in kept.scenarios if verdict.is_loss or verdict.harm):
        losses = [verdict for verdict in _verdicts_of(scenario, kept) if verdict.is_loss or verdict.harm]
        worst = max(losses, key=lambda verdict: verdict.count.missing if verdict.count else 0)
        title = ", ".join(filter(None, [f"{scenario}: {short_result(worst)}", describe_loss(worst)]))
        fixes = [fix for fix in comparison.result.fixes if scenario in fix.scenarios]
        yield Entry(title, list(_remedies(fixes, comparison)))


def _remedies(fixes: Sequence[TriedFix], comparison: Comparison) -> Iterator[str]:
    """Yield what can still be done against a loss, from the fixes for its scenario."""
    open_fixes = [fix for fix in fixes if fix.state in ("not allowed", "no setting")]
    for fix in open_fixes:
        if fix.state == "not allowed":
            yield " ".join([fix.cause, _describe_consent(fix), *describe_choices(fix.choices), fix.note]).rstrip()
        else:
            yield " ".join(["No setting that the lab can change prevents this.", *_explain(fix)])
    yield from (_describe_harm(fix) for fix in fixes if fix.state == "harmful")
    if not comparison.has_patch and (withheld := [fix.name for fix in fixes if fix.state == "offered"]):
        yield f"The lab tried {join_with_and(withheld)} against this loss, but offers no patch."
    elif not open_fixes and comparison.result.outcome != "unknown":
        yield f"The lab knows no {'further ' if fixes else ''}setting that prevents this loss."


def _explain(fix: TriedFix) -> list[str]:
    return [text for text in (fix.cause, fix.note) if text]


def _describe_harm(fix: TriedFix) -> str:
    return f"The lab does not offer {fix.name}, because it made {join_with_and(fix.worse) or 'a scenario'} worse."


def _describe_pair(pair: Pair) -> str:
    stuck = ", where the shipper was stuck" if pair.stuck_without else ""
    stuck += f", where it also found {pair.harm_without}" if pair.harm_without else ""
    counts = f"{pluralize(pair.missing_with, 'missing line')} with this fix, and {pair.missing_without:,} without it{stuck}"
    busy = " Both ran on a machine that had no CPU to spare for a while." if pair.saturated else ""
    return f"In scenario `{pair.scenario}`{f' ({pair.test})' if pair.test else ''}, the lab counted {counts}.{busy}"
