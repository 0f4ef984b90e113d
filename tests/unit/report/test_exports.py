"""Tests the exported files; tests/exports feeds them to the programs that read them."""

import csv
import io
import json
import re
import sys
import tracemalloc
import xml.etree.ElementTree as ET
from datetime import UTC, datetime

import pytest

from lab.core.errors import Refused
from lab.core.series import SERIES
from lab.report.exports.chaostoolkit import export_chaostoolkit
from lab.report.exports.columns import SERIES_COLUMNS, export_csv
from lab.report.exports.junit import JunitCase, build_test_cases, export_junit, render_junit_xml
from lab.report.exports.metrics import metric_for_series
from lab.report.exports.openmetrics import export_openmetrics
from lab.report.exports.stored import StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from tests.support import histories
from tests.support.histories import baseline, cascade, unknown, with_link


def stored(name: str) -> StoredRun:
    return StoredRun(name, *getattr(histories, name)().judged())


@pytest.mark.slow
@pytest.mark.parametrize("form", ["junit", "openmetrics", "csv", "chaostoolkit"])
def test_simulated_export_is_labelled_dated_and_reproducible(form: str) -> None:
    run = StoredRun(
        "x",
        *unknown().opened(world="simulated", started_utc=None).judged(),
        datetime(2026, 1, 15, tzinfo=UTC),
    )
    files = EXPORTERS_BY_FORMAT[form](run)
    assert files == EXPORTERS_BY_FORMAT[form](run)
    assert {name for name, content in files.items() if b"imulated" not in content} <= {
        "experiment.json",
        "baseline.yaml",
    }
    assert form == "csv" or re.search(rb"2026-01-15T00:00| 1768435", b"".join(files.values()))


@pytest.mark.parametrize(
    ("story", "whole", "cases"),
    [
        (
            cascade,
            "system-out",
            {"link 3 Nodes NotReady: fires": "system-out", "link 7 Vault down": "skipped"},
        ),
        (
            lambda: cascade().asking(expected={"verdict": "held", "links": []}),
            "failure",
            {"link 0 Kafka away: stays quiet": "failure"},
        ),
        (
            unknown,
            "error",
            {
                "link 6 Consul slow: stays quiet": "error",
                "every log line is accounted for": "skipped",
            },
        ),
    ],
)
def test_links_and_requirements_are_test_cases(story, whole: str, cases: dict[str, str]) -> None:
    suite = ET.fromstring(export_junit(StoredRun("x", *story().judged()))["junit.xml"])[0]
    outcomes = {case.get("name"): case[0].tag for case in suite.iter("testcase")}
    assert {**cases, "the run is as expected": whole}.items() <= outcomes.items()
    for name, path in (
        ("errors", "*/error"),
        ("failures", "*/failure"),
        ("skipped", "*/skipped"),
        ("tests", "testcase"),
    ):
        assert int(suite.get(name)) == len(suite.findall(path))


def rendered_cases(*cases: JunitCase) -> list[ET.Element]:
    return list(ET.fromstring(render_junit_xml("x", cases, {}, "", {"time": "0"})).iter("testcase"))


@pytest.mark.parametrize("outcome", ["failure", "error", "skipped"])
def test_the_reason_of_a_case_is_both_its_message_and_its_text(outcome) -> None:
    (case,) = rendered_cases(JunitCase("a", outcome, "3 lines were lost.\nRaise the limit."))
    assert (
        case.find(outcome).text
        == case.find(outcome).get("message")
        == "3 lines were lost.\nRaise the limit."
    )


def test_repeated_case_names_are_numbered() -> None:
    cases = rendered_cases(
        *(JunitCase(name, "failure", "") for name in ("a", "b", "a", "a (2)", "a\x00"))
    )
    assert [case.get("name") for case in cases] == ["a", "b", "a (2)", "a (2) (2)", "a (3)"]


def test_characters_invalid_in_xml_are_removed() -> None:
    story = baseline().asking(
        limits=[{"name": "a\x00\ufffe <b>", "series": "joins_per_s", "max": 1}]
    )
    story.add(300, "end", status="aborted", reason="said \x1b[31mred & <left>")
    root = ET.fromstring(export_junit(StoredRun("run\x1b", *story.judged()))["junit.xml"])
    assert "said [31mred & <left>" in root.find(".//error").get("message")
    assert "limit a <b>" in [case.get("name") for case in root.iter("testcase")]


@pytest.mark.parametrize(
    ("series", "name", "factor"),
    [
        ("agent_read_ms", "cascade_lab_agent_read_seconds", 1e-3),
        ("lease_gap_s", "cascade_lab_lease_gap_seconds", 1.0),
        ("joins_per_s", "cascade_lab_joins_per_second", 1.0),
        ("log_backlog_bytes", "cascade_lab_log_backlog_bytes", 1.0),
        ("evictions_total", "cascade_lab_evictions", 1.0),
        ("members_alive", "cascade_lab_members_alive", 1.0),
    ],
)
def test_metrics_have_base_units(series: str, name: str, factor: float) -> None:
    assert (metric_for_series(series).name, metric_for_series(series).factor) == (name, factor)


def test_every_series_of_a_run_is_explained() -> None:
    assert {
        event["series"] for name in ("cascade", "platform") for event in stored(name).samples()
    } <= set(SERIES)


def test_each_sample_keeps_its_time_and_missing_ones_are_not_zero() -> None:
    lines = export_openmetrics(stored("cascade"))["series.txt"].decode().splitlines()
    broker = [line for line in lines if line.startswith("cascade_lab_kafka_answer_seconds{")]
    asked = stored("cascade").history.samples("kafka_answer_ms")
    assert len(broker) == sum(sample.value is not None for sample in asked) < len(asked)
    assert broker[0].endswith(str(stored("cascade").started.timestamp() + 1.0))
    assert lines[-1] == "# EOF"


@pytest.mark.slow
def test_the_export_for_prometheus_needs_little_more_memory_than_its_text() -> None:
    run = stored("platform")
    export_openmetrics(run)  # This fills the caches of the history.
    tracemalloc.start()
    try:
        text = export_openmetrics(run)["series.txt"]
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert peak_bytes < 3 * len(text)


@pytest.mark.slow
def test_equal_timestamps_are_made_distinct() -> None:
    story = baseline().add(1.0, "sample", series="agent_read_ms", target="agents", value=3.0)
    lines = export_openmetrics(StoredRun("x", *story.judged()))["series.txt"].decode().splitlines()
    reads = [
        float(line.rpartition(" ")[2])
        for line in lines
        if line.startswith("cascade_lab_agent_read_seconds{")
    ]
    assert reads == sorted(set(reads))


def test_the_summary_has_each_metric_once_for_each_link() -> None:
    lines = export_openmetrics(stored("cascade"))["summary.txt"].decode().splitlines()
    fired = [line for line in lines if line.startswith("cascade_lab_link_fired{")]
    assert len(fired) == 8
    assert all(line.endswith(" 1.0") for line in fired)
    assert any(
        line.startswith("cascade_lab_link_fired_at_seconds{")
        and 'link="3"' in line
        and line.endswith(" 112.0")
        for line in lines
    )


def test_series_csv_has_every_sample() -> None:
    files = export_csv(stored("cascade"))
    rows = list(csv.DictReader(io.StringIO(files["series.csv"].decode())))
    assert tuple(rows[0]) == SERIES_COLUMNS
    assert len(rows) == sum(1 for _ in stored("cascade").samples())
    missing = next(row for row in rows if row["series"] == "kafka_answer_ms" and row["value"] == "")
    assert missing["reason"] == "timed out after 2 s"


def test_missing_pyarrow_error_names_the_install_command(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    with pytest.raises(Refused, match=r"scripts/bootstrap \S+ --inexact --extra export"):
        EXPORTERS_BY_FORMAT["parquet"](stored("baseline"))


def test_events_csv_has_a_description_and_cause_for_each_event() -> None:
    rows = list(csv.DictReader(io.StringIO(export_csv(stored("cascade"))["events.csv"].decode())))
    node = next(row for row in rows if row["kind"] == "node" and "lost" in row["what"])
    assert json.loads(node["fields"])["ready"] == "Unknown"
    assert int(node["cause"]) < int(node["seq"])


def test_journal_has_times_activities_and_verdict() -> None:
    files = export_chaostoolkit(stored("cascade"))
    journal = json.loads(files["journal.json"])
    assert journal["experiment"] == json.loads(files["experiment.json"])
    assert (journal["status"], journal["deviated"]) == ("completed", False)
    assert journal["run"][0]["output"]["verdict"] == "deviated"
    assert "Kafka returned after 45 s" in journal["run"][0]["output"]["stdout"]
    assert json.loads(files["cascade.yaml"])["outage_s"] == 45


def test_chaos_toolkit_sets_no_time_limit_on_the_labs_commands() -> None:
    experiment = json.loads(export_chaostoolkit(stored("cascade"))["experiment.json"])
    activities = [
        *experiment["steady-state-hypothesis"]["probes"],
        *experiment["method"],
        *experiment["rollbacks"],
    ]
    assert [activity["name"] for activity in activities if "timeout" in activity["provider"]] == []


def test_run_that_is_not_as_expected_marks_the_journal_as_deviated() -> None:
    story = baseline().asking(limits=[{"name": "pods", "series": "pods_running", "min": 51}])
    journal = json.loads(export_chaostoolkit(StoredRun("x", *story.judged()))["journal.json"])
    assert (
        journal["deviated"],
        journal["run"][0]["output"]["status"],
        "chaoslib-version" in journal,
    ) == (True, 1, True)


@pytest.mark.parametrize(("expected", "outcome"), [([3, 4], "failure"), ([3], "skipped")])
def test_junit_fails_only_for_the_order_of_expected_links(
    expected: list[int], outcome: str
) -> None:
    history, verdict = (
        cascade().asking(expected={"verdict": "deviated", "links": expected}).judged()
    )
    evidence = verdict.evidence.model_copy(
        update={"out_of_order": ["link 4 fired before its cause"]}
    )
    early = with_link(verdict, 4, fired_at_s=1.0).model_copy(update={"evidence": evidence})
    assert [
        case.outcome
        for case in build_test_cases(StoredRun("x", history, early))
        if "order" in case.name
    ] == [outcome]


def test_unhealed_fault_marks_the_journal_as_deviated() -> None:
    story = cascade().drop_kind("fault", change="healed").drop_kind("fault", change="closed")
    journal = json.loads(export_chaostoolkit(StoredRun("x", *story.judged()))["journal.json"])
    assert journal["deviated"] is True
    assert journal["steady_states"]["after"]["probes"][0]["output"] == {
        "open_faults": ["pause-broker on kafka"]
    }


def test_a_limits_name_is_no_formula_in_the_csv_export() -> None:
    story = baseline().asking(limits=[{"name": "=cmd()", "series": "joins_per_s", "max": 1}])
    [row] = csv.DictReader(
        io.StringIO(export_csv(StoredRun("x", *story.judged()))["limits.csv"].decode())
    )
    assert row["name"] == "'=cmd()"
