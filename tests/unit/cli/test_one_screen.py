"""Each command that needs no cluster ends with one screen: its answer, the evidence, and commands that work as printed."""

import re
import shlex
import shutil

import pytest

from lab.cli.example_command import RECORDED_RUN_FOLDER, RECORDED_SHIPPER_TEST_FOLDER
from lab.live.console import LabConsole
from lab.shippers.scorecard.overview import overview_lines
from lab.shippers.scorecard.stored import judge_folder
from scripts.manual.commands import all_commands
from tests.support.command_line import SET_SHORT

LINES, COLUMNS = 40, 100
ALL = dict(all_commands())
SIM = f"cascade --world sim {shlex.join(SET_SHORT)}"
ANSWERS = {
    "--help": "Reproduces",
    "help": "Get started",
    "example --out new": "The platform collapsed, as expected: nodes, Consul",
    "example --shippers --out new": "Failed: ",
    "example --fix --out new": "Fixed: With the patch",
    "report run": "",
    "judge run": "The platform collapsed, as expected: nodes, Consul",
    "why run": "link 0, Kafka away: fired",
    "why run link4": "link 4, Pods evicted: fired",
    "diff run run": "The platform collapsed",
    "diff test test": "A: test: ",
    "export run --format junit": "junit",
    "watch run --second 250": "",
    f"run {SIM}": "The platform ",
    f"run {SIM} --set steady_s=20 --fix sidecar-limit": "sidecar-limit",
    f"run {SIM} --set steady_s=20 --fix sidecar-limit --repeat 2": "The platform ",
    f"sweep {SIM} --vary workload.pods=10,11,12,13,14 --repeat 1 --out sweep": "There is no winner.",
    "run cascade --dry-run": "This is only printed",
    "sweep cascade --fix rsyslog --out sweep --dry-run": "This would run",
    "sweep rehearsal --runbook add-app-cpu --out sweep --dry-run": "do-nothing: 5 runs",
    "experiments list": "EXPERIMENT",
    "experiments fields": "fields: ",
    "experiments new mine.yaml": "wrote mine.yaml",
    "experiments validate cascade partition": "valid",
    "shipper scenarios": "SCENARIO",
    "shipper scenarios --steps": "write",
    "shipper test fluent-bit --thorough --dry-run": "fluent-bit",
    "shipper fix fluent-bit --dry-run": "Unproven patch",
    "shipper fix filebeat --thorough --dry-run": "Unproven patch",
    "shipper fix otel-collector --allow all --dry-run": "Unproven patch",
    "shipper fix otel-collector-lossless --quick --dry-run": "There is no patch to try",
    f"edge {SIM.replace(' --set=faults.0.heal_at_s=12', '')}": "",  # The search moves the heal.
    "sim pool --agents 20": "SIMULATED",
    "run cascade --fix nothing": "error: ",
    "run cascade --set workload.shipper=nothing": "error: ",
    "run nothing": "error: ",
}
"""Each command has a text that must be among the first three lines of its screen."""


@pytest.fixture(autouse=True)
def _real_width(lab, monkeypatch, tmp_path):
    monkeypatch.setattr(LabConsole, "columns", COLUMNS)
    monkeypatch.setenv("COLUMNS", str(COLUMNS))
    shutil.copytree(RECORDED_RUN_FOLDER, tmp_path / "run")
    shutil.copytree(RECORDED_SHIPPER_TEST_FOLDER, tmp_path / "test")


def screen_of(text):
    """Return the lines that are not progress."""
    return (
        "\n".join(
            line for line in text.splitlines() if not line.startswith(("✓", "…", "SIMULATED: all"))
        )
        .strip()
        .splitlines()
    )


def check_suggested_commands(text):
    for line in re.findall(r"(?m)^  (lab .*)", text.replace("\\\n", "").partition("Next:")[2]):
        words = shlex.split(re.split(" [|>] ", line)[0], comments=True)
        path = [words.pop(0)]
        while words and " ".join([*path, words[0]]) in ALL:
            path.append(words.pop(0))
        ALL[" ".join(path)].make_context(path[-1], words)


@pytest.mark.slow
@pytest.mark.parametrize("command", ANSWERS)
def test_a_command_ends_with_one_screen_that_begins_with_its_answer(lab, command):
    answer = lab(*shlex.split(command))
    assert (answer.code in (0, 1)) == (ANSWERS[command] != "error: "), answer.text
    assert [line for line in answer.text.splitlines() if len(line) > COLUMNS] == []
    lines = screen_of(answer.text)
    assert len(lines) <= LINES, answer.text
    assert ANSWERS[command] in "\n".join(lines[:3]), answer.text
    check_suggested_commands(answer.text)


@pytest.mark.slow
def test_the_dry_run_of_a_fix_counts_the_changed_lines_that_only_verbose_prints(lab):
    brief, whole = (
        lab("shipper", "fix", "otel-collector", "--allow", "all", "--dry-run", *more).text
        for more in ([], ["--verbose"])
    )
    shown, changed = (re.findall(r"(?m)^\+.*", text) for text in (brief, whole))
    assert shown[-5:] == changed[len(shown) - 5 : len(shown)]
    assert f"the whole diff, with {len(changed) - len(shown)} more changed lines" in brief
    assert "\n@@ " in whole


@pytest.mark.slow
def test_progress_without_a_terminal_has_short_lines_and_repeats_none(lab):
    lines = lab("watch", "run", "--speed", "1000").out.splitlines()
    assert max(map(len, lines)) <= COLUMNS
    assert sum("pods: " in line and "Consul p99: " in line for line in lines) > 1
    assert len(set(lines)) == len(lines) <= 45


@pytest.mark.slow
def test_the_line_for_scripts_stays_and_verbose_has_the_rest(lab):
    brief, whole = lab("judge", "run").out, lab("judge", "run", "--verbose").out
    for text in (brief, whole):
        assert [line for line in text.splitlines() if line.startswith("verdict")] == [
            "verdict deviated, expected deviated: as expected"
        ]
    assert (
        "the longest lease gap" in " ".join(whole.split()),
        "the longest lease gap" in brief,
    ) == (True, False)


def test_report_prints_only_the_path_for_scripts_and_opens_the_page(lab, monkeypatch, tmp_path):
    opened = []
    monkeypatch.setattr("typer.launch", opened.append)
    answer = lab("report", "test", "--open")
    assert (answer.code, answer.out, opened) == (
        0,
        "test/report.html\n",
        [(tmp_path / "test" / "report.html").as_uri()],
    )
    assert "Failed: " in answer.text


def test_the_example_suggests_no_patch_for_a_file_that_is_not_there(lab, tmp_path):
    assert "lab shipper fix" not in lab("judge", "test").out
    (tmp_path / "fluent-bit-chart.yaml").touch()
    assert "lab shipper fix fluent-bit-chart.yaml" in lab("judge", "test").out


def test_each_recorded_shipper_alone_has_all_its_losses_on_the_screen():
    card = judge_folder(RECORDED_SHIPPER_TEST_FOLDER).scorecard
    for shipper in card.shippers:
        lines = [
            "".join(text for text, _ in line)
            for line in overview_lines(card.model_copy(update={"shippers": [shipper]}), 30)
        ]
        assert len(lines) <= 30
        assert max(map(len, lines)) <= COLUMNS
        failed = [verdict.scenario for verdict in shipper.scenarios if verdict.outcome == "failed"]
        assert [line.split()[1] for line in lines if line.startswith("  FAIL")] == failed


@pytest.mark.slow
def test_the_report_of_a_fix_opens_with_its_effect_and_its_cost_also_when_written_again(
    lab, tmp_path
):
    lab(*shlex.split(f"run {SIM} --set steady_s=20 --fix sidecar-limit --out fixed"))
    first = (tmp_path / "fixed" / "report.html").read_text()
    header = first.partition("<header")[2].partition("</header>")[0]
    assert re.search(
        r"(?s)<h1>With sidecar-limit, the platform held, as expected.</h1>.*sidecar-limit", header
    )
    assert re.search(
        r"(?s)with the fix.*logs arrive late",
        first.partition('id="overview"')[2].partition('id="chain"')[0],
    )
    assert "takes the platform with it" not in header
    assert "logs arrive late" in lab("report", "fixed").text
    assert (tmp_path / "fixed" / "report.html").read_text() == first
    (tmp_path / "fixed" / "fix-effect.json").write_text("{")
    assert lab("report", "fixed").code == 0
