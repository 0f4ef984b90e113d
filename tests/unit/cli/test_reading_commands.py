"""Tests the commands that read a stored run."""

import re
import shlex
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from lab.backends.judging import judge_and_report
from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.core.errors import Refused
from lab.report.folder import read_and_judge
from tests.support import histories
from tests.support.command_line import Lab
from tests.support.fakes import largest_file

FORMAT_1 = Path(__file__).parents[2] / "data" / "recorded" / "format-1"


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return histories.store(
        histories.cascade().history(), tmp_path_factory.mktemp("runs") / "cascade"
    )


def test_why_tells_the_path_from_a_link_to_its_step(lab: Lab, run: Path) -> None:
    text = lab("why", run, "link4").text
    assert "link 4, Pods evicted: fired at +27.0" in text
    assert (
        text.index("evicting") < text.index("node worker2 was lost") < text.index("timeline step")
    )
    assert "likely but not proven" in text


def test_why_says_only_that_a_quiet_link_did_not_fire(lab: Lab, tmp_path: Path) -> None:
    folder = histories.store(histories.cascade().with_platform().history(), tmp_path / "fired")
    text = lab("why", folder, "link7").out
    assert text.startswith("link 7, Vault down: did not fire")
    assert "no link fired" not in text.lower()


@pytest.mark.slow
def test_diff_prints_a_table_and_writes_a_page(lab: Lab, run: Path, tmp_path: Path) -> None:
    other = histories.store(histories.baseline().history(), tmp_path / "baseline")
    text = lab("diff", run, other).text
    assert "A cascade: cascade, aligned on Kafka's return" in text
    assert " 3 Nodes NotReady" in text
    page = other / "diff-cascade.html"
    assert f"page: {page}" in text
    assert page.read_text(encoding="utf-8").startswith("<!doctype html>")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("form", "first"),
    [
        ("junit", "junit.xml"),
        ("openmetrics", "summary.txt"),
        ("csv", "series.csv"),
        ("chaostoolkit", "experiment.json"),
    ],
)
def test_export_writes_the_files_of_a_format_and_names_them(
    lab: Lab, form: str, first: str
) -> None:
    files = lab("export", shutil.copytree(FORMAT_1, "old"), "--format", form).text.splitlines()
    assert files[0] == f"old/{form}/{first}"
    assert all(Path(file).is_file() for file in files)
    assert lab("export", "old", "--format", form, "--out", "new/place").text.startswith(
        f"new/place/{first}"
    )


@pytest.mark.slow
def test_the_example_is_a_small_real_incident_as_expected_and_never_overwritten(lab: Lab) -> None:
    made = lab("example")
    assert (made.code, Path("runs/example/report.html").is_file(), "SIMULATED" in made.text) == (
        0,
        True,
        False,
    )
    assert "expected deviated: as expected" in made.text
    assert "warning" not in made.text
    assert re.search(r"action new-gossip-key +\+217 s +effective", made.text)
    assert "the system recovered" in " ".join(made.text.split())
    assert lab("why", "runs/example").text.count(": fired at") == 11
    assert lab("example").code == 2
    assert (
        sum(file.stat().st_size for file in RECORDED_RUN_FOLDER.iterdir()) < 700_000
    )  # It has the cure, and the metrics for `lab alerts`.


@pytest.mark.slow
def test_the_recorded_shipper_test_has_its_scorecards_and_no_path_of_a_machine(lab: Lab) -> None:
    made = lab("example", "--shippers", "--verbose")
    assert (made.code, made.text.count("Scorecard of")) == (0, 5)
    assert "stored no fixes" not in made.text
    assert not re.search(
        r"/(tmp|work|root|home)/",
        Path("runs/example-shippers/report.html").read_text(encoding="utf-8"),
    )
    assert (
        lab("judge", "runs/example-shippers").code,
        lab("example", "--shippers").code,
        lab("example").code,
    ) == (1, 2, 0)


@pytest.mark.slow
def test_the_recorded_fix_applies_as_printed_and_links_to_its_tests(lab: Lab) -> None:
    made = lab("example", "--fix")
    moved = lab("example", "--fix", "--out", str(Path("my fix").absolute()))
    commands = moved.text.replace("\\\n", "")
    subprocess.run(["git", "init", "--quiet"], check=True)
    Path("docs").mkdir()
    subprocess.run(shlex.split(re.search(r"git -C .*", commands)[0]), cwd="docs", check=True)
    patched = Path(shlex.split(re.search(r"lab edge .*", commands)[0])[-1])
    assert (patched.parts[-3], "storage: file_storage" in patched.read_text()) == ("my fix", True)

    assert (made.code, lab("example", "--fix", "--shippers").code) == (0, 2)
    subprocess.run(shlex.split(re.search(r"git -C .*", made.text)[0]), check=True)
    assert "storage: file_storage" in "".join(
        file.read_text() for file in Path("runs/example-fix/input").iterdir()
    )
    page = Path("runs/example-fix/report.html").read_text(encoding="utf-8")
    assert {
        Path("runs/example-fix", link).is_file() for link in re.findall(r'href="(\./[^"#]+)', page)
    } == {True}
    assert not re.search(r"/(tmp|work|root|home)/", page)


def test_a_run_of_format_1_keeps_its_verdict() -> None:
    history, verdict = read_and_judge(FORMAT_1)
    assert history.header["format"] == 2
    assert (verdict.status, verdict.verdict, verdict.as_expected) == ("completed", "deviated", True)
    assert [link.link for link in verdict.links if link.status == "fired"] == [0, 1, 2, 3, 4, 6]
    assert (verdict.requests.n, verdict.requests.profiles["steady"].latency_ms_p99) == (
        1400,
        1419.02,
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "command", ["judge", "report", "why", "diff old", "watch", "watch --at 40"]
)
def test_every_command_opens_that_compressed_run(lab: Lab, command: str) -> None:
    answer = lab(*command.split(), shutil.copytree(FORMAT_1, "old"))
    assert (answer.code, bool(answer.out)) == (0, True)


@pytest.mark.parametrize(("command", "code"), [("judge", 0), ("report", Refused.exit_code)])
def test_verdict_is_printed_when_the_disk_is_full(
    lab: Lab, tmp_path: Path, command: str, code: int
) -> None:
    folder = histories.store(histories.cascade().history(), tmp_path / "run")
    (folder / "verdict.json").write_text("old")
    with largest_file(100):
        answer = lab(command, str(folder))
    assert (answer.code, "verdict deviated" in answer.text) == (code, True)
    assert (folder / "verdict.json").read_text() == "old"
    assert {place.name for place in folder.iterdir()} == {"history.jsonl", "verdict.json"}


@pytest.mark.slow
def test_escape_sequences_of_a_run_are_shown_as_text(lab: Lab, tmp_path: Path) -> None:
    story = histories.cascade().add(
        200.0,
        "kube_event",
        object="Pod/app-1",
        reason="Unhealthy",
        message="probe: \x1b]0;title\x07\x1b[2J",
    )
    folder = histories.store(story.history(), tmp_path / "run")
    event = next(
        event for event in story.history().events_of("kube_event") if "title" in event["message"]
    )
    told = lab("why", folder, event.seq).text
    assert r"\x1b]0;title\x07\x1b[2J" in told
    assert "\x1b" not in told


@pytest.mark.parametrize("form", ["chaostoolkit", "junit"])
def test_a_name_that_lab_run_refuses_is_refused_and_nothing_is_written(
    lab: Lab, tmp_path: Path, form: str
) -> None:
    folder = histories.store(histories.cascade().history(), tmp_path / "runs" / "run")
    history = folder / "history.jsonl"
    history.write_text(
        history.read_text().replace('"name": "cascade"', '"name": "../../elsewhere"')
    )
    assert lab("export", folder, "--format", form).code == 2
    assert {place.name for place in tmp_path.rglob("*")} == {"runs", "run", "history.jsonl"}


@pytest.mark.slow
def test_concurrent_judges_of_one_run_do_not_conflict(run: Path) -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(judge_and_report, [run] * 4))
    assert not list(run.glob(".*"))


def test_missing_events_make_the_verdict_unknown(lab: Lab, tmp_path: Path) -> None:
    folder = histories.store(histories.cascade().history(), tmp_path / "run")
    history = folder / "history.jsonl"
    lines = history.read_text().splitlines(keepends=True)
    history.write_text("".join(lines[:500] + lines[700:]))
    result = lab("judge", folder)
    assert result.code == 3
    assert "200 events are missing from the history" in result.text


def test_watch_counts_second_from_the_steady_phase_and_at_from_the_preparation(
    lab: Lab, run: Path
) -> None:
    text = lab("watch", run, "--second", 125).text
    assert "at +35 s" in text
    assert text == lab("watch", run, "--at", 125 + histories.STEADY).text
    assert lab("watch", run, "--second", 1, "--at", 1).code == 2
