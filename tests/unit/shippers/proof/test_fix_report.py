"""Tests what the terminal, the summary and the page say about a shipper fix, and the commands that read its folder."""

import html
import re
from dataclasses import replace
from types import SimpleNamespace

import numpy as np
import pytest
from markdown_it import MarkdownIt
from typer.testing import CliRunner

from lab.cli.main import app
from lab.core.errors import Refused
from lab.results.routes import ReportSite
from lab.results.run_index import RunIndex
from lab.shippers.fixes.edits import CHOICES
from lab.shippers.proof.comparison import diff_lines, read_comparison
from lab.shippers.proof.return_cost import LINE_BYTES, RecoveryCost, measure_recovery
from lab.shippers.proof.wording import patch_sentences
from lab.shippers.results import Cost, LinesSample, Mark, ScenarioResult
from lab.shippers.scorecard.markdown import escape_keeping_code
from tests.support.fakes import FakeClock
from tests.support.shipper_fixes import DIFF, FIXES, OUTCOMES, store_fix
from tests.support.shipper_tests import outcome

MARKDOWN = MarkdownIt("commonmark").enable("table")


def lab(*arguments):
    return CliRunner().invoke(app, list(map(str, arguments)))


def judge(folder):
    """Return the exit code, and the visible text of the terminal, the summary and the page."""
    answer = lab("judge", folder, "--verbose")
    pages = [
        MARKDOWN.render((folder / "summary.md").read_text()),
        (folder / "report.html").read_text().partition("<body>")[2],
    ]
    texts = [
        answer.output,
        *(html.unescape(re.sub("<[^>]*>", " ", re.sub("</?code>", "", page))) for page in pages),
    ]
    return answer.exit_code, [
        " ".join(text.replace("`", "").replace("\\\n", "").split()) for text in texts
    ]


def test_partial_fix_shows_the_same_facts_everywhere(tmp_path):
    code, texts = judge(store_fix(tmp_path / "my fix", notes=("It is a kustomize patch.",)))
    expected = [
        "With the patch, agent failed to deliver 42 lines in 3 of 4 scenarios; without it, it failed to deliver 252 lines in 4 of 4",
        "+ Retry_Limit no_limits",
        f"git apply '{tmp_path}/my fix/fix.patch'",
        "It is a kustomize patch.",
        "20 MB in scenario outage",
        "35 MB in scenario outage",
        "rolling-update: 30 lost",
        f"The fix keep-offsets needs --allow root. {CHOICES['root']}",
        "No setting that the lab can change prevents this. librdkafka discards its queue.",
        "The lab knows no setting that prevents this loss.",
        "librdkafka drops a line after message.timeout.ms. Waiting lines stay in memory.",
        "0 missing lines with this fix, and 190 without it",
        "Fixes that were not needed frequent-scan",
        "does not offer small-queue, because it made outage worse",
        "Its buffer of 1 GB is full after an outage of about 2.8 hours, at 100 kB/s on one node",
    ]
    assert code == 1
    for text in texts:
        assert [part for part in expected if part not in text] == []
        assert re.search(
            r"original patched outage .*200 lost .*no loss rolling-update .*40 lost .*30 lost", text
        )
        assert ("outage: 200" in text, "190 lost" in text) == (False, False)


def test_patch_that_made_a_scenario_worse_is_not_shown(tmp_path):
    outcomes = OUTCOMES | {"backlog": [outcome(), outcome(), outcome(lost=9)]}
    code, texts = judge(store_fix(tmp_path, outcomes, outcome="no fix", worse=("backlog",)))
    assert code == 6
    for text in texts:
        assert re.search(
            r"Scenarios that got worse backlog:? Original: no loss\. Patched: 9 lost", text
        )
        assert ("because it made backlog worse" in text, "outage: 200 lost" in text) == (True, True)
        assert [
            part
            for part in (
                "Retry_Limit",
                "git apply",
                "Its buffer",
                "Fixes in the patch",
                "backlog: 9",
            )
            if part in text
        ] == []


@pytest.mark.parametrize(
    ("changes", "expected_code", "expected"),
    [
        ({"outcome": "fixed", "written": True}, 0, "has written the patch to your files"),
        (
            {"outcome": "no loss", "patched": "", "diff": "", "fixes": ()},
            0,
            "agent lost no line in 1 scenario, so it needs no patch",
        ),
        (
            {"outcome": "unknown", "test": "", "diff": "", "reason": "The test was aborted."},
            3,
            "for agent. The test was aborted.",
        ),
    ],
)
def test_other_outcomes_have_nothing_to_apply(tmp_path, changes, expected_code, expected):
    code, texts = judge(store_fix(tmp_path, {"outage": [outcome()] * 3}, **changes))
    assert code == expected_code
    assert [
        (expected in text, "git apply" in text, "Losses that remain" in text) for text in texts
    ] == [(True, False, False)] * 3


def test_users_text_stays_text_in_a_fix(tmp_path):
    odd = "a|b *c* <img src=x> [e](f) `<img>` ` @team\n# h \x1b[2J"
    fixes = [fix.model_copy(update={"name": odd, "cause": odd, "note": odd}) for fix in FIXES]
    _, (shown, *_) = judge(
        store_fix(tmp_path, name=odd, notes=(odd,), reason=odd, command=f"```\n{odd}", fixes=fixes)
    )
    summary = (tmp_path / "summary.md").read_text()
    assert not {"img", "a", "em", "h1"} & set(re.findall(r"<(\w+)", MARKDOWN.render(summary)))
    assert [token.content for token in MARKDOWN.parse(summary) if token.info == "diff"] == [
        DIFF.replace("\r", "")
    ]
    assert ("\x1b[2J" in shown, "<img" in (tmp_path / "report.html").read_text()) == (False, False)


def test_generated_sentence_has_no_markup_but_code():
    chance, pieces = (
        np.random.default_rng(88),
        ["`", "`", "``", "\\", "<i>", "*a*", "[a](b)", "\n", " "],
    )
    for text in ("".join(chance.choice(pieces, 8)) for _ in range(500)):
        assert set(re.findall(r"<(\w+)", MARKDOWN.render(f"x {escape_keeping_code(text)}"))) <= {
            "p",
            "code",
        }, text


def test_result_with_many_losses_and_long_notes_fits_on_one_screen(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    outcomes = {
        f"scenario-{number}": [outcome(), outcome(lost=200, duplicates=9), outcome()]
        for number in range(30)
    } | OUTCOMES
    notes = ("This sentence is long. " * 9,) * 9
    store_fix(
        tmp_path / "fix",
        outcomes,
        notes=notes,
        version_note="It needs 4.0.",
        edge_command="lab edge cascade --shipper ./chart",
    )
    lines = lab("judge", "fix").output.splitlines()
    assert (
        len(lines) <= 40,
        max(map(len, lines)) <= 100,
        lines[1].startswith("Partly fixed: "),
    ) == (True, True, True), lines
    expected = [
        "rolling-update",
        "It needs 4.0.",
        "git apply fix/fix.patch",
        "lab edge cascade",
        "fix ./chart --allow root",
    ]
    assert [part for part in expected if part not in "\n".join(lines)] == []


def test_scorecard_and_changed_settings_come_before_the_notes(tmp_path):
    outcomes = {
        f"scenario-{number}": [outcome(), outcome(lost=200), outcome()] for number in range(9)
    }
    diff = "diff --git a/k b/k\nnew file mode 100644\n--- /dev/null\n+++ b/k\n@@ -0,0 +1 @@\n+apiVersion: v1\n"
    fields = {
        "diff": diff,
        "settings": ("exporter otlp: timeout 9",),
        "notes": ("This caveat is long. " * 9,) * 9,
    }
    folder = store_fix(tmp_path, outcomes, **fields)
    for text in [lab("judge", folder).output, *judge(folder)[1][1:]]:
        places = [
            text.index(part) for part in (*outcomes, "exporter otlp: timeout 9", "This caveat")
        ]
        assert places == sorted(places), text


def test_version_outage_and_untested_edits_are_shown_everywhere(tmp_path):
    fields = {
        "version_note": "It needs 4.0.",
        "outage_s": 3600,
        "outage_limit": "Loki rejects them",
        "untested": ("output s3: x 1",),
    }
    for text in judge(store_fix(tmp_path, **fields))[1]:
        expected = [
            "It needs 4.0.",
            "outage of about 60 minutes. Then Loki rejects them.",
            "output s3: x 1",
        ]
        assert ([part for part in expected if part not in text], "2.8 hours" in text) == ([], False)


@pytest.mark.parametrize(("lines_per_s", "burst_s"), [(5000, 900), (1000, None), (100, None)])
def test_length_of_the_burst_follows_from_the_speed_after_the_largest_backlog(lines_per_s, burst_s):
    def scenario(name, speed, cores):
        samples = [
            LinesSample(
                at_s=at_s,
                scenario=name,
                written=0,
                arrived={"new": speed * min(30, max(0, at_s - 50))},
            )
            for at_s in range(99)
        ]
        shippers = {
            one: outcome().model_copy(update={"cost": Cost(burst_cores=each)})
            for one, each in (("old", 0.1), ("new", cores))
        }
        return (
            samples,
            Mark(at_s=0, until_s=45, label="", scenarios=(name,)),
            ScenarioResult(at_s=99, scenario=name, shippers=shippers),
        )

    samples, marks, results = zip(
        scenario("refused", 10, 0.9), scenario("backlog", lines_per_s, 0.4), strict=True
    )
    names = ("refused", "backlog")
    test = SimpleNamespace(
        lines=dict(zip(names, samples, strict=True)),
        marks=marks,
        results=dict(zip(names, results, strict=True)),
    )
    cost = measure_recovery(test, "old", "new")
    speed = lines_per_s if lines_per_s > 100 else None
    assert cost == RecoveryCost("backlog", 0.1, 0.4, cost.backlog_lines, speed)
    assert cost.burst_after_hour_s(1000 * LINE_BYTES) == burst_s


def test_the_burst_on_the_busy_node_is_given_too(tmp_path):
    comparison = read_comparison(store_fix(tmp_path))
    bursts = {comparison.result.original: 0.15, comparison.result.patched: 0.31}
    shippers = {
        name: outcome().model_copy(update={"cost": Cost(burst_cores=cores)})
        for name, cores in bursts.items()
    }
    results = {"busy-node": ScenarioResult(at_s=99, scenario="busy-node", shippers=shippers)}
    busy = SimpleNamespace(
        lines={},
        marks=[Mark(at_s=0, until_s=45, label="", scenarios=("busy-node",))],
        results=results,
    )
    text = " ".join(patch_sentences(replace(comparison, busy_test=busy)))
    assert re.search(
        r"In scenario `busy-node`, the CPU burst was 0.31.cores with the patch, and 0.15 without it",
        text,
    )

    original = shippers[comparison.result.original]
    silent = original.count.model_copy(update={"whole": 0, "still_arriving": True})
    results["busy-node"].shippers[comparison.result.original] = original.model_copy(
        update={"count": silent}
    )
    assert "In scenario `busy-node`" not in " ".join(
        patch_sentences(replace(comparison, busy_test=busy))
    )


def test_removed_line_is_not_taken_for_a_header():
    assert [kind for kind, _ in diff_lines(DIFF)] == [
        *["file"] * 3,
        "hunk",
        *["context"] * 2,
        *["removed"] * 2,
        *["added"] * 3,
    ]


def test_report_writes_the_files_again_and_other_commands_name_the_folder_as_a_fix(tmp_path):
    assert lab("report", store_fix(tmp_path)).exit_code == 0
    assert [(tmp_path / name).is_file() for name in ("report.html", "summary.md")] == [True, True]
    for command in (("why",), ("export", "--format", "csv"), ("serve", "--replay")):
        error = lab(*command, tmp_path).exception
        assert (type(error), "shipper fix" in error.cause) == (Refused, True)


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ("{", "", "Invalid JSON"),
        ('"partly fixed"', '"good"', "outcome"),
        ('"schema_version":1', '"schema_version":2', "format"),
        ("agent-b", "other", "no shipper other"),
    ],
)
def test_damaged_result_is_refused_and_does_not_stop_the_site(tmp_path, old, new, cause):
    file = store_fix(tmp_path / "fix") / "fix.json"
    file.write_text(file.read_text().replace(old, new))
    assert cause in lab("judge", file.parent).exception.cause
    assert ReportSite(RunIndex(tmp_path, FakeClock())).answer("/").status == 200


def test_site_shows_a_fix_and_its_tests_but_no_patch_file_with_a_secret(tmp_path):
    store_fix(tmp_path / "fix", diff=DIFF.replace("A long comment", "***"))
    site = ReportSite(RunIndex(tmp_path, FakeClock()))
    assert b">partly fixed</b>" in site.answer("/").body
    assert b"A patch for agent" in site.answer("/runs/fix/report.html").body
    assert b"a copy of it does not apply" in site.answer("/runs/fix/report.html").body
    assert b"without-one" in site.answer("/runs/fix/test-1/report.html").body
    paths = ("/metrics", "/runs/fix/fix.patch", "/runs/fix/test-9/report.html", "/runs/fix/replay")
    assert [site.answer(path).status for path in paths] == [200, 404, 404, 404]
