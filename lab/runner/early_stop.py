"""Ends the recovery phase of an experiment with `stop_early` as soon as its result is clear.

An experiment may expect certain *links*, the numbered steps of the cascading failure. Such a run
stops some time after all of them have *fired*, that is, were seen in the samples. A run that
expects no link stops once the platform is *calm*: it is steady, no node lacks CPU, and no flood of
logs is yet to come.
"""

from dataclasses import dataclass

from lab.core.reasons import ReasonCode
from lab.experiments.experiment import Experiment
from lab.history.recorder import Recorder
from lab.runner.link_judge import LinkJudge
from lab.runner.runbook_progress import RunbookProgress

WATCH_AFTER_LAST_LINK_S = 60.0
"""The run goes on this long after the last link, which fires at the very start of its damage."""


@dataclass(slots=True)
class EarlyStop:
    """Decides when one run stops. `runbook` keeps the times at which the links have fired."""

    experiment: Experiment
    recorder: Recorder
    judge: LinkJudge
    runbook: RunbookProgress
    _stop_at_s: float | None = None

    def poll(self) -> bool:
        """Return whether the run may stop now, and if so, record why. This never waits."""
        if self.experiment.expected.links:
            if self._stop_at_s is None:
                self._stop_at_s = self._poll_for_stop_time_s()
            if self._stop_at_s is None or self.recorder.now_s() < self._stop_at_s:
                return False
            reason = "stopped early, because the expected links have fired"
        elif self._poll_for_calm():
            reason = "stopped early, because the platform is calm"
        else:
            return False

        reason_code = ReasonCode.STOPPED_EARLY.value
        self.recorder.record("recovery", sync=True, state=reason, reason_code=reason_code)
        return True

    def _poll_for_stop_time_s(self) -> float | None:
        """Return when a run that expects links may stop, or None if that is not known yet."""
        expected = set(self.experiment.expected.links)

        # A link is judged only until it fires, because judging takes CPU from the nodes.
        awaited = expected - self.runbook.fired_at_s.keys()
        judgement = self.judge.poll(awaited, judge_recovery=False)
        if judgement is None:  # The judge has no new answer yet.
            return None
        self.runbook.note_fired_links(judgement.fired)
        fired_at_s = self.runbook.fired_at_s

        # The run must also last long enough to show whether the platform stays down (metastable).
        if judgement.metastable_decidable_at_s is None or not expected.issubset(fired_at_s):
            return None
        last_fired_s = max(fired_at_s[link] for link in expected)
        return max(judgement.metastable_decidable_at_s, last_fired_s + WATCH_AFTER_LAST_LINK_S)

    def _poll_for_calm(self) -> bool:
        """Return whether the recovery has lasted `recovery_s_min`, and the platform is calm."""
        experiment = self.experiment
        recovery_begin_s = self.runbook.origin_s + experiment.outage_s + experiment.flood_s
        if self.recorder.now_s() < recovery_begin_s + (experiment.recovery_s_min or 0):
            return False

        judgement = self.judge.poll(awaited=(), judge_recovery=False, judge_calm=True)
        return judgement is not None and judgement.is_calm
