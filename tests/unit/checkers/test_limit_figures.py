"""A limit judges the period, the targets and the traffic that it names, and errors never improve its figure."""

import json

import pytest

from lab.checkers.limits import check_limits
from lab.checkers.run_times import RunTimes
from lab.core.errors import Refused
from lab.core.series import SERIES, STATISTICS, split_statistic
from lab.experiments.hypothesis import limit_plan_lines
from lab.experiments.load import ExperimentSource, load_experiment
from tests.support.histories import (
    APP_NODES,
    END,
    FLOOD,
    OUTAGE,
    RECOVERY,
    baseline,
    constant,
    platform,
)

NO_LEADER = "ConsulException: 500 No cluster leader"
PLACES = [("agent_read_ms", "agents"), ("consul_read_ms", "servers")]


def checked(story, **limit):
    history = story.asking(limits=[{"name": "mine", **limit}]).history()
    (result,) = check_limits(history, RunTimes.from_history(history), None)
    return result


def experiment(limit, **fields):
    written = {
        "name": "a",
        "title": "t",
        "hypothesis": "h",
        "outage_s": 30,
        "recovery_s": 60,
        "limits": [{"name": "mine", **limit}],
    }
    return load_experiment(ExperimentSource("a.yaml", json.dumps(written | fields)))


def without_samples(story, series, target, begin_s=0.0, end_s=END):
    story.samples[series, target] = [
        sample for sample in story.samples[series, target] if not begin_s <= sample[0] < end_s
    ]
    return story


@pytest.mark.parametrize(("series", "target"), PLACES)
@pytest.mark.parametrize(("failed_s", "status"), [(2, "kept"), (5, "broken"), (30, "broken")])
def test_failed_reads_count_in_consuls_p99_like_slow_ones(series, target, failed_s, status):
    story = baseline().during(series, target, (FLOOD, FLOOD + failed_s), None, 2, reason=NO_LEADER)
    assert checked(story, series="consul_p99_ms", max=250).status == status


def test_reads_that_hang_count_in_consuls_p99_although_they_are_few():
    story = baseline().during("consul_read_ms", "servers", (FLOOD, RECOVERY), None, 2)
    samples = story.samples["consul_read_ms", "servers"]
    story.samples["consul_read_ms", "servers"] = [
        one for one in samples if not FLOOD <= one[0] < RECOVERY or one[0] % 10 == 0
    ]
    assert checked(story, series="consul_p99_ms", max=250).summary == "broken, >10\u00a0s"


@pytest.mark.parametrize(
    "series",
    [name for name, series in SERIES.items() if series.timeout_ms and series.origin == "probe"],
)
def test_errors_improve_no_latency(series):
    story = (
        baseline()
        .drop(series)
        .during(series, "one", (FLOOD, FLOOD + 20), None, 2, reason=NO_LEADER)
    )
    assert checked(story, series=f"{series}_p95", max=250).status == "broken"


@pytest.mark.parametrize(("series", "target"), PLACES)
@pytest.mark.parametrize(
    ("period", "value"),
    [
        ({"during": "flood"}, 202),
        ({"during": "recovery"}, 2),
        ({"during": "outage"}, 2),
        ({"from_s": 120, "to_s": 125}, 2),
    ],
)
def test_only_the_reads_of_the_period_count_in_consuls_p99(series, target, period, value):
    story = baseline()
    for place in PLACES:
        story.series(*place, constant(2))
    story.during(series, target, (FLOOD, RECOVERY), 202, 2)
    assert checked(story, series="consul_p99_ms", max=100, **period).value == value


def test_slow_reads_at_the_start_of_the_period_count():
    story = baseline().during("consul_read_ms", "servers", (RECOVERY, RECOVERY + 3), 202, 2)
    assert checked(story, series="consul_p99_ms", max=100, during="recovery").status == "broken"


def test_no_series_hides_a_statistic_of_another():
    for series in SERIES:
        assert [split_statistic(f"{series}_{statistic}") for statistic in STATISTICS] == [
            (series, one) for one in STATISTICS
        ]


@pytest.mark.parametrize(
    ("written", "shown", "value"),
    [
        ("log_backlog_bytes_max", "log_backlog_bytes_max", 1_200_000),
        ("pod_log_backlog_bytes", "pod_log_backlog_bytes", 120_000),
        ("pod_log_backlog_bytes_p90", "pod_log_backlog_bytes_p90", 120_000),
        ("log_backlog_bytes_max_p90", "log_backlog_bytes_max_p90", 120_000),
    ],
)
def test_a_limit_on_the_backlog_is_of_all_pods_unless_its_name_says_pod(written, shown, value):
    story = baseline().series("log_backlog_bytes_max", "pod-max", constant(120_000))
    for node in APP_NODES:
        story.series("log_backlog_bytes", node, constant(240_000))
    result = checked(story, series=written, max=500_000)
    assert (result.series, result.value) == (shown, value)
    assert shown in limit_plan_lines(experiment({"series": written, "max": "500 kB"}))[0]


def test_a_period_that_outlasts_the_run_is_refused_with_a_recovery_that_fits():
    limit = {"series": "request_latency_ms_p99", "max": 500, "to_s": "10m"}
    with pytest.raises(
        Refused, match=r"limits\.0\.to_s \(600\) must not be after .* --set recovery_s=570"
    ):
        experiment(limit)
    assert experiment(limit, recovery_s=570).limits[0].to_s == 600


@pytest.mark.parametrize(("to_s", "said_s"), [(600, END - OUTAGE), (100, 100)])
def test_the_result_names_the_period_that_was_measured(to_s, said_s):
    assert (
        f"from 0 s to {said_s:g} s after"
        in checked(baseline(), series="pods_running", min=1, to_s=to_s).reason
    )


CUT_OFF = {"fault": "slow-network", "path": "balancer-to-app", "loss_ratio": 1}


@pytest.mark.parametrize(
    ("fault", "series", "through", "said"),
    [
        (CUT_OFF, "requests_failed", "pods", "workload.through=balancer"),
        (
            {"fault": "kill-consul-leader"},
            "request_latency_ms_p99",
            "pods",
            "workload.through=balancer",
        ),
        (
            {**CUT_OFF, "path": "clients-to-consul"},
            "requests_failed_ratio",
            "pods",
            "workload.through=balancer",
        ),
        (CUT_OFF, "deploys_failed", "balancer", "the canaries"),
        (CUT_OFF, "requests_failed", "balancer", None),
        (CUT_OFF, "lb_answer_ms", "pods", None),
        ({"fault": "kill-pod"}, "requests_failed", "pods", None),
        ({"fault": "kill-agents"}, "requests_failed", "pods", None),
    ],
)
def test_a_limit_on_traffic_that_bypasses_the_fault_gets_a_warning(fault, series, through, said):
    notices = experiment(
        {"series": series, "max": 0}, faults=[fault], workload={"through": through}
    ).notices
    assert [said in notice for notice in notices] == ([True] if said else [])


NODE_SERIES = ["lease_gap_s", "cri_latency_ms", "node_cpu_cores_p99", "log_backlog_bytes"]


@pytest.mark.parametrize("series", NODE_SERIES)
@pytest.mark.parametrize(
    ("unseen_s", "status"), [((0, END), "unknown"), ((100, 160), "unknown"), ((100, 110), "kept")]
)
def test_a_limit_over_several_nodes_is_unknown_if_one_was_not_measured(series, unseen_s, status):
    story = without_samples(baseline(), split_statistic(series)[0], APP_NODES[1], *unseen_s)
    result = checked(story, series=series, max=9000)
    assert result.status == status
    assert status == "kept" or "on worker3" in result.reason


def test_a_node_whose_probe_only_fails_was_not_measured():
    story = baseline().series(
        "node_cpu_cores", APP_NODES[1], constant(None), 2, reason="no such cgroup"
    )
    assert checked(story, series="node_cpu_cores", max=5).status == "unknown"


def test_a_node_that_was_not_measured_excuses_no_other_node():
    story = without_samples(baseline(), "lease_gap_s", APP_NODES[1]).during(
        "lease_gap_s", APP_NODES[0], (100, 110), 12, 1
    )
    assert checked(story, series="lease_gap_s", max=10).status == "broken"


def test_a_gap_outside_the_period_does_not_matter():
    story = without_samples(baseline(), "lease_gap_s", APP_NODES[1], FLOOD, RECOVERY - 10)
    assert checked(story, series="lease_gap_s", max=10, during="recovery").status == "kept"


@pytest.mark.parametrize(
    ("limit", "status"),
    [
        ({"series": "vault_leader", "min": 1}, "kept"),
        ({"series": "vault_sealed", "max": 0}, "unknown"),
    ],
)
def test_one_instance_can_prove_that_vault_has_a_leader_but_not_that_none_is_sealed(limit, status):
    story = platform().series(limit["series"], "vault-1", constant(None), 2)
    assert checked(story, **limit).status == status


def test_a_link_is_not_quiet_if_one_node_was_not_measured():
    link = without_samples(baseline(), "lease_gap_s", APP_NODES[1]).link(2)
    assert (link.status, link.reason) == ("unknown", "lease_gap_s was never measured on worker3")


def test_the_simulators_sum_of_its_other_nodes_is_no_node():
    story = baseline().series("log_backlog_bytes", "other-nodes", constant(400))
    assert (checked(story, series="lease_gap_s", max=10).status, story.link(2).status) == (
        "kept",
        "quiet",
    )
