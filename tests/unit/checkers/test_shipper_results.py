"""Tests the results of shippers, from a history to limits, report and exports."""

import csv
import io

import pytest

from lab.history.event_fields import COUNT_FIELDS
from lab.report.chain_figures import FIGURES
from lab.report.exports.stored import StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.run.page import render_report
from lab.report.run.sentence import summarize_run
from lab.report.run.shippers import COLUMNS, shipper_cells
from lab.report.run.terminal import result_lines
from tests.support.histories import END, FLOOD, OUTAGE, baseline, cascade, constant


def row(name, dropped=0, backlog=0, **more):
    counts = {
        "written": 30_000,
        "delivered": 30_000 - dropped - backlog,
        "dropped": dropped,
        "backlog": backlog,
    }
    return {
        **dict.fromkeys(COUNT_FIELDS["accounting"], 0),
        **counts,
        "shipper": name,
        "missing_periods": [[244, 234, 1.0]] if dropped else [],
        **more,
    }


def run(*rows, limits=(), story=cascade):
    """Return a run in which 100 lines are written per second, and the shippers need 20 s after Kafka's return unless they stall."""
    story = story().drop_kind("accounting").asking(limits=list(limits))
    totals = {
        name: sum(one.get(name, 0) for one in rows)
        for name in (*COUNT_FIELDS["accounting"], "filtered")
    }
    story.add(END + 4, "accounting", shippers=list(rows), **totals)
    story.series("log_written_lines", "lab", lambda at_s: 100 * at_s)
    for one in rows:
        left = 50 + one["dropped"] + one["backlog"]
        story.series(
            "shipper_undelivered_lines",
            one["shipper"],
            lambda at_s, left=left: 50 if at_s < OUTAGE else 4500 if at_s < FLOOD + 20 else left,
        )
        story.during("shipper_cpu_cores", one["shipper"], (FLOOD, FLOOD + 20), 0.15, 0.0)
        story.series("shipper_memory_bytes", one["shipper"], constant(12e6))
    return story.judged()


def test_result_has_loss_costs_and_the_time_of_the_missing_lines():
    (result,) = run(row("fluent-bit", dropped=1000))[1].shippers
    assert (
        result.lost,
        result.memory_bytes_max,
        result.cpu_burst_cores,
        result.cpu_us_per_line,
    ) == (1000, 12e6, 0.15, 100)
    assert (result.catch_up_s, result.missing_periods) == (
        pytest.approx(20, abs=2),
        [(OUTAGE, OUTAGE + 10, 1.0)],
    )


def test_shipper_that_is_still_behind_shows_a_lower_bound_for_its_time():
    (result,) = run(row("filebeat", backlog=900))[1].shippers
    assert shipper_cells(result)[COLUMNS.index("Time to catch up")].split() == [
        "over",
        f"{END - FLOOD:.0f}",
        "s",
    ]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("series", "most", "counts", "status"),
    [
        ("shipper_lost_lines", 0, {}, "kept"),
        ("shipper_lost_lines", 0, {"dropped": 1}, "broken"),
        ("shipper_lost_lines", 0, {"backlog": 900, "stuck": False}, "unknown"),
        ("shipper_lost_lines", 0, {"backlog": 900, "stuck": True}, "broken"),
        ("shipper_lost_lines", 0, {"backlog": 9000}, "broken"),
        ("shipper_catch_up_s", 30, {"dropped": 1000}, "kept"),
        ("shipper_catch_up_s", 10, {}, "broken"),
        ("shipper_catch_up_s", 30, {"backlog": 900}, "broken"),
        ("shipper_memory_bytes", 10e6, {}, "broken"),
    ],
)
def test_limit_applies_to_the_worst_shipper(series, most, counts, status):
    _, verdict = run(
        row("rsyslog"),
        row("own", **counts),
        limits=[{"name": "mine", "series": series, "max": most}],
    )
    assert (verdict.limits[0].status, verdict.as_expected) == (status, status == "kept")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("rows", "sentence"),
    [
        ([row("fluent-bit", 1000)], "The shipper fluent-bit lost 1,000 of 30,000 log lines. "),
        (
            [row("own", backlog=7, stuck=False)],
            "Your shipper was still behind when the count ended, and 7 of 30,000 log lines never",
        ),
        (
            [row("rsyslog"), row("filebeat", backlog=9000, stuck=True)],
            "1 of 2 shippers did not deliver every line: filebeat stopped delivering, and 9,000 of 30,000 log lines never arrived. ",
        ),
        (
            [row("own"), row("syslog-ng", 9)],
            "1 of 2 shippers did not deliver every line: syslog-ng lost 9 of 30,000 log lines; yours lost none",
        ),
    ],
)
def test_the_sentence_after_the_collapse_states_the_lost_lines(rows, sentence):
    assert f"{summarize_run(*run(*rows))} ".partition("had not returned to normal. ")[2].startswith(
        sentence
    )


@pytest.mark.slow
def test_report_and_exports_have_the_lost_lines():
    history, verdict = run(row("rsyslog"), row("fluent-bit", 1234))
    files = {
        name: text.decode()
        for form in ("junit", "csv", "openmetrics")
        for name, text in EXPORTERS_BY_FORMAT[form](StoredRun("run", history, verdict)).items()
    }
    assert '<property name="lost_lines.fluent-bit" value="1234" />' in files["junit.xml"]
    assert [one["lost"] for one in csv.DictReader(io.StringIO(files["shippers.csv"]))] == [
        "0",
        "1234",
    ]
    assert any(
        'fate="lost"' in line and "fluent-bit" in line and line.endswith(" 1234.0")
        for line in files["summary.txt"].splitlines()
    )
    page = render_report(history, verdict)
    assert ('<b class="status fired">1,234 (' in page, page.count('<i class="gap"')) == (True, 1)


@pytest.mark.slow
@pytest.mark.parametrize("counts", [{"dropped": 5}, {"backlog": 9000, "stuck": True}, {}])
def test_run_with_missing_lines_keeps_its_verdict_but_is_never_green(counts):
    history, verdict = run(row("fluent-bit-daemonset", **counts), story=baseline)
    page, terminal = render_report(history, verdict), "\n".join(result_lines(history, verdict))
    junit = EXPORTERS_BY_FORMAT["junit"](StoredRun("run", history, verdict))["junit.xml"].decode()
    assert verdict.as_expected
    shown = [
        'class="badge yes"' not in page,
        "lab shipper test fluent-bit\n" in terminal,
        "LINES ARE MISSING" in terminal,
    ]
    assert [*shown, "never arrived</skipped>" in junit] == [bool(counts)] * 4


def test_lines_that_a_config_drops_before_the_fault_are_reported_apart():
    history, verdict = run(row("own", filtered=27_000, delivered=3000))
    assert (verdict.as_expected, verdict.has_missing_lines) == (True, False)
    assert "own left out about 90\u00a0% of the lines even before the fault" in "\n".join(
        result_lines(history, verdict)
    )


def test_sweep_figure_is_that_of_the_users_shipper():
    (figure,) = (figure for figure in FIGURES if figure.name == "lines_undelivered_share")
    assert figure.of(run(row("own", 3000), row("rsyslog"))[1]) == 0.1
    assert figure.of(run(row("rsyslog"), row("fluent-bit", 3000))[1]) == 0.05


def test_report_lists_what_the_lab_changed_in_a_deployment():
    history, verdict = run(row("own"))
    history.header.fields["deployment"] = {
        "substitutions": ["<b>broker</b> leads to the lab"],
        "left_out": ["ServiceMonitor x"],
    }
    section = (
        render_report(history, verdict).partition('id="deployment"')[2].partition("</section>")[0]
    )
    assert ("&lt;b&gt;broker" in section, "<li>ServiceMonitor x</li>" in section) == (True, True)


def test_sweep_figures_tell_lost_lines_from_waiting_ones():
    verdict = run(row("otel-collector", dropped=3000, backlog=6000))[1]
    values = {figure.name: figure.of(verdict) for figure in FIGURES}
    assert (values["lines_lost_share"], values["lines_undelivered_share"]) == (0.1, 0.3)
