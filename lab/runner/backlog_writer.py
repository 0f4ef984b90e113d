"""Makes the pods write the backlog of a time-lapse, and counts what they wrote.

In a *time-lapse*, Kafka is paused only briefly, and the pods meanwhile write as many log lines as a
much longer outage would leave. `lab.runner.timeline` schedules the four steps of the writing.
"""

from dataclasses import dataclass

from lab.core.cluster import Cluster
from lab.core.protocols import LoadGenerator
from lab.experiments.time_lapse import TimeLapse
from lab.history.recorder import Recorder
from lab.logs.tally import parse_tallies
from lab.runner.timeline import BacklogStep
from lab.sizing.node_sizing import NodeSizing


@dataclass(slots=True)
class BacklogWriter:
    """Writes the backlog of one run."""

    plan: TimeLapse
    cluster: Cluster
    sizing: NodeSizing | None  # controls the nodes' CPU limits, if they have any
    load: LoadGenerator
    recorder: Recorder
    origin_s: float  # the time on the recorder's clock from which the times of `plan` count
    _lines_before_pause: int = 0

    def take_step(self, step: BacklogStep) -> None:
        """Take one step, and record it as a `backlog` event."""
        match step:
            case "count-lines-before":
                self._lines_before_pause = self._count_written_lines()
                self.recorder.record("backlog", state="pause")
            case "start-backlog":
                self._start_writing()
                self.recorder.record("backlog", state="write")
            case "stop-backlog":
                self._stop_writing()
                self.recorder.record("backlog", state="rest")
            case "count-lines-after":
                written = self._count_written_lines() - self._lines_before_pause
                self.recorder.record("backlog", state="end", written=written)

    def _start_writing(self) -> None:
        # With limited CPU, a shipper with a disk queue would starve the nodes before Kafka returns.
        if self.sizing:
            self.sizing.guard.lift()

        stop_at_s = self.origin_s + self.plan.rest_at_s
        self.load.start_backlog(self.plan.extra_lines, stop_at_s - self.recorder.now_s())

    def _stop_writing(self) -> None:
        self.load.stop_backlog()
        if self.sizing:
            self.sizing.guard.restore()

    def _count_written_lines(self) -> int:
        tallies = parse_tallies(self.cluster.nodes.read_counter_files())
        return sum(tally.written_lines for tally in tallies.values())
