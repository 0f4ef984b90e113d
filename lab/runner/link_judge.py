"""Judges a run in progress for the runner: which of the awaited links have fired, and whether the platform has recovered or is calm.

It is a child process, because computing between the probes' threads would distort the latencies that they measure. The monitor of the
live page cannot do this job, because it runs at the lowest priority and may fall a minute behind.

`python -m lab.runner.link_judge FOLDER` answers each line of JSON with one, and exits when its input closes.
"""

import json
import sys
import time
from collections.abc import Collection
from dataclasses import asdict, dataclass
from pathlib import Path
from select import select

from lab.adapters.child_process import ChildProcess
from lab.checkers import calm, recovery
from lab.checkers.judge import check_all_links, check_link
from lab.checkers.links import metastable
from lab.checkers.links.table import LINKS
from lab.checkers.run_times import RunTimes
from lab.core.clock import Clock
from lab.core.errors import Aborted
from lab.history.history import History
from lab.history.tail import HistoryTail

CPU_SHARE = 0.04
"""Judging may use this share of one core. A wait counts from the time at which its link fired, so a late judgement rarely delays it."""
PAUSE_S_MIN = 1.0
"""No probe of a link that can trigger an action samples more often."""
EXIT_TIMEOUT_S = 2.0


@dataclass(frozen=True, slots=True)
class Judgement:
    """Holds what the history showed up to the event `last_seq`. Times are seconds on the run clock.

    Args:
        last_seq: the last event that was judged.
        until_s: the time of that event.
        fired: the number and the time of each awaited link that has fired.
        recovered_at_s: the time since which the platform has been steady, or None if it has not recovered.
        metastable_decided_at_s: the time until which the run must last to decide link 10, or None if that is not known yet.
        is_calm: the platform is calm enough for a run that is expected to hold to stop early.
    """

    last_seq: int
    until_s: float
    fired: list[tuple[int, float]]
    recovered_at_s: float | None
    metastable_decided_at_s: float | None = None
    is_calm: bool = False


def judge_so_far(history: History, awaited: Collection[int], *, judge_recovery: bool, judge_calm: bool = False) -> Judgement:
    """Judge only what is asked for, with the checkers that also make the verdict."""
    last_seq, times = history.events[-1].seq, RunTimes.from_history(history)
    if times is None:
        return Judgement(last_seq, history.end_s, [], None)
    needs_all = judge_calm or any(LINKS[number].check is None for number in awaited)
    links = check_all_links(history, times) if needs_all else [check_link(LINKS[number], history, times) for number in awaited]
    fired = [(link.link, link.fired_at_s) for link in links if link.link in awaited and link.fired_at_s is not None]
    recovered_at_s = _recovered_at_s(history, times) if judge_recovery else None
    is_calm = judge_calm and calm.is_calm(history, times, links)
    return Judgement(last_seq, history.end_s, fired, recovered_at_s, metastable.decided_at_s(history, times), is_calm)


def _recovered_at_s(history: History, times: RunTimes) -> float | None:
    conditions, stable_s = recovery.platform_conditions(history, times), history.experiment.recovery_stable_s
    if recovery.recovered_at_s(conditions, times.end_s, stable_s) is None:
        return None
    conditions = {**conditions, **recovery.link_conditions(check_all_links(history, times))}
    return recovery.recovered_at_s(conditions, times.end_s, stable_s)


class LinkJudge:
    """Controls the child process, without ever waiting for it."""

    def __init__(self, folder: Path, clock: Clock) -> None:
        self._folder = folder
        self._clock = clock
        self._child: ChildProcess | None = None
        self._is_asked = False
        self._ask_at_s = 0.0

    def start(self) -> ChildProcess:
        """Start the process, unless it is running. Its imports take seconds, so call this before the steady phase."""
        if self._child is None:
            self._child = ChildProcess([sys.executable, "-m", "lab.runner.link_judge", str(self._folder.absolute())])
        return self._child

    def poll(self, awaited: Collection[int], *, judge_recovery: bool, judge_calm: bool = False) -> Judgement | None:
        """Return a judgement if a new one is ready, and otherwise ask for one if that is due.

        Raises:
            Aborted: the process has ended.
        """
        child = self.start()
        if not self._is_asked and self._clock.now_s() >= self._ask_at_s:
            child.send(
                json.dumps({"awaited": sorted(awaited), "judge_recovery": judge_recovery, "judge_calm": judge_calm}).encode() + b"\n"
            )
            self._is_asked = True
        if not self._is_asked or not select([child.output], [], [], 0)[0]:
            return None
        reply = json.loads(child.output.readline() or '{"error": "its process has ended"}')
        if "error" in reply:
            raise Aborted("judge the links during the run", reply["error"], "run it again")
        self._is_asked, self._ask_at_s = False, self._clock.now_s() + max(PAUSE_S_MIN, reply.pop("cpu_s") / CPU_SHARE)
        return Judgement(**reply)

    def end(self) -> None:
        """End the process, if it is running."""
        child, self._child = self._child, None
        if child is not None:
            child.end(EXIT_TIMEOUT_S)
            child.output.close()


def main(folder: str) -> None:
    """Answer questions about the run in this folder."""
    history, tail = History([]), HistoryTail.for_run(Path(folder))
    for line in sys.stdin:
        started_s = time.thread_time()
        try:
            history.extend(tail.read_new_events())
            reply = {**asdict(judge_so_far(history, **json.loads(line))), "cpu_s": time.thread_time() - started_s}
        except Exception as error:  # noqa: BLE001  # The runner reports it.
            reply = {"error": f"{type(error).__name__}: {error}"}
        sys.stdout.write(json.dumps(reply) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main(*sys.argv[1:])
