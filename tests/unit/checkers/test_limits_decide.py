"""In a file with limits and without `expected`, the limits alone decide the verdict and the exit code."""

import json
import re

import pytest

from lab.backends.judging import exit_code_of
from lab.checkers.judge import judge
from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import expect_to_hold
from lab.experiments.hypothesis import limit_plan_lines
from lab.experiments.limits import format_value
from lab.experiments.load import ExperimentSource, load_experiment
from lab.report.exports.junit import build_test_cases
from lab.report.exports.stored import StoredRun
from lab.report.key_figures import KeyFigures
from lab.report.run.outcome import headline
from lab.report.run.page import render_report
from tests.support.histories import RECOVERY, baseline, cascade, requests
from tests.support.screens import result_text

KEPT = {"name": "median", "series": "request_latency_ms_p50", "max": "2 s"}
BROKEN = {"name": "fast", "series": "request_latency_ms_p50", "max": "1 ms"}
UNKNOWN = {"name": "phantoms", "series": "gossip_fp", "max": 1}
CONSUL = {"name": "Consul", "series": "consul_p99_ms", "max": "100 ms"}


def source(*limits, **fields):
    return ExperimentSource(
        "slo.yaml",
        json.dumps({"name": "slo", "title": "t", "hypothesis": "h", "limits": limits, **fields}),
    )


def asking(story, *limits, **fields):
    experiment = load_experiment(source(*limits, **fields))
    return story.asking(
        **experiment.model_dump(mode="json", include={"limits", "expected", "hypothesis_links"})
    )


@pytest.mark.parametrize(
    ("story", "limits", "code", "said"),
    [
        (cascade, [KEPT], 0, "The platform kept its limit."),
        (baseline, [KEPT, BROKEN], 1, "The platform broke 1 of its 2 limits."),
        (baseline, [BROKEN, UNKNOWN], 1, "The platform broke 1 of its 2 limits."),
        (cascade, [KEPT, UNKNOWN], 3, "This run has no verdict."),
    ],
)
def test_exit_code_follows_the_limits_whatever_the_links_do(story, limits, code, said):
    history, verdict = asking(story(), *limits).judged()
    assert (exit_code_of(verdict), re.sub(r"; .* were lost", "", headline(verdict))) == (code, said)
    assert (verdict.link(3).status == "fired") == (story is cascade)
    assert any(
        case.outcome == "failure" for case in build_test_cases(StoredRun("x", history, verdict))
    ) == (code == 1)


def test_kept_limits_prove_nothing_if_the_fault_had_no_effect():
    assert (
        asking(cascade().drop_kind("fault", change="witnessed"), KEPT).verdict().verdict
        == "unknown"
    )


@pytest.mark.parametrize("fields", [{"hypothesis_links": [3]}, {"expected": {"verdict": "held"}}])
def test_links_count_if_the_file_asks_for_them(fields):
    assert exit_code_of(asking(cascade(), KEPT, **fields).verdict()) == 1


def test_limits_still_decide_in_a_stored_experiment_and_with_a_fix():
    written = source(KEPT, outage_s=30, faults=[{"fault": "pause-broker"}])
    experiment = load_experiment(written)
    assert Experiment.model_validate_json(experiment.model_dump_json()).expected.limits_only
    assert load_experiment(written, expect_to_hold(experiment)).expected.limits_only


@pytest.mark.parametrize(
    ("fields", "said"),
    [({}, "or limits"), ({"expected": {"verdict": "held", "limits_only": True}}, "needs limits")],
)
def test_file_that_nothing_decides_is_refused(fields, said):
    with pytest.raises(Refused, match=said):
        load_experiment(source(**fields))


@pytest.mark.parametrize(("story", "status"), [(baseline, "kept"), (cascade, "broken")])
def test_consul_p99_is_the_figure_of_the_summary(story, status):
    verdict = asking(story(), CONSUL).verdict()
    assert (verdict.limits[0].status, verdict.limits[0].value) == (
        status,
        KeyFigures.from_verdict(verdict).consul_ms_p99_peak,
    )


def test_consul_p99_is_unknown_without_the_reads_through_the_agents():
    assert asking(baseline().drop("agent_read_ms"), CONSUL).verdict().limits[0].status == "unknown"


def test_plan_summary_and_overview_show_units():
    history, verdict = asking(baseline(), KEPT).judged()
    overview = (
        render_report(history, verdict).partition('id="overview"')[2].partition("</section>")[0]
    )
    assert "kept, 8\u00a0ms" in overview
    for text in (
        overview,
        limit_plan_lines(load_experiment(source(KEPT)))[0],
        result_text(history, verdict, room=20),
    ):
        assert "at most 2 s" in " ".join(text.split())


@pytest.mark.parametrize(
    ("value", "series", "text"),
    [
        (0.015, "requests_failed_ratio_max", "1.5 %"),
        (5e6, "log_backlog_bytes_max", "5 MB"),
        (12345, "shipper_lost_lines", "12,345 lines"),
    ],
)
def test_value_has_the_unit_of_its_series(value, series, text):
    assert format_value(value, series, 3).replace("\u00a0", " ") == text


def test_rounding_does_not_hide_why_a_limit_is_broken():
    story = baseline().series("vault_login_ms", "vault", lambda _: 100.04)
    assert (
        asking(story, {"name": "a", "series": "vault_login_ms", "max": 100})
        .verdict()
        .limits[0]
        .summary
        == "broken, 100.04\u00a0ms"
    )


def test_statistics_of_failed_requests_show_a_short_total_outage():
    endings = ("", "_mean", "_p50", "_p99", "_max")
    story = asking(
        baseline(),
        *(
            {"name": f"a{end}", "series": f"requests_failed_ratio{end}", "max": "50 %"}
            for end in endings
        ),
    )
    sent = [
        request._replace(failed=RECOVERY <= request.at_s < RECOVERY + 20) for request in requests()
    ]
    overall, mean, *others = (limit.value for limit in judge(story.history(), sent).limits)
    assert 0.05 < overall == mean < 0.15
    assert others == [0, 1, 1]
