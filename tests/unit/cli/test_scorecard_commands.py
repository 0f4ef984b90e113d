"""Tests the files of a shipper test, and the commands that read its folder."""

import io
import json
import re
import shutil
import xml.etree.ElementTree as ET
from html import unescape
from pathlib import Path

import pytest
from markdown_it import MarkdownIt
from rich.console import Console
from typer.testing import CliRunner

from lab import api
from lab.cli.main import app
from lab.core.errors import Refused
from lab.live.console import LabConsole
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from lab.shippers.scorecard.exports import export_junit
from lab.shippers.scorecard.stored import judge_folder
from tests.support.fakes import FakeClock
from tests.support.shipper_tests import FLUENT_BIT, outcome, store

MIXED = {
    "control": [outcome()],
    "outage": [outcome(lost=200)],
    "backlog": [outcome(lost=3)],
    "topic-recreated": [outcome(never_arrived=700, stuck=True)],
    "long-lines": [outcome(happened=False)],
}
RELEASED_LOSSES = {
    "rolling-update": 91,
    "short-lived-pods": 300,
    "oversized-line": 58,
    "outage": 321,
    "update-in-outage": 552,
    "kill-in-outage": 822,
    "backlog": 49556,
}
"""The version that stored the recorded test gave these counts for its first shipper."""


def finish(folder):
    console = LabConsole(FakeClock())
    console.columns = 10_000
    console.rich = Console(
        file=io.StringIO(),
        force_terminal=True,
        color_system="standard",
        no_color=False,
        soft_wrap=True,
        highlight=False,
    )
    return judge_folder(folder).finish(console), console.rich.file.getvalue()


def lab(*arguments):
    return CliRunner().invoke(app, list(map(str, arguments)))


def test_junit_has_a_case_for_each_scenario_with_its_advice(tmp_path):
    code, _ = finish(store(tmp_path, MIXED, accepted=["backlog"]))
    cases = {
        case.get("name"): case[0] for case in ET.parse(tmp_path / "junit.xml").iter("testcase")
    }
    assert [part.tag for part in cases.values()] == [
        "system-out",
        "failure",
        "skipped",
        "failure",
        "error",
    ]
    assert "rdkafka.message.timeout.ms 0" in cases["fluent-bit: outage"].get("message")
    assert "stopped sending" in cases["fluent-bit: topic-recreated"].get("message")
    assert code == json.loads((tmp_path / "verdict.json").read_text())["exit_code"] == 1


def test_junit_has_one_case_with_all_reasons_why_the_test_did_not_finish(tmp_path):
    judged = judge_folder(store(tmp_path, {"control": [outcome()]}))
    card = judged.scorecard.model_copy(
        update={"reasons": ["It was interrupted.", "The history is damaged."]}
    )
    root = ET.fromstring(export_junit(judged.test, card)["junit.xml"])
    assert [error.text for error in root.iter("error")] == [
        "It was interrupted.\nThe history is damaged."
    ]


@pytest.mark.parametrize(("lost", "is_green"), [(3, False), (0, True)])
def test_accepted_loss_passes_but_is_never_green(tmp_path, lost, is_green):
    code, shown = finish(store(tmp_path, {"backlog": [outcome(lost=lost)]}, accepted=["backlog"]))
    page = (tmp_path / "report.html").read_text()
    assert (
        code,
        "\x1b[32m" in shown,
        'class="badge yes"' in page,
        '<td class="passed"' in page,
    ) == (0, is_green, is_green, is_green)
    assert ("accepted: 3 lost" in shown) is not is_green


def test_users_text_stays_text(tmp_path):
    name = "a|b *c* _d_ <img src=x> [e](f) `g` @team\n# h \x1b[2J"
    _, shown = finish(
        store(
            tmp_path,
            {"outage": [outcome(lost=1)]},
            shippers=(FLUENT_BIT.model_copy(update={"name": name}),),
        )
    )
    html = MarkdownIt("commonmark").enable("table").render((tmp_path / "summary.md").read_text())
    assert not {"img", "a", "em", "h1"} & set(re.findall(r"<(\w+)", html))
    assert (
        html.count("<th>"),
        "<th>a|b *c* _d_ &lt;img src=x&gt; [e](f) `g` @\u200bteam" in html,
    ) == (2, True)
    assert ("\x1b[2J" in shown, "<img" in (tmp_path / "report.html").read_text()) == (False, False)


def shown_everywhere(folder):
    return [
        finish(folder)[1],
        *(unescape((folder / name).read_text()) for name in ("summary.md", "report.html")),
    ]


def test_advice_has_the_fixes_of_the_losses_and_the_command_for_the_patch(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "chart").mkdir()
    for text in shown_everywhere(
        store(tmp_path / "my run", {"outage": [outcome()], "rolling-update": [outcome(lost=1)]})
    ):
        assert f"lab shipper fix ./chart -f values.yaml --from '{tmp_path}/my run'" in text
        assert [
            part in text
            for part in ("input tail: db", "--allow root", "runs as root", "timeout.ms")
        ] == [True, True, True, False]


def test_no_patch_is_proposed_where_no_setting_helps(tmp_path):
    texts = shown_everywhere(store(tmp_path, {"topic-recreated": [outcome(lost=1)]}))
    assert [
        ("No setting that the lab can change prevents this" in text, "lab shipper fix" in text)
        for text in texts
    ] == [(True, False)] * 3


@pytest.mark.parametrize(
    ("names", "command"), [("a", "lab shipper fix x"), ("ab", "lab shipper fix INPUT")]
)
def test_test_without_stored_fixes_points_to_the_fix_command(tmp_path, names, command):
    shippers = [FLUENT_BIT.model_copy(update={"name": name, "advice": None}) for name in names]
    texts = shown_everywhere(
        store(tmp_path, {"outage": [outcome(lost=1)] * len(names)}, shippers=shippers)
    )
    assert [f"{command} --from {tmp_path}" in text for text in texts] == [True] * 3


def test_commands_read_the_folder(tmp_path):
    folder = store(tmp_path / "run", MIXED)
    judged = lab("judge", folder)
    assert (judged.exit_code, "stuck, 700 missing" in judged.output) == (1, True)
    (folder / "report.html").unlink()
    assert (lab("report", folder).exit_code, (folder / "report.html").is_file()) == (0, True)
    assert lab("export", folder, "--format", "csv").exit_code == 0
    assert (
        "fluent-bit,outage,failed,1000,800,0,0,200," in (folder / "csv/scorecard.csv").read_text()
    )


@pytest.mark.parametrize("command", [("why",), ("watch",), ("export", "--format", "parquet")])
def test_other_commands_say_that_it_is_a_shipper_test(tmp_path, command):
    error = lab(*command, store(tmp_path, MIXED)).exception
    assert (type(error), "shipper test" in error.cause) == (Refused, True)


def test_site_lists_and_shows_a_shipper_test(tmp_path):
    finish(store(tmp_path / "run", MIXED))
    site = ReportSite(RunIndex(tmp_path, FakeClock()))
    assert b'<b class="status fired">failed</b>' in site.answer("/").body
    assert site.answer("/runs/run/summary.md").body.startswith(b"## Shipper test: failed")
    assert (site.answer("/metrics").status, site.answer("/runs/run/replay").status) == (200, 200)


def test_diff_shows_both_scorecards_and_the_change(tmp_path):
    other = FLUENT_BIT.model_copy(update={"name": "<i>fixed", "digest": "b2"})
    first = store(tmp_path / "a", MIXED)
    second = store(
        tmp_path / "b", {"outage": [outcome()], "long-lines": [outcome(cut=3)]}, shippers=(other,)
    )
    answer = lab("diff", first, second)
    rows = {
        cells[0]: cells[1:]
        for line in answer.output.splitlines()
        if (cells := re.split(" {2,}", line.strip()))
    }
    assert (answer.exit_code, rows["outage"][1:], rows["backlog"][1:], rows["digest"]) == (
        0,
        ["no loss", "-200"],
        ["not run"],
        ["b2"],
    )
    assert len(rows["long-lines"]) == 2  # An unknown outcome has no difference.
    page = (second / "diff-a.html").read_text()
    assert ("<td>-200</td>" in page, "<i>fixed" in page) == (True, False)


def test_stored_test_of_the_first_format_keeps_its_counts_in_the_api(tmp_path):
    folder = shutil.copytree(
        Path(__file__).parents[2] / "data" / "recorded" / "shipper-test-format-1", tmp_path / "run"
    )
    opened = api.open_run(folder)
    assert not opened.report.exists()
    assert api.judge(folder).scorecard == opened.scorecard
    losses = {
        one.scenario: one
        for one in opened.scorecard.shippers[0].scenarios
        if one.outcome != "passed"
    }
    assert {name: one.count.missing for name, one in losses.items()} == RELEASED_LOSSES
    assert re.fullmatch(r"\d s of logs at each update", losses["rolling-update"].extent)
    assert [name for name, one in losses.items() if one.worst_case] == [
        "short-lived-pods",
        "backlog",
    ]
    assert ("worst case" in opened.summary(), "worst case" in opened.report.read_text()) == (
        True,
        True,
    )
    (advice,) = opened.scorecard.shippers[0].advice
    assert (advice.scenarios, "Run `lab shipper fix`" in advice.instruction) == (list(losses), True)
