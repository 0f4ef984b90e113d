"""States the result of an edge search in sentences, as JSON and as JUnit XML."""

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from lab.core.formatting import join_with_and, long_duration, pluralize
from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml
from lab.report.sweep.proportions import exact_interval, format_count
from lab.studies.edge.limits import limit_sentences
from lab.studies.edge.result import BACKLOG_FIELD, NO_RECOVERY_LINK, NODES_LOST_LINK, SearchResult, Threshold, round_to_two_digits
from lab.studies.edge.shipper import lines_lost, shipper_sentences


def describe_result(search: SearchResult) -> str:
    """Say what the variant's nodes survive, what breaks beyond that, whether the platform recovers, and where a limit breaks."""
    return " ".join(map(_describe_view, search.views))


def _describe_view(search: SearchResult) -> str:
    if search.doubted_harm:
        sentences = [*_doubted_harm_sentences(search, search.doubted_harm), *_unknown_run_sentences(search)]
    elif search.by_limits:
        sentences = [*limit_sentences(search), *_unknown_run_sentences(search)]
    else:
        sentences = [
            *_survival_sentences(search),
            *_recovery_sentences(search),
            *_unknown_run_sentences(search),
            *shipper_sentences(search),
        ]
    return " ".join(sentences)


def _doubted_harm_sentences(search: SearchResult, value: float) -> Iterator[str]:
    harm = _harm_phrase(search)
    yield f"The edge is not known: with {search.field} = {search.format_value(value)}, an attempt {harm} but does not count."
    if search.survived:
        yield f"Up to {search.format_value(search.survived)}, no attempt {harm}."
    if search.first_harm:
        yield f"The first run that counts and {harm} had {search.format_value(search.first_harm)}."
    yield "Remove the cause of that attempt's doubt, and search again in another folder with --out."


def _harm_phrase(search: SearchResult) -> str:
    return "broke a limit" if search.by_limits else f"lost {search.node_noun}s"


def attempt_rows(search: SearchResult) -> list[list[str]]:
    """Return a row for each kind of result, with the values of all attempts that had it."""
    rows = []
    for view in search.views:
        titles = {False: f"lost no {view.node_noun}", True: _harm_phrase(view), None: "not counted"}
        if view.by_limits:
            titles |= {False: "kept every limit", None: "not counted for limits"}
        for outcome, title in titles.items():
            values = sorted((value for value, _, harmful in view.attempts if harmful is outcome), key=view.axis.step_of_value)
            if values:
                rows.append([title, ", ".join(f"{value:g}" for value in values)])
    return rows


def describe_hint(search: SearchResult) -> str | None:
    """Say where the simulator expected the edge and how many runs that saved, or return None if the simulator was not used."""
    if (saved := search.runs_saved()) is None:
        return None
    hint = search.hints[NODES_LOST_LINK]
    outside = "before this range" if search.axis.step_of_value(hint) < 0 else "beyond this range"
    where = f"near {search.format_value(round_to_two_digits(hint))}" if search.axis.contains(hint) else outside
    effect = f"{'costs' if saved < 0 else 'saves'} {pluralize(abs(saved), 'run')}"
    return f"The simulator expects the edge {where}. Starting there {effect} (computed)."


def _survival_sentences(search: SearchResult) -> Iterator[str]:
    threshold, survived, first_harm = search.threshold(NODES_LOST_LINK), search.survived, search.first_harm
    tests_shipper = search.on_kind and any(run.verdict.shippers for run in search.runs)
    owner = "The simulated" if search.simulated else "The lab's" if tests_shipper else "Your"
    nodes = f"{owner} {search.node_noun}s"
    harshest, mildest = ("most", "least") if search.axis.is_rising else ("least", "most")
    if survived is not None:
        limit = f", the {harshest} that was tried" if first_harm is None else ""
        yield f"{nodes} survive {_describe_value(search, survived)}{limit}."
    elif first_harm is not None:
        yield f"{nodes} do not even survive {_describe_value(search, first_harm)}, the {mildest} that was tried."
    else:
        yield f"No {'simulated ' if search.simulated else ''}run shows whether nodes are lost."
    if first_harm is not None:
        yield f"With {search.format_value(first_harm)}, {_describe_harm(search, first_harm)}."
    if counts := [f"{format_count(*_count_losses(search, value))} with {search.format_value(value)}" for value in _values_at_edge(search)]:
        yield f"The runs that lost {search.node_noun}s were {join_with_and(counts)}."
    if threshold and threshold.exceptions:
        exceptions = _list_values(search, (value for value, _ in threshold.exceptions))
        once = " in one run" if len(threshold.exceptions) == 1 else ""
        yield f"That edge is not sharp: no {search.node_noun} was lost{once} with {exceptions}."


def _values_at_edge(search: SearchResult) -> list[float]:
    return [value for value in (search.survived, search.first_harm) if value is not None]


def _count_losses(search: SearchResult, value: float) -> tuple[int, int]:
    """Return the number of runs with this value that lost nodes, and the number that can tell."""
    outcomes = [lost for tried, lost in search.outcomes(NODES_LOST_LINK) if tried == value]
    return sum(outcomes), len(outcomes)


def _describe_harm(search: SearchResult, value: float) -> str:
    """Say what happened in the first run that lost nodes with this value."""
    verdict = next(run.verdict for run in search.runs if run.value == value and run.link_fired(NODES_LOST_LINK))
    if search.has_injected_loss:
        count = len(verdict.link(NODES_LOST_LINK).evidence["nodes"])
        return f"{pluralize(count, 'other node')} {'was' if count == 1 else 'were'} lost after the injected loss"
    effects = [link for link in verdict.links if link.status == "fired" and 2 <= link.link < NO_RECOVERY_LINK]
    first = min(effects, key=lambda link: link.fired_at_s or 0.0)
    return ", then ".join(dict.fromkeys(re.split("[,:;] ", link.reason)[0] for link in (first, verdict.link(NODES_LOST_LINK))))


def _recovery_sentences(search: SearchResult) -> Iterator[str]:
    threshold, outcomes = search.threshold(NO_RECOVERY_LINK), search.outcomes(NO_RECOVERY_LINK)
    if threshold is None:
        return
    recovered = sum(not fired for _, fired in outcomes)
    if 0 < recovered < len(outcomes) and outcomes == search.outcomes(NODES_LOST_LINK):
        yield f"Of the runs that lost nodes, {format_count(0, len(outcomes) - recovered)} recovered by themselves."
        return
    if threshold.value is None:
        yield f"The platform recovered by itself in {format_count(recovered, len(outcomes))} of the runs."
    else:
        direction = "on" if search.axis.is_rising else "down"
        yield f"From {search.format_value(threshold.value)} {direction}, the platform does not recover by itself."
    if exceptions := list(_recovery_exceptions(search, threshold)):
        yield f"Exceptions: it {', and it '.join(exceptions)}."


def _recovery_exceptions(search: SearchResult, threshold: Threshold) -> Iterator[str]:
    for outcome, verb in ((True, "did not recover"), (False, "recovered")):
        if values := [value for value, fired in threshold.exceptions if fired == outcome]:
            yield f"{verb} with {_list_values(search, values)}"


def _unknown_run_sentences(search: SearchResult) -> Iterator[str]:
    if unknown := [attempt for _, attempt, harmful in search.attempts if harmful is None]:
        yield f"Not counted: {pluralize(len(unknown), 'run')} without a clear result."
        if search.inconclusive:
            yield f"The search is not finished: its last attempt was {unknown[-1].describe()}."


def _list_values(search: SearchResult, values: Iterable[float]) -> str:
    """List the values. If one is repeated, each gets its number of runs, because a single number would read as the total."""
    counts = Counter(values)
    repeated = counts.total() > len(counts)
    return join_with_and(
        [search.format_value(value) + (f" ({pluralize(count, 'run')})" if repeated else "") for value, count in counts.items()]
    )


def _describe_value(search: SearchResult, value: float) -> str:
    if search.field == BACKLOG_FIELD:
        return f"Kafka's return with the logs of {long_duration(value)}"
    kafka_away = search.field == "outage_s" and any(run.link_fired(0) for run in search.runs)
    return f"Kafka being away for {search.format_value(value)}" if kafka_away else f"{search.field} = {search.format_value(value)}"


def check_result(search: SearchResult, at_least: float | None) -> Outcome:
    """Return "failure" if a run was harmful up to `at_least`, "error" if the runs cannot tell, and otherwise "passed"."""
    outcomes = {_check_view(view, at_least) for view in search.views}
    if "failure" in outcomes:
        return "failure"
    return "error" if "error" in outcomes else "passed"


def _check_view(search: SearchResult, at_least: float | None) -> Outcome:
    if at_least is None:
        return "error" if search.inconclusive or search.doubted_harm else "passed"
    is_harmless = search.is_harmless_up_to(at_least)
    if is_harmless is False:
        return "failure"
    return "passed" if is_harmless and not search.inconclusive else "error"


def as_junit(experiment: str, world: str, searches: Sequence[SearchResult], at_least: float | None) -> bytes:
    """Return `junit.xml`. For each variant it has the test cases of the answer, and then one for each attempt."""
    cases = []
    for search in searches:
        prefix = f"{search.arm}: " if search.arm else ""
        answers = [_edge_case(search)] if at_least is None else [_required_value_case(view, at_least) for view in search.views]
        cases += [replace(case, name=prefix + case.name) for case in (*answers, *_attempt_cases(search, at_least))]
    return render_junit_xml(f"{experiment}.edge", cases, {"world": world}, "\n".join(map(describe_result, searches)), {"time": "0.000"})


def _edge_case(search: SearchResult) -> JunitCase:
    """Pass only if a harmless run lies before the first harmful one."""
    outcome = check_result(search, None)
    has_both_sides = all(view.survived for view in search.views) and any(view.first_harm for view in search.views)
    if outcome == "passed" and not has_both_sides:
        outcome = "failure"
    return JunitCase("the edge is found", outcome, describe_result(search))


def _required_value_case(search: SearchResult, at_least: float) -> JunitCase:
    claim = "limits are kept with" if search.by_limits else "nodes survive"
    return JunitCase(f"{claim} {search.field}={at_least:g}", _check_view(search, at_least), _describe_view(search))


def _attempt_cases(search: SearchResult, at_least: float | None) -> Iterator[JunitCase]:
    """Fail a harmful attempt only up to `at_least`, because a search has to go beyond the edge."""
    step = search.axis.step_of_value
    for entries in zip(*(view.attempts for view in search.views), strict=True):
        value, attempt, _ = entries[0]
        harms = [harmful for _, _, harmful in entries]
        outcome: Outcome = "skipped" if None in harms else "passed"
        if any(harms) and at_least is not None and step(value) <= step(at_least):
            outcome = "failure"
        yield JunitCase(f"{attempt.name} with {search.field}={value:g}", outcome, attempt.describe())


def as_json(experiment: str, world: str, searches: Sequence[SearchResult]) -> dict[str, Any]:
    """Return the content of `edge.json`."""
    return {"experiment": experiment, "world": world, "arms": [_arm_as_json(search) for search in searches]}


def _arm_as_json(search: SearchResult) -> dict[str, Any]:
    links = {"nodes_lost": NODES_LOST_LINK, "stays_down": NO_RECOVERY_LINK}
    limits = search.views[-1]
    limit_edge = {"first": limits.first_broken_limits, "kept": limits.survived, "broken": limits.first_harm}
    return {
        "arm": search.arm,
        "field": search.field,
        "from": search.axis.harmless,
        "to": search.axis.harmful,
        "answer": describe_result(search),
        "edges": {name: _threshold_as_json(search, link) for name, link in links.items()},
        **({"limit_edge": limit_edge} if limits.by_limits else {}),
        "losses": [
            {
                "value": value,
                "runs_with_loss": count[0],
                "runs": count[1],
                "share_interval": [round(end, 3) for end in exact_interval(*count)],
            }
            for value in ([] if search.by_limits else _values_at_edge(search))
            for count in [_count_losses(search, value)]
        ],
        "runs": [
            {
                "value": run.value,
                **{name: run.link_fired(link) for name, link in links.items()},
                **({"lines_lost": lines_lost(run)} if run.verdict.shippers else {}),
                **({"limit_broken": run.broke_limit, **run.verdict.model_dump(include={"limits"})} if limits.by_limits else {}),
                "report": run.href,
            }
            for run in search.runs
        ],
        "attempts": [
            {"run": attempt.round, "value": value, "outcome": attempt.outcome, "result": attempt.describe(), "report": attempt.href}
            for value, attempt, _ in search.attempts
        ],
        "runs_saved": search.runs_saved(),
    }


def _threshold_as_json(search: SearchResult, link: int) -> dict[str, Any] | None:
    if search.by_limits or (threshold := search.threshold(link)) is None:
        return None
    return {
        "found": threshold.found,
        "value": threshold.value,
        "exceptions": [value for value, _ in threshold.exceptions],
        "likely": None if threshold.value is None else [float(f"{value:.3g}") for value in search.estimate(link).likely],
        "simulated": float(f"{search.hints[link]:.3g}") if link in search.hints else None,
    }
