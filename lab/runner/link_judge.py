"""Judges a run in progress: which links have fired, and whether the platform has recovered.

A *link* is a numbered step of the cascading failure, such as "nodes become NotReady", and it
*fires* when the run's samples show that step. The runner needs these answers to trigger an
operator's actions and to end a run early.

A child process does the judging, because computing between the probes' threads would distort the
latencies that they measure. `LinkJudge` is the runner's side, and `main` is the child. The runner
sends one line of JSON with the arguments of `judge_so_far`, and gets one with a `Judgement`.
"""

import json
import sys
import time
from collections.abc import Collection
from dataclasses import asdict, dataclass
from pathlib import Path
from select import select
from typing import Any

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
"""Judging may use this share of one core. A late judgement rarely delays an action, because the
action's wait counts from the time at which its link fired."""

PAUSE_S_MIN = 1.0
"""Judging more often is of no use, since no probe of a triggering link samples more often."""

EXIT_TIMEOUT_S = 2.0


@dataclass(frozen=True, slots=True)
class Judgement:
    """Holds what the history showed up to some event. Times are seconds on the run clock.

    A failure is *metastable* if the platform stays down after the fault is gone. The platform is
    *calm* if it is steady, no node lacks CPU, and no flood of logs is yet to come.
    """

    last_seq: int  # the last event that was judged
    until_s: float  # the time of that event
    fired: list[tuple[int, float]]  # the awaited links that have fired, such as `[(3, 95.2)]`
    recovered_at_s: float | None  # since when the platform has been steady, if that was found
    metastable_decidable_at_s: float | None = None  # how long the run must last, once known
    is_calm: bool = False  # A run that expects no link may then stop.


class LinkJudge:
    """Asks the child process for judgements, without ever waiting for one."""

    def __init__(self, folder: Path, clock: Clock) -> None:
        self._folder = folder
        self._clock = clock
        self._child: ChildProcess | None = None
        self._awaits_reply = False
        self._next_question_s = 0.0

    def ensure_started(self) -> ChildProcess:
        """Start the child unless it is running. Its imports take seconds, so call this early."""
        if self._child is None:
            folder = str(self._folder.absolute())
            self._child = ChildProcess([sys.executable, "-m", "lab.runner.link_judge", folder])
        return self._child

    def poll(
        self, awaited: Collection[int], *, judge_recovery: bool, judge_calm: bool = False
    ) -> Judgement | None:
        """Return the child's next judgement, or None if there is none yet. Call this repeatedly.

        The arguments are those of `judge_so_far`. They are only sent when a new question is due.

        Raises:
            Aborted: the child has failed or ended.
        """
        child = self.ensure_started()
        if self._is_question_due():
            question = {
                "awaited": sorted(awaited),
                "judge_recovery": judge_recovery,
                "judge_calm": judge_calm,
            }
            child.send(json.dumps(question).encode() + b"\n")
            self._awaits_reply = True
        return self._read_reply(child) if self._has_reply(child) else None

    def _is_question_due(self) -> bool:
        return not self._awaits_reply and self._clock.now_s() >= self._next_question_s

    def _has_reply(self, child: ChildProcess) -> bool:
        if not self._awaits_reply:
            return False
        readable, _, _ = select([child.output], [], [], 0)
        return bool(readable)

    def _read_reply(self, child: ChildProcess) -> Judgement:
        line = child.output.readline()
        reply: dict[str, Any] = json.loads(line) if line else {"error": "its process has ended"}
        if "error" in reply:
            raise Aborted("judge the links during the run", reply["error"], "run it again")

        # With a share of 4 %, a judgement that took 0.2 s of CPU is followed by a pause of 5 s.
        pause_s = max(PAUSE_S_MIN, reply["cpu_s"] / CPU_SHARE)
        self._next_question_s = self._clock.now_s() + pause_s
        self._awaits_reply = False
        return Judgement(**reply["judgement"])

    def end(self) -> None:
        child = self._child
        if child is None:
            return

        self._child = None
        child.end(EXIT_TIMEOUT_S)
        child.output.close()


def judge_so_far(
    history: History, awaited: Collection[int], *, judge_recovery: bool, judge_calm: bool = False
) -> Judgement:
    """Judge the awaited links with the verdict's own checkers, and recovery and calm on request."""
    last_seq = history.events[-1].seq
    times = RunTimes.from_history(history)
    if times is None:  # The steady phase is not over yet.
        return Judgement(last_seq, history.end_s, fired=[], recovered_at_s=None)

    # Checking all links costs more CPU. Calm needs them, as does a link derived from the others.
    awaits_derived_link = any(LINKS[number].check is None for number in awaited)
    if judge_calm or awaits_derived_link:
        results = check_all_links(history, times)
    else:
        results = [check_link(LINKS[number], history, times) for number in awaited]

    fired_at_s = {result.link: result.fired_at_s for result in results if result.link in awaited}
    fired = [(number, at_s) for number, at_s in fired_at_s.items() if at_s is not None]
    return Judgement(
        last_seq,
        until_s=history.end_s,
        fired=fired,
        recovered_at_s=_find_recovery_time_s(history, times) if judge_recovery else None,
        is_calm=judge_calm and calm.is_calm(history, times, results),
        metastable_decidable_at_s=metastable.decided_at_s(history, times),
    )


def _find_recovery_time_s(history: History, times: RunTimes) -> float | None:
    """Return since when the platform and all links have been steady, or None if they are not."""
    requirements = recovery.platform_requirements(history, times)
    stable_s = history.experiment.recovery_stable_s

    # The links need not be checked while the platform's own conditions rule a recovery out.
    if recovery.recovered_at_s(requirements, times.end_s, stable_s) is None:
        return None

    requirements += recovery.link_requirements(check_all_links(history, times))
    return recovery.recovered_at_s(requirements, times.end_s, stable_s)


def main(folder: str) -> None:
    """Answer the runner's questions about the run in `folder`, until standard input closes."""
    history = History([])
    tail = HistoryTail.for_run(Path(folder))

    for question in sys.stdin:
        started_s = time.thread_time()
        try:
            history.extend(tail.read_new_events())
            judgement = judge_so_far(history, **json.loads(question))
            reply = {"judgement": asdict(judgement), "cpu_s": time.thread_time() - started_s}
        except Exception as error:  # noqa: BLE001  # The runner reports the error.
            reply = {"error": f"{type(error).__name__}: {error}"}

        sys.stdout.write(json.dumps(reply) + "\n")
        sys.stdout.flush()


if __name__ == "__main__":
    main(*sys.argv[1:])
