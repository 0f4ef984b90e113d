"""Tests the files of a shipper test, and the commands that read its folder."""

import io
import json
import re
import xml.etree.ElementTree as ET

import pytest
from markdown_it import MarkdownIt
from rich.console import Console
from typer.testing import CliRunner

from lab.backends.scorecard import finish_shipper_test
from lab.cli.main import app
from lab.core.errors import Refused
from lab.live.console import LabConsole
from lab.report.serve.routes import ReportSite
from lab.report.serve.run_index import RunIndex
from tests.fakes import FakeClock
from tests.shipper_tests import FLUENT_BIT, outcome, store

MIXED = {
    "control": [outcome()],
    "outage": [outcome(lost=200)],
    "backlog": [outcome(lost=3)],
    "topic-recreated": [outcome(never_arrived=700, stuck=True)],
    "long-lines": [outcome(happened=False)],
}


def finish(folder):
    console = LabConsole(FakeClock())
    console.rich = Console(file=io.StringIO(), force_terminal=True, color_system="standard", no_color=False, soft_wrap=True)
    return finish_shipper_test(folder, console), console.rich.file.getvalue()


def lab(*arguments):
    return CliRunner().invoke(app, list(map(str, arguments)))


def test_junit_has_a_case_for_each_scenario_with_its_advice(tmp_path):
    code, _ = finish(store(tmp_path, MIXED, accepted=["backlog"]))
    cases = {case.get("name"): case[0] for case in ET.parse(tmp_path / "junit.xml").iter("testcase")}
    assert [part.tag for part in cases.values()] == ["system-out", "failure", "skipped", "failure", "error"]
    assert "rdkafka.message.timeout.ms 0" in cases["fluent-bit: outage"].get("message")
    assert "stopped sending" in cases["fluent-bit: topic-recreated"].get("message")
    assert code == json.loads((tmp_path / "verdict.json").read_text())["exit_code"] == 1


@pytest.mark.parametrize(("lost", "is_green"), [(3, False), (0, True)])
def test_accepted_loss_passes_but_is_never_green(tmp_path, lost, is_green):
    code, shown = finish(store(tmp_path, {"backlog": [outcome(lost=lost)]}, accepted=["backlog"]))
    page = (tmp_path / "report.html").read_text()
    assert (code, "\x1b[32m" in shown, 'class="badge yes"' in page, '<td class="passed"' in page) == (0, is_green, is_green, is_green)
    assert ("accepted: 3 lost" in shown) is not is_green


def test_users_text_stays_text(tmp_path):
    name = "a|b *c* _d_ <img src=x> [e](f) `g` @team\n# h \x1b[2J"
    _, shown = finish(store(tmp_path, {"outage": [outcome(lost=1)]}, shippers=(FLUENT_BIT.model_copy(update={"name": name}),)))
    html = MarkdownIt("commonmark").enable("table").render((tmp_path / "summary.md").read_text())
    assert not {"img", "a", "em", "h1"} & set(re.findall(r"<(\w+)", html))
    assert (html.count("<th>"), "<th>a|b *c* _d_ &lt;img src=x&gt; [e](f) `g` @\u200bteam" in html) == (2, True)
    assert ("\x1b[2J" in shown, "<img" in (tmp_path / "report.html").read_text()) == (False, False)


def test_commands_read_the_folder(tmp_path):
    folder = store(tmp_path / "run", MIXED)
    judged = lab("judge", folder)
    assert (judged.exit_code, "stuck, 700 missing" in judged.output) == (1, True)
    (folder / "report.html").unlink()
    assert (lab("report", folder).exit_code, (folder / "report.html").is_file()) == (0, True)
    assert lab("export", folder, "--format", "csv").exit_code == 0
    assert "fluent-bit,outage,failed,1000,800,0,0,200," in (folder / "csv/scorecard.csv").read_text()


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
