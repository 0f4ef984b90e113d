"""The backlog is written without caps, and only the lines of the pause are counted."""

from unittest.mock import Mock

import pytest

from lab.core.cluster import ListedPod
from lab.core.errors import Aborted
from lab.experiments.time_lapse import TimeLapse
from lab.runner.backlog_writer import BacklogWriter
from tests.support.fakes import FakeCluster
from tests.support.topics import tally_file


def test_the_caps_are_gone_only_while_locust_writes_and_the_count_is_that_of_the_pods():
    world, recorder = Mock(cluster=FakeCluster()), Mock(now_s=lambda: 102.0)
    writer = BacklogWriter(
        TimeLapse(begin_s=0, return_s=60, backlog_s=900, lines_per_s=10),
        world.cluster,
        world.sizing,
        world.load,
        recorder,
        origin_s=100,
    )
    world.cluster.agent.tallies |= {"a": tally_file(300), "b": tally_file(200)}
    for step in ("count-lines-before", "start-backlog", "stop-backlog"):
        writer.take_step(step)
    world.cluster.agent.tallies |= {"a": tally_file(4300), "b": tally_file(3200)}
    writer.take_step("count-lines-after")
    assert [(name, arguments) for name, arguments, _ in world.method_calls] == [
        ("sizing.guard.lift", ()),
        ("load.start_backlog", (8400, 40, None)),
        ("load.stop_backlog", ()),
        ("sizing.guard.restore", ()),
    ]
    recorder.record.assert_called_with("backlog", state="end", written=7000)


def writer_for(pods_by_node, share):
    pods = [
        ListedPod("app", "uid", node, "", "", is_ready=True)
        for node, count in pods_by_node.items()
        for _ in range(count)
    ]
    cluster = Mock(list_pods=lambda _: pods, nodes=FakeCluster().nodes)
    plan = TimeLapse(begin_s=0, return_s=60, backlog_s=900, lines_per_s=10, nodes_share=share)
    return BacklogWriter(plan, cluster, None, Mock(), Mock(now_s=lambda: 102.0), origin_s=100)


@pytest.mark.parametrize(
    ("share", "nodes"), [(0.6, "abc"), (0.5, "abc"), (0.4, "ab"), (0.01, "a"), (0.99, "abcde")]
)
def test_a_share_floods_the_first_whole_nodes_and_the_history_names_them(share, nodes):
    pods_by_node = {"e": 2, "b": 3, "a": 2, "d": 2, "c": 2}
    writer = writer_for(pods_by_node, share)
    writer.take_step("count-lines-before")
    writer.recorder.record.assert_called_with(
        "backlog", state="pause", nodes=list(nodes), nodes_share=len(nodes) / 5
    )
    writer.take_step("start-backlog")
    writer.load.start_backlog.assert_called_with(
        1680 * len(nodes), 40, {node: pods_by_node[node] / 11 for node in nodes}
    )


def test_more_flooded_nodes_than_a_request_can_name_stop_the_run_before_its_fault():
    with pytest.raises(Aborted, match="flood 101 of 202 nodes"):
        writer_for({f"node-{number}": 1 for number in range(202)}, 0.5)
