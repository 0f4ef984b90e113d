"""An edge search gives one figure for each threshold, and names every run that contradicts it."""

from dataclasses import replace

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from lab.checkers.shippers import ShipperResult
from lab.core.errors import Refused
from lab.core.formatting import NBSP
from lab.experiments.load import load_experiment, read_source
from lab.studies.edge.answer import describe_result
from lab.studies.edge.arguments import parse_search, shipper_settings
from lab.studies.edge.estimate import SearchAxis
from lab.studies.edge.exports import as_json, check_result
from lab.studies.edge.page import render_edge_page
from lab.studies.edge.result import SearchResult, SearchRun
from lab.studies.experiment_loader import ExperimentLoader
from lab.studies.sweep.plan import StudyPlan
from tests.support import histories

DOWN = histories.cascade().verdict()
VERDICTS = {
    (lost, down): histories.with_link(
        histories.with_link(DOWN, 3, status="fired" if lost else "quiet"),
        10,
        status="fired" if down else "quiet",
    )
    for lost in (False, True)
    for down in (False, True)
}


def search(
    runs: list[tuple[float, bool, bool]],
    axis: SearchAxis = SearchAxis(5, 300),  # noqa: B008
) -> SearchResult:
    return SearchResult(
        "",
        "outage_s",
        axis,
        [SearchRun(value, VERDICTS[lost, down]) for value, lost, down in runs],
        {},
    )


def test_the_answer_stays_below_the_first_loss_and_names_the_exceptions() -> None:
    survived = [
        (7.03, False, False),
        (9.89, False, True),
        (11.7, False, False),
        (12.8, False, False),
        (12.8, False, True),
    ]
    recovered = [(value, True, False) for value in (12.8, 13.9, 18, 27.5, 30, 32.7)]
    noisy = search(
        [*survived, *recovered, *((value, True, True) for value in (30, 32.7, 35.6, 38.7, 38.7))]
    )
    text = describe_result(noisy).replace(NBSP, " ")
    assert text.startswith("Your nodes survive Kafka being away for 11.7 s. With 12.8 s, ")
    assert (
        "The runs that lost nodes were 0 of 1 (0 to 98 %) with 11.7 s and 1 of 3 (0 to 91 %) with 12.8 s."
        in text
    )
    assert "no node was lost with 12.8 s (2 runs)." in text
    assert "From 30 s on, the platform does not recover within 60 s." in text
    assert "longer with 9.89 s and 12.8 s, and it recovered in time with 30 s and 32.7 s." in text
    assert [
        edge["value"] for edge in as_json("cascade", "kind", [noisy])["arms"][0]["edges"].values()
    ] == [11.7, 30]
    assert [check_result(noisy, value) for value in (11.7, 12, 12.8, 13)] == [
        "passed",
        "error",
        "failure",
        "failure",
    ]


def test_each_exception_has_its_own_count_if_one_is_repeated() -> None:
    noisy = search(
        [(10, False, False), (20, True, False), (20, False, False), *[(40, False, False)] * 3]
    )
    assert "no node was lost with 20 s (1 run) and 40 s (3 runs)." in describe_result(
        noisy
    ).replace(NBSP, " ")


def test_a_single_exception_does_not_deny_the_losses_with_the_same_value() -> None:
    noisy = search([(10, False, False), (20, True, False), (20, False, False)])
    assert "no node was lost in one run with 20 s." in describe_result(noisy).replace(NBSP, " ")


def test_an_unfinished_search_claims_only_what_was_tried() -> None:
    assert "for 38.7 s, the most that was tried" in describe_result(
        search([(38.7, False, False)])
    ).replace(NBSP, " ")
    assert "do not even survive Kafka being away for 38.7 s" in describe_result(
        search([(38.7, True, True)])
    ).replace(NBSP, " ")


def test_equal_thresholds_are_stated_once() -> None:
    text = describe_result(search([(12, False, False), (15, True, True)])).replace(NBSP, " ")
    assert text.endswith(
        "lost nodes, 0 of 1 (0 to 98 %) recovered within 60 s. "
        "1 run ended before the platform had recovered."
    )


def test_a_late_recovery_has_its_time_and_the_axis_its_name_and_unit() -> None:
    recovered_s = DOWN.link(10).evidence["cause_gone_at_s"] + 95
    metastable = DOWN.metastable.model_copy(update={"recovered_at_s": recovered_s})
    late = SearchRun(15, DOWN.model_copy(update={"metastable": metastable}))
    result = replace(search([]), runs=[SearchRun(12, VERDICTS[False, False]), late])

    page = render_edge_page("cascade", [], [result]).replace(NBSP, " ")
    assert "1 run recovered later, 95 s after the cause was gone." in page
    assert "outage_s=15: nodes lost, recovered 95 s after the cause was gone" in page
    assert ">outage_s, on a logarithmic scale<" in page
    assert ">300 s<" in page


@pytest.mark.slow
@pytest.mark.parametrize(
    "axis", [SearchAxis(5, 300), SearchAxis(300, 5)], ids=["rising", "falling"]
)
@seed(1)
@given(
    runs=st.lists(
        st.tuples(st.sampled_from([5, 10, 20, 40, 80, 300]), st.booleans(), st.booleans()),
        min_size=1,
        max_size=8,
    )
)
@settings(max_examples=50)
def test_no_value_passes_at_or_beyond_a_loss(
    axis: SearchAxis, runs: list[tuple[float, bool, bool]]
) -> None:
    result = search(runs, axis)
    figure = as_json("cascade", "kind", [result])["arms"][0]["edges"]["nodes_lost"]["value"]
    for value in (value for value, lost, _ in runs if lost):
        assert check_result(result, value) == check_result(result, axis.harmful) == "failure"
        assert figure is None or axis.step_of_value(figure) < axis.step_of_value(value)


def shipper_trial(value: float, lost_nodes: bool, lost: int, evicted: int = 0) -> SearchRun:
    unmeasured = dict.fromkeys(
        ("memory_bytes_max", "disk_bytes_max", "cpu_us_per_line", "cpu_burst_cores", "catch_up_s")
    )
    lines = {
        "written": 1000,
        "delivered": 1000 - lost,
        "lost": lost,
        "evicted": evicted,
        "backlog": 0,
        "duplicates": 0,
    }
    result = ShipperResult(
        shipper="own", restarts=0, oom_kills=0, missing_periods=[], **lines, **unmeasured
    )
    return SearchRun(value, VERDICTS[lost_nodes, False].model_copy(update={"shippers": [result]}))


def test_the_answer_for_a_shipper_has_minutes_lost_lines_and_its_scope() -> None:
    runs = [
        shipper_trial(240, False, 0),
        shipper_trial(1800, True, 500),
        shipper_trial(600, True, 90, evicted=10),
    ]
    result = SearchResult("", "workload.backlog_s", SearchAxis(120, 3600), runs, {}, on_kind=True)
    text = describe_result(result).replace(NBSP, " ")
    assert text.startswith(
        "The lab's nodes survive Kafka's return with the logs of 4 minutes. With 10 minutes, "
    )
    assert (
        "The shipper had lost no line after 4 minutes and 80 of 1,000 lines (8 %) after 10 minutes."
        in text
    )
    assert text.endswith("promises nothing for yours.")
    assert [
        run["lines_lost"] for run in as_json("cascade", "kind", [result])["arms"][0]["runs"]
    ] == [0, 500, 80]


@pytest.mark.parametrize(
    ("changes", "pauses_s"),
    [((), [60, 189]), (("outage_s=200",), [200, 200])],
    ids=["follows", "chosen"],
)
def test_the_pause_grows_with_the_searched_backlog(changes, pauses_s) -> None:
    plan = StudyPlan("cascade", changes, ("workload.backlog_s=4m..60m",), 0, "kind", ())
    spec = parse_search(plan, ExperimentLoader(read_source("cascade"), changes), None)
    lapses = [spec.experiments_at(backlog_s)[0].time_lapse for backlog_s in (240, 3600)]
    assert [(lapse.backlog_s, lapse.pause_s) for lapse in lapses] == list(
        zip((240, 3600), pauses_s, strict=True)
    )


def test_a_shipper_is_a_stock_name_or_a_deployment() -> None:
    assert (
        load_experiment("cascade", shipper_settings("filebeat", (), "")).workload.shipper
        == "filebeat"
    )
    deployment = load_experiment(
        "cascade", shipper_settings('my "a": b', ["x, y.yaml"], "1.10")
    ).workload.deployment
    assert (deployment.path, deployment.values, deployment.version) == (
        'my "a": b',
        ["x, y.yaml"],
        "1.10",
    )
    with pytest.raises(Refused, match="chart"):
        shipper_settings("filebeat", ["values.yaml"], "")
