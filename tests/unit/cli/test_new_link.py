"""A made-up link, added as a real one is: with one record. Every part of the lab knows it, and older runs keep their verdict."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from lab.checkers.conditions import Condition, judge_conditions
from lab.checkers.links.table import LINKS
from lab.checkers.result import Link, LinkResult
from lab.checkers.run_times import RunTimes
from lab.checkers.series import peak_value, samples_after_steady
from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.experiments.links import LINK_MODULES
from lab.experiments.schema import experiment_schema
from lab.history.history import History
from lab.report.exports.stored import StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.folder import read_and_judge as read_run
from lab.report.run.page import render_report
from lab.report.sweep.link_table import markdown_table
from tests.support import histories
from tests.support.command_line import Lab
from tests.support.histories import END, between, constant

pytestmark = pytest.mark.slow


def check(history: History, times: RunTimes) -> LinkResult:
    used = samples_after_steady(history.samples("disk_used_ratio"), times)
    full = Condition(used, threshold=0.95, recovery_threshold=0.8, description="a disk was full")
    return judge_conditions(LINK, [full], times, "every disk had space", peak=peak_value(used))


LINK = Link(
    number=99,
    title="Disks fill up",
    short="disks",
    measure="used share of the fullest disk",
    unit="share",
    causes=(1,),
    needs_probe_for="disk_used_ratio",
    shown_by=("disk_used_ratio",),
    check=check,
)


@pytest.fixture
def added(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setitem(LINK_MODULES, LINK.number, "disks_fill_up")
    monkeypatch.setitem(LINKS, LINK.number, LINK)
    experiment_schema.cache_clear()
    yield
    experiment_schema.cache_clear()


@pytest.fixture
def run(tmp_path: Path, added: None) -> Path:
    story = histories.cascade().series(
        "disk_used_ratio", "worker", between(120, END, constant(1.0), constant(0.4))
    )
    return histories.store(story.history(), tmp_path / "run")


@pytest.mark.parametrize(
    ("command", "expected"),
    [
        ("judge RUN", ["link 99 Disks fill up", "+25 s  a disk was full"]),
        (
            "judge RUN --verbose",
            [
                "link 99 Disks fill up                     fired at +25 s",
                "Disks fill up (a disk was full)",
            ],
        ),
        (
            "why RUN",
            [
                "link 99, Disks fill up: fired at +25.0 s, 68.0 s after link 1",
                "disk_used_ratio of worker: 100 %",
            ],
        ),
        ("watch RUN --at 280", ["● 99 disks +25s"]),
        ("diff RUN RUN", ["99 Disks fill up"]),
        ("experiments fields --verbose", ["a list of 0, 1, ", " or 99"]),
        (
            "run cascade --dry-run --set expected.links=[98]",
            ["expected.links.0 is 98; allowed: 0, 1, ", " or 99"],
        ),
    ],
)
def test_each_command_shows_the_new_link(
    lab: Lab, run: Path, command: str, expected: list[str]
) -> None:
    text = lab(*command.replace("RUN", str(run)).split()).text.replace("\u00a0", " ")
    assert [part for part in expected if part not in text] == [], text


def test_the_report_and_every_export_have_it(run: Path) -> None:
    history, verdict = read_run(run)
    page = render_report(history, verdict)
    assert '<a href="#link-99">Disks fill up</a>' in page
    assert 'id="link-99"><th scope="row"><b>99</b> Disks fill up</th>' in page
    stored = StoredRun("run", history, verdict)
    exported = {
        form: any(b"Disks fill up" in file for file in export(stored).values())
        for form, export in EXPORTERS_BY_FORMAT.items()
        if form not in ("parquet", "svg", "png")
    }
    assert all(exported.values()), exported  # Parquet and the overview have no links.


@pytest.mark.parametrize("name", ["held", "recorded", "example"])
def test_an_older_run_keeps_its_verdict(
    name: str, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    held = histories.store(histories.platform().history(), tmp_path / "held")
    folder = {
        "held": held,
        "recorded": Path(__file__).parents[2] / "data" / "recorded" / "format-1",
        "example": RECORDED_RUN_FOLDER,
    }[name]
    before = read_run(folder)[1]
    request.getfixturevalue("added")
    verdict = read_run(folder)[1]
    assert before.verdict == ("held" if name == "held" else "deviated")
    assert verdict.link(99).status == "unmeasured"
    assert verdict.model_copy(update={"links": verdict.links[:-1]}) == before
    assert markdown_table([], {(): [verdict, before]}) == markdown_table(
        [], {(): [verdict, verdict]}
    )
