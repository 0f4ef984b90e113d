"""Makes the pods write the backlog of a time-lapse, and counts what they wrote.

In a *time-lapse*, Kafka is paused only briefly, and the pods meanwhile write as many log lines as a
much longer outage would leave. `lab.runner.timeline` schedules the four steps of the writing.
"""

from dataclasses import dataclass
from typing import Any

from lab.core.cluster import Cluster
from lab.core.protocols import LoadGenerator
from lab.experiments.time_lapse import TimeLapse
from lab.history.recorder import Recorder
from lab.logs.tally import parse_tallies
from lab.sizing.node_sizing import NodeSizing


@dataclass(slots=True)
class BacklogWriter:
    """Writes the backlog of one run. `sizing` controls the nodes' CPU limits, if they have any."""

    plan: TimeLapse
    cluster: Cluster
    sizing: NodeSizing | None
    load: LoadGenerator
    recorder: Recorder
    _lines_before_pause: int = 0

    def advance(self, state: str, origin_s: float) -> None:
        """Take one step, and record it as a `backlog` event.

        Args:
            state: "pause" just before Kafka's pause, "write" just after it, "rest" when the writing
                is over, and "end" just before Kafka returns.
            origin_s: the end of the steady phase on the run clock.
        """
        fields: dict[str, Any] = {}
        if state == "pause":
            self._lines_before_pause = self._count_written_lines()
        elif state == "write":
            self._start_writing(until_s=origin_s + self.plan.rest_at_s)
        elif state == "rest":
            self._stop_writing()
        else:
            fields["written"] = self._count_written_lines() - self._lines_before_pause

        self.recorder.record("backlog", state=state, **fields)

    def _start_writing(self, until_s: float) -> None:
        # With limited CPU, a shipper with a disk queue would starve the nodes before Kafka returns.
        if self.sizing:
            self.sizing.lift()

        duration_s = until_s - self.recorder.now_s()
        self.load.start_backlog(self.plan.extra_lines, duration_s)

    def _stop_writing(self) -> None:
        self.load.stop_backlog()
        if self.sizing:
            self.sizing.restore()

    def _count_written_lines(self) -> int:
        tallies = parse_tallies(self.cluster.nodes.read_counter_files())
        return sum(tally.written_lines for tally in tallies.values())
