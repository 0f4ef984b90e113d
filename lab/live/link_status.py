"""Judge which links have fired while the run is in progress, with the checkers that also make the verdict.

In a run this happens in a separate process (`python -m lab.live.link_status RUN`), because 50 ms of computing between the probes' threads would distort
the latencies that they measure.
"""

import json
import os
import sys
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path
from select import select

from lab.adapters.child_process import ChildProcess
from lab.checkers.judge import check_all
from lab.checkers.run_times import RunTimes
from lab.core.errors import LabError
from lab.history.history import Event, History
from lab.history.tail import HistoryTail
from lab.report.run.state import LinkStatus

CPU_SHARE = 0.005
"""Share of one core that judging may use. Chosen: the lab may use 0.05 in all. This allows a judgement every 6 to 20 s; a higher share shows links
sooner and disturbs the probes."""
EVERY_S = 2.0
"""Shortest pause between two judgements. Chosen."""
NICENESS = 19
"""The lowest priority: probes, nodes and load go first."""
END_WITHIN_S = 10.0
"""Chosen: at the lowest priority, a process needs seconds to end on a busy machine."""


def judge_links(events: list[Event]) -> list[LinkStatus]:
    """The state of every link after these events; unknown until the steady phase has ended."""
    history = History(events)
    results = check_all(history, RunTimes.of(history))
    return [LinkStatus(result.link, result.title, result.status, result.fired_at_s, result.recovered_at_s) for result in results]


class LightsProcess:
    """Judges a run in progress in a separate process. If that fails, the view goes on without the links."""

    def __init__(self, run: Path, tell: Callable[[list[LinkStatus]], None]) -> None:
        """Start it.

        Args:
            run: folder of the run.
            tell: receives the links whenever one has changed; called from another thread.
        """
        self._child = ChildProcess([sys.executable, "-m", "lab.live.link_status", str(run)])
        self._tell = tell
        self._thread = threading.Thread(target=self._listen, name="lights", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """End the process by closing its input."""
        self._child.release(END_WITHIN_S)
        self._child.end(END_WITHIN_S)
        self._thread.join(END_WITHIN_S)
        self._child.output.close()

    def _listen(self) -> None:
        for line in self._child.output:
            with suppress(ValueError, TypeError):  # a line that was cut off when the process ended
                self._tell([LinkStatus(**link_status) for link_status in json.loads(line)])


def serve(run: Path, say: Callable[[Sequence[LinkStatus]], None], gone: Callable[[float], bool]) -> None:
    """Judge the history of `run` repeatedly, and report changes, until the run has ended.

    Args:
        run: folder of the run.
        say: receives the links.
        gone: waits for the given seconds; returns True at once when the run is over, after which it judges one last time.
    """
    tail, message, last = HistoryTail.of(run), None, False
    seen: list[Event] = []
    while True:
        events = tail.read()
        begun_s = time.process_time()
        seen += events
        if events and (links := judge_links(seen)) != message:
            message = links
            say(links)
        if last or any(event.kind == "end" for event in events):
            return
        last = gone(max(EVERY_S, (time.process_time() - begun_s) / CPU_SHARE))


def main() -> None:
    """`python -m lab.live.link_status RUN`: print a line of JSON whenever a link changes. Exits with the run, or when standard input closes."""
    os.setpriority(os.PRIO_PROCESS, 0, NICENESS)

    def say(links: Sequence[LinkStatus]) -> None:
        sys.stdout.write(json.dumps([asdict(link_status) for link_status in links]) + "\n")
        sys.stdout.flush()

    try:
        serve(Path(sys.argv[1]), say, lambda wait_s: bool(select([sys.stdin], [], [], wait_s)[0]))
    except (LabError, OSError):
        sys.exit(1)


if __name__ == "__main__":
    main()
