"""Ends the recovery phase of an experiment with `stop_early` as soon as its result is clear.

An experiment may expect certain *links*, the numbered steps of the cascading failure. Such a run
stops some time after all of them have *fired*, that is, were seen in the samples. A run that
expects no link stops once the platform is calm.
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
            may_stop = self._stop_at_s is not None and self.recorder.now_s() >= self._stop_at_s
            state = "stopped early, because the expected links have fired"
        else:
            may_stop = self._poll_for_calm()
            state = "stopped early, because the platform is calm"

        if may_stop:
            reason_code = ReasonCode.STOPPED_EARLY.value
            self.recorder.record("recovery", sync=True, state=state, reason_code=reason_code)
        return may_stop

    def _poll_for_stop_time_s(self) -> float | None:
        """Return when a run that expects links may stop, or None if that is not known yet."""
        expected = set(self.experiment.expected.links)
        fired_at_s = self.runbook.fired_at_s

        # A link is judged only until it fires, because judging takes CPU from the nodes.
        judgement = self.judge.poll(expected - fired_at_s.keys(), judge_recovery=False)
        if judgement is None:
            return None
        fired_at_s.update(judgement.fired)

        # The run must also last long enough to show whether the platform stays down (metastable).
        if judgement.metastable_decided_at_s is None or not expected.issubset(fired_at_s):
            return None
        last_fired_s = max(fired_at_s[link] for link in expected)
        return max(judgement.metastable_decided_at_s, last_fired_s + WATCH_AFTER_LAST_LINK_S)

    def _poll_for_calm(self) -> bool:
        """Return whether the recovery has lasted `recovery_s_min`, and the platform is calm."""
        experiment = self.experiment
        recovery_begin_s = self.runbook.origin_s + experiment.outage_s + experiment.flood_s
        if self.recorder.now_s() < recovery_begin_s + (experiment.recovery_s_min or 0):
            return False

        judgement = self.judge.poll((), judge_recovery=False, judge_calm=True)
        return judgement is not None and judgement.is_calm
