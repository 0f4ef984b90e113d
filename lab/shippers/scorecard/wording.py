"""Builds the sentences on a shipper test that the terminal, the files and the page share.

The functions go from the whole test, through one shipper, down to one scenario. A shipper is
*stuck* if it has stopped sending, and *harm* is damage other than a loss, such as a blocked output.
"""

from collections import Counter
from collections.abc import Iterator, Sequence
from enum import StrEnum

from lab.core.formatting import NBSP, join_with_and, number, pluralize
from lab.shippers.results import Count, Exploration
from lab.shippers.scorecard.verdicts import ScenarioVerdict, Scorecard, ShipperVerdict

OUTCOME_TITLES = {
    "failed": "Failed",
    "unknown": "No verdict",
    "accepted": "Passed with accepted losses",
    "passed": "Passed",
    "skipped": "Not run",
}
COST_TITLES = {
    "memory": "peak memory",
    "disk": "disk on the node",
    "duplicates": "duplicates at an update",
    "burst": "CPU burst",
}
METRICS_CLAUSES = {
    "yes": "a metric counts it",
    "partly": "a metric counts a part",
    "no": "no metric counts it",
    "unknown": "its metrics were not read",
}
FIX_COMMAND_INTRO = "This command makes a patch for your files, and proves it beside the original:"

_HARMS = {
    "blocked output": "blocked a healthy output",
    "endless duplicates": "sent duplicates without end",
}
_LIMIT_VERBS = {"failed": "exceeded its limit on", "unknown": "has no figure for its limit on"}


class _ProblemKind(StrEnum):
    LOSS = "lost lines"
    OTHER_FAILURE = "failed without a loss"
    UNKNOWN = "got no verdict"


def summarize(card: Scorecard) -> str:
    """Return the result in one sentence, followed by the reasons why the test is incomplete."""
    clauses = [f"{shipper.name} {describe_shipper(shipper)}" for shipper in card.shippers]
    sentence = "; ".join(clauses) + "."
    return " ".join([sentence, *card.reasons])


def headline(card: Scorecard) -> str:
    """Return the result like `summarize`, but only count the shippers if there are several.

    For example: `2 of 5 shippers lost lines and 1 got no verdict.`
    """
    if len(card.shippers) == 1:
        return summarize(card)

    counts = Counter(map(_problem_of, card.shippers))
    total = pluralize(len(card.shippers), "shipper")
    clauses: list[str] = []
    for problem in _ProblemKind:
        if count := counts[problem]:  # Only the first clause names the total.
            clauses.append(f"{count} {problem}" if clauses else f"{count} of {total} {problem}")

    sentence = join_with_and(clauses) or f"None of the {total} lost a line"
    return " ".join([f"{sentence}.", *card.reasons])


def _problem_of(shipper: ShipperVerdict) -> _ProblemKind | None:
    if any(verdict.is_loss for verdict in shipper.scenarios):
        return _ProblemKind.LOSS
    if shipper.outcome == "failed":
        return _ProblemKind.OTHER_FAILURE
    return _ProblemKind.UNKNOWN if shipper.outcome == "unknown" else None


def remarks(card: Scorecard) -> Iterator[str]:
    """Yield the closing remarks on `--all-nodes`, `--explore` and untried scenarios."""
    for shipper in card.shippers:
        yield from _remarks_on_all_nodes(shipper)

    if card.exploration:
        yield _describe_exploration(card.exploration)
    elif card.untried and card.exit_code == 0:
        others = pluralize(len(card.untried), "other scenario")
        yield f"This pass does not cover {others}; --thorough runs all, with faults in combination."


def _remarks_on_all_nodes(shipper: ShipperVerdict) -> Iterator[str]:
    copies_by_scenario: dict[str, list[ScenarioVerdict]] = {}
    for verdict in shipper.scenarios:
        if verdict.copy_of:
            copies_by_scenario.setdefault(verdict.copy_of, []).append(verdict)

    for name, copies in copies_by_scenario.items():
        with_loss = sum(verdict.is_loss for verdict in copies)
        unknown = sum(verdict.outcome == "unknown" for verdict in copies)
        nodes = pluralize(len(copies), "node")
        result = f"In {name}, {shipper.name} lost lines on {with_loss} of {nodes}"
        yield f"{result}, and has no verdict on {unknown}." if unknown else f"{result}."


def _describe_exploration(exploration: Exploration) -> str:
    sequences = pluralize(exploration.random, "random sequence")
    tried = f"The lab ran {sequences} with seed {exploration.seed}"
    if not exploration.shortest:
        return f"{tried}, and found no loss. Another --seed gives other sequences."
    return (
        f"{tried}, and {pluralize(exploration.shorter, 'shorter one')}. "
        f"The shortest in which {exploration.shipper} lost lines follows."
    )


def describe_shipper(shipper: ShipperVerdict) -> str:
    """Return the words that follow a shipper's name, such as `lost no line in 4 scenarios`."""
    applicable = sum(verdict.outcome != "skipped" for verdict in shipper.scenarios)
    all_scenarios = pluralize(applicable, "scenario")
    unknown = sum(verdict.outcome == "unknown" for verdict in shipper.scenarios)
    losses = [verdict for verdict in shipper.scenarios if verdict.is_loss]

    if losses:
        clauses = list(_loss_clauses(losses, all_scenarios))
    elif unknown:
        clauses = [f"has no verdict in {unknown} of {all_scenarios}"]
    else:
        clauses = [f"lost no line in {all_scenarios}"]

    clauses += _other_problem_clauses(shipper)
    if losses and unknown:
        clauses.append(f"has no verdict in {unknown}")
    return join_with_and(clauses)


def _loss_clauses(losses: Sequence[ScenarioVerdict], total: str) -> Iterator[str]:
    """Yield clauses such as `failed to deliver 61 lines in 1 of 19 scenarios`."""
    missing = sum(verdict.count.missing for verdict in losses if verdict.count)
    if missing:
        clause = f"failed to deliver {pluralize(missing, 'line')} in {len(losses)} of {total}"
        accepted = sum(verdict.outcome == "accepted" for verdict in losses)
        yield f"{clause} ({accepted} accepted)" if accepted else clause

    stuck = [verdict.scenario for verdict in losses if verdict.count and verdict.count.stuck]
    if stuck:
        yield f"was stuck in {join_with_and(stuck)}"


def _other_problem_clauses(shipper: ShipperVerdict) -> Iterator[str]:
    repeating = [verdict.scenario for verdict in shipper.scenarios if verdict.excess_duplicates]
    if repeating:
        yield f"sent too many duplicates in {join_with_and(repeating)}"

    silent_outputs = []
    for verdict in shipper.scenarios:
        silent_outputs += verdict.silent_outputs
        if verdict.harm:
            yield f"{_HARMS[verdict.harm]} in {verdict.scenario}"
    if silent_outputs:
        distinct_outputs = list(dict.fromkeys(silent_outputs))
        yield f"wrote nothing to {join_with_and(distinct_outputs)}"

    for outcome, verb in _LIMIT_VERBS.items():
        titles = [COST_TITLES[cost.name] for cost in shipper.cost if cost.outcome == outcome]
        if titles:
            yield f"{verb} {join_with_and(titles)}"


def short_result(verdict: ScenarioVerdict) -> str:
    """Return the text of a cell of the scorecard, such as `1,840 lost (0.8 %)`."""
    count = verdict.count
    if count is None:
        return "does not apply" if verdict.outcome == "skipped" else "not counted"

    problems = [_describe_missing(verdict, count)] if count.is_incomplete else []
    if verdict.harm:
        problems.append(verdict.harm)
    if verdict.outcome == "unknown" and not problems:
        return "unknown: not proven"

    # A pass or a failure is plain from the text. Other outcomes are named: `accepted: 5 lost`.
    main_result = ", ".join(problems) or "no loss"
    text = ", ".join([main_result, *_side_notes(verdict, count)])
    return text if verdict.outcome in ("failed", "passed") else f"{verdict.outcome}: {text}"


def _describe_missing(verdict: ScenarioVerdict, count: Count) -> str:
    """Return a text such as `425 lost (22 %)` or `stuck, 681 missing (100 %)`."""
    parts = ["stuck"] if count.stuck else []
    if count.missing:
        parts.append(f"{count.missing:,} {_fate(verdict, count)} ({_missing_share(count)})")
    text = ", ".join(parts)
    return f"{text} in {verdict.output}" if verdict.output else text


def _fate(verdict: ScenarioVerdict, count: Count) -> str:
    """Return "cut" if all were truncated, "lost" if all are gone for good, and else "missing"."""
    if count.cut == count.missing:
        return "cut"
    return "lost" if verdict.is_loss and not count.stuck and not count.cut else "missing"


def _missing_share(count: Count) -> str:
    """Return the missing lines as a percentage. A partial loss is never rounded to 0 or 100 %."""
    if not count.written:
        return "-"

    share = count.missing / count.written
    if share < 0.0001:
        return f"<0.01{NBSP}%"
    if share < 1:
        share = min(share, 0.99)
    return number(share, "share")


def _side_notes(verdict: ScenarioVerdict, count: Count) -> Iterator[str]:
    """Yield what a cell says after its main result. Each figure is the highest of any output."""
    counts = [count, *verdict.outputs.values()]

    duplicates = max(output.duplicates for output in counts)
    if duplicates and verdict.excess_duplicates:
        yield f"{pluralize(duplicates, 'duplicate')} (too many)"
    elif duplicates and verdict.outcome == "passed":
        yield pluralize(duplicates, "duplicate")

    filtered = max(output.filtered for output in counts)
    if filtered:
        yield f"{filtered:,} filtered"
    joined = max(output.joined for output in counts)
    if joined:
        yield f"{joined:,} joined"

    for title in verdict.silent_outputs:
        yield f"nothing in {title}"


def describe_loss(verdict: ScenarioVerdict, verb: str = "") -> str:
    """Return what a loss means outside the lab, such as `2 s of logs at each update`, or ""."""
    parts = ["worst case"] if verdict.worst_case else []
    if verdict.extent:
        parts.append(f"{verb} {verdict.extent}" if verb else verdict.extent)
    return ", ".join(parts)


def cell_detail(verdict: ScenarioVerdict) -> str:
    """Return the text beside a cell: why it was skipped, or what its loss means."""
    if verdict.outcome == "skipped":
        # The note reads "It does not apply, because REASON."
        _, _, reason = verdict.notes[0].partition("because ")
        return reason.removesuffix(".")

    loss = describe_loss(verdict, verb="loses")
    parts = [loss] if loss else []
    if verdict.metrics:
        parts.append(METRICS_CLAUSES[verdict.metrics.admitted])
    return "; ".join(parts)


def describe_count(count: Count) -> str:
    """Account for every line, as in `Of 100 lines, 90 arrived whole, 10 lost; 3 duplicates`."""
    lines_by_fate = {
        "arrived cut": count.cut,
        "lost": count.lost,
        "never arrived": count.never_arrived,
        "filtered on purpose": count.filtered,
        "never accepted by the destination": count.excused,
    }
    text = f"Of {pluralize(count.written, 'line')}, {count.whole:,} arrived whole"
    for fate, lines in lines_by_fate.items():
        if lines:
            text += f", {lines:,} {fate}"

    if count.duplicates:
        text += f"; {pluralize(count.duplicates, 'duplicate')}"
    return f"{text}. The shipper stopped sending." if count.stuck else f"{text}."


def explain(verdict: ScenarioVerdict) -> Iterator[str]:
    """Yield the sentences on a scenario: the count, the notes, and what the metrics showed."""
    for title, count in verdict.outputs.items():
        yield f"Output to {title}: {describe_count(count)}"
    if verdict.count and not verdict.outputs:
        yield describe_count(verdict.count)
    if verdict.extent:
        yield f"It loses {verdict.extent}."

    yield from verdict.notes
    if verdict.evidence and not verdict.happened:
        yield verdict.evidence
    if verdict.metrics:
        yield f"Would you have known? {verdict.metrics.sentence}"
