"""A limit judges the figure that the summary shows, and is refused if the run will not have it."""

import json
from dataclasses import replace

import numpy as np
import pytest

from lab.checkers.judge import judge
from lab.checkers.limits import check_limits
from lab.checkers.run_times import RunTimes
from lab.core.errors import Refused
from lab.core.series import SERIES
from lab.core.series_types import Need, SeriesUnit
from lab.experiments.load import ExperimentSource, load_experiment
from lab.history.history import History
from lab.report.key_figures import KeyFigures
from tests.support.histories import APP_NODES, OUTAGE, baseline, constant, platform, requests
from tests.support.recordings import recorded, recorded_requests, with_experiment

SEED = 20190115


def figures_by_series(verdict):
    figures = KeyFigures.from_verdict(verdict)
    return {
        "log_backlog_bytes": figures.backlog_bytes_max,
        "nodes_lost": figures.nodes_lost,
        "evictions_total": verdict.link(4).peak,
        "lease_gap_s": verdict.link(2).peak,
        "consul_p99_ms": figures.consul_ms_p99_peak,
        "vault_outage_s": figures.vault_outage_s,
        "deploys_failed": figures.deploys_failed,
        "requests_failed": figures.requests_failed,
        "requests_failed_ratio": figures.requests and figures.requests_failed / figures.requests,
    }


def checked(history, users, *limits):
    limited = with_experiment(
        history, limits=[{"name": str(number), **limit} for number, limit in enumerate(limits)]
    )
    return check_limits(limited, RunTimes.from_history(limited), users)


@pytest.mark.slow
@pytest.mark.parametrize(
    "run", ["example", "queries", "shared-service", "quota-fix", "ordinary-day", "format-1"]
)
def test_a_limit_just_above_each_figure_is_kept_and_one_just_below_is_broken(run):
    history, users, rng = (
        recorded(run),
        recorded_requests(run),
        np.random.default_rng([SEED, len(run)]),
    )
    figures = {
        series: figure
        for series, figure in figures_by_series(judge(history, users)).items()
        if figure is not None
    }
    assert len(figures) >= 7
    limits, expected = [], []
    for series, figure in figures.items():
        least = (
            0.05 if series == "vault_outage_s" else 1e-4
        )  # The summary rounds it to a tenth of a second.
        for sign, status in ((1, "kept"), (-1, "broken")):
            limits.append(
                {"series": series, "max": figure + sign * (least + rng.uniform(0, 0.002) * figure)}
            )
            expected.append((series, status))
    assert [
        (result.series, result.status) for result in checked(history, users, *limits)
    ] == expected


@pytest.mark.slow
def test_the_example_breaks_a_limit_of_10_failed_deploys_with_the_count_of_its_summary():
    (result,) = checked(recorded("queries"), None, {"series": "deploys_failed", "max": 10})
    assert (result.status, result.value) == ("broken", 16)


@pytest.mark.parametrize(
    "series", ["requests_failed_ratio", "requests_failed_ratio_max", "request_latency_ms_p95"]
)
def test_the_order_in_which_requests_are_stored_does_not_matter(series):
    by_start = sorted(requests(), key=lambda request: request.at_s)
    by_start[::70] = [
        request._replace(latency_ms=10_003.0, failed=True) for request in by_start[::70]
    ]
    by_end = sorted(by_start, key=lambda request: request.at_s + (request.latency_ms or 0) / 1000)
    assert by_end != by_start
    limit = {"series": series, "max": 9_999 if "latency" in series else 0.99}
    first, second = (checked(baseline().history(), stored, limit) for stored in (by_start, by_end))
    assert first == second
    assert first[0].status != "unknown"


def test_a_limit_on_the_backlog_judges_all_nodes_together():
    story = baseline()
    for node in APP_NODES:
        story.series("log_backlog_bytes", node, constant(240_000))
    (result,) = checked(story.history(), None, {"series": "log_backlog_bytes", "max": 1e6})
    assert (result.status, result.value) == ("broken", 1_200_000)


def test_a_limit_on_one_target_of_several_names_it():
    story = baseline().during("node_cpu_cores", APP_NODES[1], (100, 110), 3, 0.1)
    (result,) = checked(story.history(), None, {"series": "node_cpu_cores", "max": 2})
    assert "on worker3" in result.reason


@pytest.mark.parametrize(("failover_s", "status"), [(0, "kept"), (15, "broken")])
def test_vault_has_a_leader_if_any_instance_is_active(failover_s, status):
    story = (
        baseline()
        .during("vault_leader", "vault-0", (0, 100), 1, 0)
        .during("vault_leader", "vault-1", (100 + failover_s, 999), 1, 0)
    )
    assert checked(story.history(), None, {"series": "vault_leader", "min": 1})[0].status == status


@pytest.mark.parametrize(
    "series", ["evictions_total", "leader_changes", "members_returned", "shipper_restarts_total"]
)
@pytest.mark.parametrize(
    ("period", "increase"), [({}, 5), ({"from_s": 60}, 1), ({"to_s": 60}, 4), ({"from_s": 160}, 0)]
)
def test_a_counter_counts_its_increase_within_the_period(series, period, increase):
    story = (
        baseline()
        .drop(series)
        .series(series, "lab", lambda at_s: 2 + 4 * (at_s > OUTAGE + 22) + (at_s > OUTAGE + 150))
    )
    (result,) = checked(story.history(), None, {"series": series, "max": 0, **period})
    assert (result.value, result.status) == (increase, "broken" if increase else "kept")


@pytest.mark.parametrize(
    ("series", "source"),
    [
        ("deploys_failed", "deploy_ms"),
        ("vault_outage_s", "vault_login_ms"),
        ("leader_changes", "leader_changes"),
    ],
)
@pytest.mark.parametrize("bound", [{"max": 1000}, {"min": 1000}])
def test_a_counter_that_was_not_measured_neither_keeps_a_maximum_nor_breaks_a_minimum(
    series, source, bound
):
    events = [
        event
        for event in platform().history().events
        if event.get("series") != source or event.at_s < 120
    ]
    (result,) = checked(
        History([replace(event) for event in events]), None, {"series": series, **bound}
    )
    assert result.status == "unknown"


WITHOUT = {
    Need.LOGGING: {"workload": {"logging": False}},
    Need.SHIPPERS: {"workload": {"logging": False}},
    Need.CONSUL: {"workload": {"consul_and_vault": False}},
    Need.CAPS: {"shape": {"capped": False}},
    Need.ONE_CLUSTER: {"clusters": {"count": 2, "app_nodes": 4}},
    Need.QUOTA: {},
    Need.RUNTIME_PROBES: {},
    Need.POD_KILLS: {},
    Need.NODE_STOPS: {},
    Need.LEADER_KILLS: {},
}


@pytest.mark.parametrize("need", WITHOUT)
def test_a_limit_on_any_series_that_the_experiment_does_not_measure_is_refused(need):
    names = [name for name, series in SERIES.items() if need in series.needs]
    assert names
    for name in names:
        fields = {
            "name": "a",
            "title": "t",
            "hypothesis": "h",
            "limits": [{"name": "mine", "series": name, "max": 0.5}],
            **WITHOUT[need],
        }
        with pytest.raises(Refused, match="is not measured in this experiment: it needs"):
            load_experiment(ExperimentSource("a.yaml", json.dumps(fields)))


def test_a_hypothesis_on_vault_is_refused_with_several_clusters():
    with pytest.raises(
        Refused,
        match=r"link 7, which is not measured in this experiment: it needs clusters\.count 1",
    ):
        load_experiment("small-clusters", ["clusters.count=2", "hypothesis_links=[7]"])


def test_the_name_of_each_series_ends_with_its_unit():
    suffixes = {
        "_per_s": SeriesUnit.PER_S,
        "_ms": SeriesUnit.MS,
        "_s": SeriesUnit.S,
        "_bytes": SeriesUnit.BYTES,
        "_ratio": SeriesUnit.SHARE,
        "_cores": SeriesUnit.CORES,
    }
    for name, series in SERIES.items():
        named = next(
            (
                unit
                for suffix, unit in suffixes.items()
                if name.removesuffix("_max").endswith(suffix)
            ),
            None,
        )
        assert series.unit in ([named] if named else [SeriesUnit.COUNT, SeriesUnit.LINES]), name


@pytest.mark.slow
def test_the_table_names_the_probe_that_wrote_each_series_of_a_real_run():
    written = {
        (event["series"], event["probe"])
        for event in recorded("queries").events_of("sample")
        if event["series"] in SERIES
    }
    assert {
        (name, probe)
        for name, probe in written
        if SERIES[name].probes and probe not in SERIES[name].probes
    } == set()
