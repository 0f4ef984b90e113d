"""Tests the blast radius of runs with several clusters, and how reports, exports and sweeps show it."""

import pytest

from lab.report.exports.stored import StoredRun
from lab.report.exports.table import EXPORTERS_BY_FORMAT
from lab.report.run.page import render_report
from lab.report.run.sentence import summarize_run
from lab.report.sweep.tables import render_csv, render_markdown
from tests.support import histories
from tests.support.attempts import one_per_round
from tests.support.histories import APP_NODES, END, OUTAGE

LAYOUT = [list(APP_NODES[:2]), list(APP_NODES[2:4]), []]
PODS = {
    "a": (1, APP_NODES[0]),
    "b": (1, APP_NODES[1]),
    "c": (2, APP_NODES[2]),
    "d": (2, APP_NODES[3]),
}


def story(silent=None, fault="stress-node", requests_per_s=2):
    """Return a run of two clusters with two pods each. `silent` maps a pod, also a replacement, to the period without its answers."""
    silent = silent or {}
    run = histories.baseline().drop_kind("pod").opened(settings={"app_nodes_by_cluster": LAYOUT})
    run.asking(faults=[{"fault": fault}], workload={"pods": 4, "requests_per_s": requests_per_s})
    run.add(OUTAGE + 1, "fault", fault=fault, target="nodes", change="witnessed")
    for pod, (cluster, node) in PODS.items():
        run.add(1, "pod", pod=pod, node=node, change="running", cluster=cluster)
    for at_s in range(2, int(END), 2):
        periods = dict.fromkeys(PODS, (0, 0)) | silent
        run.add(
            at_s,
            "answers",
            pods=[pod for pod, (begin_s, end_s) in periods.items() if not begin_s < at_s < end_s],
        )
    return run


def replace_pod(run, old, new, at_s, cluster=1):
    run.add(at_s, "pod", pod=old, change="evicting", cluster=cluster)
    return run.add(at_s + 0.1, "pod", pod=new, change="created", cluster=cluster)


def lose_node(run, node, begin_s, end_s):
    return run.add(begin_s, "node", node=node, ready="Unknown").add(
        end_s, "node", node=node, ready="True"
    )


def radius_of(run):
    return run.verdict().evidence.blast_radius


@pytest.mark.parametrize(("silent_s", "down"), [(30, 0), (32, 1)])
def test_a_pod_is_down_after_more_than_30_seconds(silent_s, down):
    radius = radius_of(story({"b": (60, 60 + silent_s)}))
    assert (radius.pods, radius.pods_down, radius.pods_not_hit, radius.pods_not_hit_down) == (
        4,
        down,
        3,
        down,
    )
    assert [cluster.outcome for cluster in radius.clusters] == [
        "recovered" if down else "unaffected",
        "unaffected",
    ]


@pytest.mark.parametrize(("answers_at_s", "gaps_s"), [(80, []), (100, [(60, 100)])])
def test_the_gap_of_an_evicted_pod_ends_when_its_last_replacement_answers(answers_at_s, gaps_s):
    run = story({"a": (60, END), "a3": (0, answers_at_s)})
    first = radius_of(replace_pod(replace_pod(run, "a", "a2", 70), "a2", "a3", 75)).clusters[0]
    assert [pod.gaps_s for pod in first.pod_results] == [gaps_s, []]
    assert first.recovered_after_s == answers_at_s - OUTAGE


def test_a_pod_of_another_cluster_is_no_replacement():
    run = story({"a": (60, END), "c2": (0, 80)}).add(
        70, "pod", pod="a", change="evicting", cluster=1
    )
    radius = radius_of(replace_pod(run, "c", "c2", 72, cluster=2))
    assert [(cluster.pods_down, cluster.outcome) for cluster in radius.clusters] == [
        (1, "not recovered"),
        (0, "recovered"),
    ]
    assert (radius.pods_down_share, radius.pods_not_hit_down_share) == (0.25, 0)


@pytest.mark.parametrize(("ready_at_s", "after_s"), [(120, 70), (END - 10, None), (END + 2, None)])
def test_a_cluster_has_not_recovered_before_its_nodes_have_stayed_ready(ready_at_s, after_s):
    clusters = radius_of(lose_node(story(), APP_NODES[2], 60, ready_at_s)).clusters
    assert [(cluster.nodes_lost, cluster.recovered_after_s) for cluster in clusters] == [
        (0, None),
        (1, after_s),
    ]


def test_a_kafka_outage_hits_all_pods():
    radius = radius_of(story({"d": (60, END)}, fault="pause-broker"))
    assert (radius.pods_down, radius.pods_not_hit, radius.pods_not_hit_down_share) == (1, 0, None)


@pytest.mark.parametrize(
    ("run", "reason"),
    [
        (lambda: story().drop_kind("answers"), "were not observed for 240 s"),
        (lambda: story().drop_kind("pod"), "were not recorded"),
        (lambda: story(requests_per_s=1), "raise workload.requests_per_s to 1.2"),
    ],
)
def test_a_run_whose_gaps_cannot_be_measured_is_unknown(run, reason):
    verdict = run().verdict()
    assert (verdict.verdict, verdict.evidence.blast_radius) == ("unknown", None)
    assert reason in verdict.reasons[0]


def test_the_verdict_of_a_single_cluster_has_no_blast_radius():
    assert "blast_radius" not in histories.baseline().verdict().to_json()


@pytest.mark.slow
def test_report_exports_and_sweep_show_each_cluster():
    history, verdict = lose_node(
        story({"a": (60, 100), "b": (70, END)}), APP_NODES[0], 60, 100
    ).judged()
    assert (
        summarize_run(history, verdict)
        .replace("\xa0", " ")
        .startswith(
            "In 2 small clusters, 2 of 4 pods (50 %) did not answer for over 30 s (1 of the 3 that no fault hit): "
            "cluster 1 lost 1 of 2 nodes and did not recover; cluster 2 was unaffected."
        )
    )
    page = render_report(history, verdict)
    assert (page.count(": never down"), page.count(": down from"), page.count("<h3>Cluster ")) == (
        2,
        2,
        2,
    )
    run = StoredRun("run", history, verdict)
    assert (
        EXPORTERS_BY_FORMAT["csv"](run)["clusters.csv"]
        .decode()
        .splitlines()[1]
        .endswith(",1,2,1,2,2,not recovered,")
    )
    assert b'name="pods_down_share" value="0.5"' in EXPORTERS_BY_FORMAT["junit"](run)["junit.xml"]
    assert (
        b'cascade_lab_cluster_pods_down{cluster="2"'
        in EXPORTERS_BY_FORMAT["openmetrics"](run)["summary.txt"]
    )
    runs = {("small",): [verdict]}
    assert "| small | 1 | 50 % | 33 % | 1 | not seen | 0 | 0 s |" in render_markdown(
        ["arm"], one_per_round(runs)
    ).replace("\xa0", " ")
    assert (
        render_csv(["arm"], one_per_round(runs))
        .splitlines()[1]
        .count(",0.5,0.333333,1,inf,0,0,,,," + "," * 7 + ",round 1,")
        == 1
    )  # The run has no sizing.
