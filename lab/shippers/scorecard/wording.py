"""Words the results of a shipper test, so that the terminal, the files and the page say the same."""

import os
import shlex
from collections.abc import Iterator
from pathlib import Path

from lab.core.formatting import NBSP, join_with_and, number, pluralize
from lab.shippers.results import Count, Plan
from lab.shippers.scorecard.advice import can_be_patched
from lab.shippers.scorecard.judge import ScenarioVerdict, Scorecard, ShipperVerdict

OUTCOME_TITLES = {
    "failed": "Failed",
    "unknown": "No verdict",
    "accepted": "Passed with accepted losses",
    "passed": "Passed",
    "skipped": "Not run",
}
COST_TITLES = {"memory": "peak memory", "disk": "disk on the node", "duplicates": "duplicates at an update", "burst": "CPU burst"}
_HARMS = {"blocked output": "blocked a healthy output", "endless duplicates": "sent duplicates without end"}
METRICS_CLAUSES = {
    "yes": "a metric counts it",
    "partly": "a metric counts a part",
    "no": "no metric counts it",
    "unknown": "its metrics were not read",
}
SHORTEST_FILE = "shortest-loss.yaml"
FIX_COMMAND_INTRO = "This command makes a patch for your files, and proves it beside the original:"


def summarize(card: Scorecard) -> str:
    """Return the result in one sentence, followed by the reasons why the test is incomplete."""
    if len(card.shippers) == 1:
        sentence = f"{card.shippers[0].name} {describe_shipper(card.shippers[0])}."
    else:
        sentence = "; ".join(f"{shipper.name} {describe_shipper(shipper)}" for shipper in card.shippers) + "."
    return " ".join([sentence, *card.reasons])


def headline(card: Scorecard) -> str:
    """Return the result like `summarize`, but only count the shippers if there are several."""
    if len(card.shippers) == 1:
        return summarize(card)
    total = pluralize(len(card.shippers), "shipper")
    losing = [shipper for shipper in card.shippers if any(verdict.is_loss for verdict in shipper.scenarios)]
    others: list[str] = [shipper.outcome for shipper in card.shippers if shipper not in losing]
    parts = [f"{len(losing)} of {total} lost lines"] if losing else []
    for outcome, phrase in (("failed", "failed without a loss"), ("unknown", "got no verdict")):
        if count := others.count(outcome):
            parts.append(f"{count}{'' if parts else f' of {total}'} {phrase}")
    return " ".join([f"{join_with_and(parts) or f'None of the {total} lost a line'}.", *card.reasons])


def remarks(card: Scorecard) -> Iterator[str]:
    """Yield the sentences below the scorecard: the scenarios on all nodes, the exploration, and what a pass has not tried."""
    for shipper in card.shippers:
        for name in dict.fromkeys(verdict.copy_of for verdict in shipper.scenarios if verdict.copy_of):
            copies = [verdict for verdict in shipper.scenarios if verdict.copy_of == name]
            unknown = sum(verdict.outcome == "unknown" for verdict in copies)
            losing = f"{sum(verdict.is_loss for verdict in copies)} of {pluralize(len(copies), 'node')}"
            yield f"In {name}, {shipper.name} lost lines on {losing}{f', and has no verdict on {unknown}' if unknown else ''}."
    if found := card.exploration:
        tried = f"The lab ran {pluralize(found.random, 'random sequence')} with seed {found.seed}"
        if found.shortest:
            yield f"{tried}, and {pluralize(found.shorter, 'shorter one')}. The shortest in which {found.shipper} lost lines follows."
        else:
            yield f"{tried}, and found no loss. Another --seed gives other sequences."
    elif card.untried and card.exit_code == 0:
        yield f"This pass does not cover {pluralize(len(card.untried), 'other scenario')}; --thorough runs all, with faults in combination."


def fix_commands(plan: Plan, card: Scorecard, folder: Path) -> dict[str, str]:
    """Return the command that makes and proves a patch, by the name of each shipper that may get one. `folder` has the test."""
    return {
        planned.name: f"{planned.advice.command if planned.advice else _fix_command_of(plan)} --from {shell_path(folder)}"
        for planned, verdict in zip(plan.shippers, card.shippers, strict=True)
        if can_be_patched(planned, verdict.advice) and not plan.command.startswith("lab shipper fix")
    }


def _fix_command_of(plan: Plan) -> str:
    """Return the command for a test that has stored none. Its own command serves if it has one input, and no option that a fix lacks."""
    words = plan.command.split()
    fits = len(plan.shippers) == 1 and words[:3] == ["lab", "shipper", "test"] and not {"--variant", "--explore", "--all-nodes"} & {*words}
    return plan.command.replace("test", "fix", 1) if fits else "lab shipper fix INPUT"


def shell_path(path: Path) -> str:
    """Return a path as a word of a command, with a replacement character for each invalid byte."""
    return shlex.quote(os.fsencode(path).decode(errors="replace"))


def describe_shipper(shipper: ShipperVerdict) -> str:
    """Return a shipper's result as the predicate of a sentence, such as `lost no line in 4 scenarios`."""
    total = pluralize(sum(verdict.outcome != "skipped" for verdict in shipper.scenarios), "scenario")
    losses = [verdict for verdict in shipper.scenarios if verdict.is_loss and verdict.count]
    unknown = sum(verdict.outcome == "unknown" for verdict in shipper.scenarios)
    repeating = [verdict.scenario for verdict in shipper.scenarios if verdict.excess_duplicates]
    silent = list(dict.fromkeys(title for verdict in shipper.scenarios for title in verdict.silent_outputs))
    others = [f"sent too many duplicates in {join_with_and(repeating)}"] if repeating else []
    others += [f"{_HARMS[verdict.harm]} in {verdict.scenario}" for verdict in shipper.scenarios if verdict.harm]
    others += [f"wrote nothing to {join_with_and(silent)}"] if silent else []
    for outcome, verb in (("failed", "exceeded its limit on"), ("unknown", "has no figure for its limit on")):
        if titles := [COST_TITLES[cost.name] for cost in shipper.cost if cost.outcome == outcome]:
            others.append(f"{verb} {join_with_and(titles)}")
    if not losses:
        return join_with_and([f"has no verdict in {unknown} of {total}" if unknown else f"lost no line in {total}", *others])
    missing = sum(verdict.count.missing for verdict in losses if verdict.count)
    parts = [f"failed to deliver {pluralize(missing, 'line')} in {len(losses)} of {total}"] if missing else []
    if accepted := sum(verdict.outcome == "accepted" for verdict in losses):
        parts = [f"{part} ({accepted} accepted)" for part in parts]
    if stuck := [verdict.scenario for verdict in losses if verdict.count and verdict.count.stuck]:
        parts.append(f"was stuck in {join_with_and(stuck)}")
    return join_with_and([*parts, *others, *([f"has no verdict in {unknown}"] if unknown else [])])


def short_result(verdict: ScenarioVerdict) -> str:
    """Return the text of a cell of the scorecard, such as `1,840 lost (0.8 %)`."""
    if (count := verdict.count) is None:
        return "does not apply" if verdict.outcome == "skipped" else "not counted"
    counts = [count, *verdict.outputs.values()]
    others = [f"{lines:,} {fate}" for fate in ("filtered", "joined") if (lines := max(getattr(one, fate) for one in counts))]
    others += [f"nothing in {title}" for title in verdict.silent_outputs]
    if (duplicates := max(one.duplicates for one in counts)) and (verdict.outcome == "passed" or verdict.excess_duplicates):
        others.insert(0, pluralize(duplicates, "duplicate") + (" (too many)" if verdict.excess_duplicates else ""))
    prefix = "" if verdict.outcome in ("failed", "passed") else f"{verdict.outcome}: "
    if verdict.harm and not count.missing and not count.stuck:
        return prefix + ", ".join([verdict.harm, *others])
    if not count.missing and not count.stuck:
        return "unknown: not proven" if verdict.outcome == "unknown" else prefix + ", ".join(["no loss", *others])
    fate = "cut" if count.cut == count.missing else "lost" if verdict.is_loss and not count.stuck and not count.cut else "missing"
    others = [verdict.harm, *others] if verdict.harm else others
    parts = [*(["stuck"] if count.stuck else []), *([f"{count.missing:,} {fate} ({missing_share(verdict)})"] if count.missing else [])]
    return prefix + ", ".join([", ".join(parts) + (f" in {verdict.output}" if verdict.output else ""), *others])


def describe_loss(verdict: ScenarioVerdict, verb: str = "") -> str:
    """Return what a loss means outside the lab, such as `2 s of logs at each update`, or an empty text."""
    return ", ".join(filter(None, ["worst case" if verdict.worst_case else "", verdict.extent and verb + verdict.extent]))


def cell_detail(verdict: ScenarioVerdict) -> str:
    """Return the text beside a cell of the scorecard."""
    if verdict.outcome == "skipped":
        return verdict.notes[0].partition("because ")[2].removesuffix(".")
    return "; ".join(filter(None, [describe_loss(verdict, "loses "), METRICS_CLAUSES[verdict.metrics.admitted] if verdict.metrics else ""]))


def missing_share(verdict: ScenarioVerdict) -> str:
    """Return the missing lines as a percentage. A partial loss is never rounded to 100 %."""
    if (count := verdict.count) is None or not count.written:
        return "-"
    share = count.missing / count.written
    return f"<0.01{NBSP}%" if 0 < share < 0.0001 else number(min(share, 0.99) if share < 1 else share, "share")


def describe_count(count: Count) -> str:
    """Return a sentence that accounts for every line."""
    fates = {
        "arrived cut": count.cut,
        "lost": count.lost,
        "never arrived": count.never_arrived,
        "filtered on purpose": count.filtered,
        "never accepted by the destination": count.excused,
    }
    parts = [f"{count.whole:,} arrived whole", *(f"{lines:,} {fate}" for fate, lines in fates.items() if lines)]
    duplicates = f"; {pluralize(count.duplicates, 'duplicate')}" if count.duplicates else ""
    return f"Of {pluralize(count.written, 'line')}, {', '.join(parts)}{duplicates}.{' The shipper stopped sending.' if count.stuck else ''}"


def explain(verdict: ScenarioVerdict) -> Iterator[str]:
    """Yield the sentences on a scenario: the count, the notes, what was observed if that was not enough, and the shipper's metrics."""
    yield from (f"Output to {title}: {describe_count(count)}" for title, count in verdict.outputs.items())
    if verdict.count and not verdict.outputs:
        yield describe_count(verdict.count)
    if verdict.extent:
        yield f"It loses {verdict.extent}."
    yield from verdict.notes
    if verdict.evidence and not verdict.happened:
        yield verdict.evidence
    if verdict.metrics:
        yield f"Would you have known? {verdict.metrics.sentence}"
