"""Makes the pods write the backlog of a time-lapse, and counts what they wrote.

In a *time-lapse*, Kafka is paused only briefly, and the pods meanwhile write as many log lines as a
much longer outage would leave. `lab.runner.timeline` schedules the four steps of the writing.
"""

from collections import Counter
from dataclasses import dataclass

from lab.core.cluster import Cluster
from lab.core.errors import Aborted
from lab.core.protocols import LoadGenerator
from lab.experiments.time_lapse import TimeLapse
from lab.history.recorder import Recorder
from lab.logs.tally import parse_tallies
from lab.runner.timeline import BacklogStep
from lab.sizing.node_sizing import NodeSizing

FLOODED_NODES_MAX = 100
"""Each request of loadtests/backlog.py names all flooded nodes, and the app reads 8 kB of it."""


@dataclass(slots=True)
class BacklogWriter:
    """Writes the backlog of one run.

    Raises:
        Aborted: a part of the nodes is to be flooded, and that part is too large.
    """

    plan: TimeLapse
    cluster: Cluster
    sizing: NodeSizing | None  # controls the nodes' CPU limits, if they have any
    load: LoadGenerator
    recorder: Recorder
    origin_s: float  # the time on the recorder's clock from which the times of `plan` count
    _lines_before_pause: int = 0
    _pod_share_by_flooded_node: dict[str, float] | None = None  # None if all nodes are flooded

    def __post_init__(self) -> None:
        if self.plan.nodes_share < 1:
            self._choose_flooded_nodes()

    def _choose_flooded_nodes(self) -> None:
        """Take the first nodes that run the app, so that every run floods the same ones."""
        pods_by_node = Counter(pod.node for pod in self.cluster.list_pods("app") if pod.is_ready)
        if not pods_by_node:
            raise Aborted("choose the nodes to flood", "no pod of the app is ready", "run it again")

        flooded_nodes = sorted(pods_by_node)[: self.plan.flooded_node_count(len(pods_by_node))]
        if len(flooded_nodes) > FLOODED_NODES_MAX:
            raise Aborted(
                f"flood {len(flooded_nodes)} of {len(pods_by_node)} nodes",
                f"a part of a cluster may have at most {FLOODED_NODES_MAX} nodes",
                "lower the share, or flood all nodes with --set workload.backlog_nodes_share=1",
            )

        self.plan = self.plan.on_whole_nodes(len(pods_by_node))
        self._pod_share_by_flooded_node = {
            node: pods_by_node[node] / pods_by_node.total() for node in flooded_nodes
        }

    def take_step(self, step: BacklogStep) -> None:
        """Take one step, and record it as a `backlog` event."""
        match step:
            case "count-lines-before":
                self._lines_before_pause = self._count_written_lines()
                self._record_pause()
            case "start-backlog":
                self._start_writing()
                self.recorder.record("backlog", state="write")
            case "stop-backlog":
                self._stop_writing()
                self.recorder.record("backlog", state="rest")
            case "count-lines-after":
                written = self._count_written_lines() - self._lines_before_pause
                self.recorder.record("backlog", state="end", written=written)

    def _record_pause(self) -> None:
        if self._pod_share_by_flooded_node is None:
            self.recorder.record("backlog", state="pause")
        else:
            nodes = list(self._pod_share_by_flooded_node)
            share = self.plan.nodes_share
            self.recorder.record("backlog", state="pause", nodes=nodes, nodes_share=share)

    def _start_writing(self) -> None:
        # With limited CPU, a shipper with a disk queue would starve the nodes before Kafka returns.
        if self.sizing:
            self.sizing.guard.lift()

        duration_s = self.origin_s + self.plan.rest_at_s - self.recorder.now_s()
        self.load.start_backlog(self.plan.extra_lines, duration_s, self._pod_share_by_flooded_node)

    def _stop_writing(self) -> None:
        self.load.stop_backlog()
        if self.sizing:
            self.sizing.guard.restore()

    def _count_written_lines(self) -> int:
        tallies = parse_tallies(self.cluster.nodes.read_counter_files())
        return sum(tally.written_lines for tally in tallies.values())
