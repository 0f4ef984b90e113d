"""Adds a made-up kind of result, and uses it with every command that opens a stored folder."""

from dataclasses import dataclass

import pytest

from lab import api
from lab.backends.stored_result import Listing, StoredResult
from lab.results import table
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from tests.support import histories
from tests.support.fakes import FakeClock
from tests.support.shipper_fixes import store_fix


@dataclass(frozen=True)
class PingTest(StoredResult):
    lost: int
    title = "ping test"
    main_file = "pings.txt"

    @classmethod
    def is_in(cls, folder):
        return (folder / cls.main_file).is_file()

    @classmethod
    def read(cls, folder):
        return cls(folder, (folder / cls.main_file).read_text().split().count("lost"))

    @classmethod
    def listing(cls, folder):
        return Listing(cls.title, cls.read(folder).summary(), "fired")

    @property
    def exit_code(self):
        return 1 if self.lost else 0

    def summary(self):
        return f"{self.lost} pings were lost"

    def page(self):
        return f"<h1>{self.summary()}</h1>"

    def files(self):
        yield "summary.md", f"# {self.summary()}"

    def exporters(self):
        return {"csv": lambda: {"pings.csv": b"lost\n%d\n" % self.lost}}


@pytest.fixture
def pings(monkeypatch, tmp_path):
    folder = tmp_path / "runs" / "pings"
    folder.mkdir(parents=True)
    (folder / "pings.txt").write_text("ok lost ok lost")
    monkeypatch.setattr(table, "KINDS", [PingTest, *table.KINDS])
    return folder


def test_judge_prints_the_summary_writes_the_files_and_exits_with_its_code(lab, pings):
    answer = lab("judge", pings)
    assert (answer.code, "2 pings were lost" in answer.out) == (1, True)
    assert (pings / "summary.md").read_text() == "# 2 pings were lost"


def test_report_writes_its_page(lab, pings):
    assert lab("report", pings).code == 0
    assert (pings / "report.html").read_text() == "<h1>2 pings were lost</h1>"


def test_export_has_its_formats_and_refuses_the_others(lab, pings):
    assert lab("export", pings, "--format", "csv").code == 0
    assert (pings / "csv" / "pings.csv").read_text() == "lost\n2\n"
    refused = lab("export", pings, "--format", "junit")
    assert (
        refused.code,
        "a ping test has no such export" in refused.text,
        "--format csv" in refused.text,
    ) == (2, True, True)


def test_the_site_lists_it_and_shows_its_page(pings):
    site = ReportSite(RunIndex(pings.parent, FakeClock()))
    listed = site.answer("/").body.decode()
    assert "<small>ping test</small>" in listed
    assert '<b class="status fired">2 pings were lost</b>' in listed
    assert "/replay" not in listed
    assert site.answer("/runs/pings/report.html").body == b"<h1>2 pings were lost</h1>"


def test_the_api_opens_it_without_writing_and_judges_it(pings):
    assert (api.open_run(pings).lost, (pings / "report.html").exists()) == (2, False)
    assert api.judge(pings).report.is_file()


def test_commands_for_experiments_name_its_kind(lab, pings):
    run = histories.store(histories.baseline().history(), pings.parent / "baseline")
    for words in (
        ("why", pings),
        ("watch", pings),
        ("serve", "--replay", pings),
        ("diff", run, pings),
        ("diff", pings, pings),
    ):
        answer = lab(*words)
        assert (answer.code, "a ping test" in answer.text) == (2, True), words


def test_the_api_opens_a_fix_as_lab_judge_does(lab, tmp_path):
    fix = api.open_run(store_fix(tmp_path / "fix"))
    assert isinstance(fix, api.JudgedFix)
    assert not fix.report.exists()
    assert api.judge(fix.folder).report.is_file()
    answer = lab("judge", fix.folder)
    assert (answer.code, fix.summary().splitlines()[0] in answer.out) == (fix.exit_code, True)
