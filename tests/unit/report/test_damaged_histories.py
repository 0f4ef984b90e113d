"""Tests that a history with generated damage is refused or shown, and never causes a traceback."""

import io
import json
from importlib.util import find_spec
from pathlib import Path
from typing import Any

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st
from rich.console import Console

from lab.core.errors import LabError
from lab.history.history import HISTORY_FILE
from lab.live import watch
from lab.report.diff import page as diff
from lab.report.diff.sides import align_run
from lab.report.exports.stored import StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.folder import read_and_judge
from lab.report.run import page, why
from lab.report.serve.live_metrics import LiveMetrics
from tests.support.histories import cascade

EVERY_S = 15
"""Samples so far apart make a history that is judged in milliseconds."""


def lines() -> list[dict[str, Any]]:
    events = cascade().history().events
    kept = [e for e in events if e.kind != "sample" or e.at_s % EVERY_S < 1]
    return [
        {"seq": seq, "at_s": e.at_s, "kind": e.kind, "cause": None, **e.fields}
        for seq, e in enumerate(kept)
    ]


LINES = lines()
VALUES = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(),
    st.floats(),
    st.text(max_size=9),
    st.sampled_from(["begin", "end", "True", "steady", "\x1b[2J", "\ud800", "<b>"]),
    st.lists(st.none() | st.integers(), max_size=2),
    st.dictionaries(
        st.sampled_from(["name", "caps", "pods"]), st.none() | st.integers(), max_size=2
    ),
)


@st.composite
def damages(draw: st.DrawFn) -> list[dict[str, Any]]:
    """Generate the history with a few events changed, removed or moved."""
    events = json.loads(json.dumps(LINES))
    kinds = sorted({line["kind"] for line in LINES})
    for _ in range(draw(st.integers(1, 3))):
        kind = draw(st.sampled_from(kinds))
        number = draw(
            st.sampled_from([n for n, line in enumerate(events) if line.get("kind") == kind] or [0])
        )
        target = events[number]
        while (
            inner := [name for name, value in target.items() if isinstance(value, dict) and value]
        ) and draw(st.booleans()):
            target = target[draw(st.sampled_from(sorted(inner)))]
        name = draw(st.sampled_from(sorted(target) or ["kind"]))
        match draw(st.sampled_from(["change", "change", "forget", "drop", "repeat"])):
            case "change":
                target[name] = draw(VALUES)
            case "forget":
                target.pop(name, None)
            case "drop":
                del events[number]
            case _:
                events.insert(draw(st.integers(0, len(events))), events[number])
    return events


def use(folder: Path) -> None:
    """Do everything that the lab does with a stored run."""
    watch.print_state(folder, Console(file=io.StringIO(), width=100), None)
    history, verdict = read_and_judge(folder)
    newest = LiveMetrics("run")
    newest.observe(history.events)
    list(newest.metric_families())
    page.render_report(history, verdict).encode()
    for result in verdict.links:
        if result.status == "fired":
            why.explanation_lines(why.explain_link(history, verdict, result.link), history.origin_s)
    sides = [align_run(letter, "run", history, verdict) for letter in "AB"]
    diff.format_diff_text(*sides)
    diff.render_diff_page(*sides).encode()
    for name, make in EXPORTERS_BY_FORMAT.items():
        if name != "parquet" or find_spec("pyarrow"):
            make(StoredRun("run", history, verdict))


@pytest.mark.slow
@settings(
    max_examples=40,
    derandomize=True,
    suppress_health_check=[HealthCheck.function_scoped_fixture, HealthCheck.too_slow],
)
@given(damages())
def test_a_damaged_history_is_refused_or_shown(
    tmp_path: Path, events: list[dict[str, Any]]
) -> None:
    (tmp_path / HISTORY_FILE).write_text("".join(json.dumps(line) + "\n" for line in events))
    try:
        use(tmp_path)
    except LabError as error:
        assert error.exit_code == 2  # noqa: PT017  # either way is right


def test_source_history_is_valid_before_it_is_damaged(tmp_path: Path) -> None:
    (tmp_path / HISTORY_FILE).write_text("".join(json.dumps(line) + "\n" for line in LINES))
    use(tmp_path)
