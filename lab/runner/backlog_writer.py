"""Makes the pods write the backlog of a time-lapse while Kafka is paused, and counts what they wrote."""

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
    """Writes one backlog, in the steps of the timeline.

    The nodes have no caps during the writing. Otherwise a shipper with a disk queue would starve them before Kafka returns.
    """

    plan: TimeLapse
    cluster: Cluster
    sizing: NodeSizing | None
    load: LoadGenerator
    recorder: Recorder
    _lines_before: int = 0

    def advance(self, state: str, origin_s: float) -> None:
        """Take the next step, and record it.

        Args:
            state: `pause` just before Kafka's pause, `write` just after it, `rest` when the writing is over, `end` before Kafka's return.
            origin_s: the end of the steady phase on the run clock.
        """
        counted: dict[str, Any] = {}
        if state == "pause":
            self._lines_before = self._written_lines()
        elif state == "write":
            if self.sizing:
                self.sizing.lift()
            self.load.start_backlog(self.plan.extra_lines, origin_s + self.plan.rest_at_s - self.recorder.now_s())
        elif state == "rest":
            self.load.stop_backlog()
            if self.sizing:
                self.sizing.restore()
        else:
            counted = {"written": self._written_lines() - self._lines_before}
        self.recorder.record("backlog", state=state, **counted)

    def _written_lines(self) -> int:
        return sum(tally.written_lines for tally in parse_tallies(self.cluster.nodes.read_counter_files()).values())
