"""Makes the pods write the backlog of a time-lapse while Kafka is paused, and counts what they wrote."""

from dataclasses import dataclass
from typing import Any, Protocol

from lab.core.cluster import Cluster
from lab.core.protocols import LoadGenerator
from lab.experiments.time_lapse import TimeLapse
from lab.history.recorder import Recorder
from lab.logs.tally import parse_tallies


class CappedNodes(Protocol):
    """Defines what the writer needs from the system under test."""

    @property
    def cluster(self) -> Cluster:
        """Return the cluster into which the faults are injected."""

    def lift_caps(self) -> None:
        """Remove the caps of the app nodes, if they have any."""

    def restore_caps(self) -> None:
        """Set the caps of the steady phase again.

        Raises:
            Aborted: a node does not have its cap afterwards.
        """


@dataclass(slots=True)
class BacklogWriter:
    """Writes one backlog, in the steps of the timeline.

    The nodes have no caps during the writing. Otherwise a shipper with a disk queue would starve them before Kafka returns.
    """

    plan: TimeLapse
    nodes: CappedNodes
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
            self.nodes.lift_caps()
            self.load.start_backlog(self.plan.extra_lines, origin_s + self.plan.rest_at_s - self.recorder.now_s())
        elif state == "rest":
            self.load.stop_backlog()
            self.nodes.restore_caps()
        else:
            counted = {"written": self._written_lines() - self._lines_before}
        self.recorder.record("backlog", state=state, **counted)

    def _written_lines(self) -> int:
        return sum(tally.written_lines for tally in parse_tallies(self.nodes.cluster.nodes.read_counter_files()).values())
