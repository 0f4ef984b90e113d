"""The backlog is written without caps, and only the lines of the pause are counted."""

from unittest.mock import Mock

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
        ("load.start_backlog", (8400, 40)),
        ("load.stop_backlog", ()),
        ("sizing.guard.restore", ()),
    ]
    recorder.record.assert_called_with("backlog", state="end", written=7000)
