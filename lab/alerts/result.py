"""Defines the result of `lab alerts`, which is also its JSON and the result of `lab.api`.

Times count from the zero of the run's report, which is usually Kafka's return.
"""

from typing import Literal

from pydantic import BaseModel, computed_field

from lab.core.formatting import offset

Status = Literal["fired", "noise", "pending", "quiet", "no data"]
STATUSES: tuple[Status, ...] = ("fired", "noise", "pending", "quiet", "no data")


class AlertPeriod(BaseModel):
    """Says from when to when at least one series of an alert was "pending", or was "firing"."""

    state: str
    begin_s: float
    end_s: float


class AlertResult(BaseModel):
    """Says what one alerting rule did in one run.

    Args:
        source: the rule's file and line.
        status: `noise` is an alert that fired for a state which the steady phase already had.
        fired_at_s: when it first fired.
        lead_s: how long before the first NotReady node it fired. It is negative if it fired later.
        pending_s: the longest time for which it was pending, if it never fired.
        missing: the metrics that it reads and that the run lacks.
        error: why its evaluation failed.
    """

    name: str
    source: str
    labels: dict[str, str]
    annotations: dict[str, str]
    for_s: float
    status: Status
    fired_at_s: float | None = None
    lead_s: float | None = None
    pending_s: float | None = None
    missing: list[str]
    error: str | None
    periods: list[AlertPeriod]

    def describe(self) -> str:
        """Return the details of the status, such as "at +12 s, 9 s before the first NotReady"."""
        details = []
        if self.lead_s is not None:
            lead = f"{abs(self.lead_s):.0f} s {'before' if self.lead_s > 0 else 'after'}"
            details.append(f"at {offset(self.fired_at_s)}, {lead} the first NotReady")
        elif self.status == "fired":
            details.append(f"at {offset(self.fired_at_s)}")
        elif self.status == "noise":
            details.append("its condition already holds in the steady phase")
        elif self.pending_s is not None:
            details.append(f"for {self.pending_s:,.0f} s of its {self.for_s:,.0f} s")

        if self.error:
            details.append(f"{self.source} failed: {self.error}")
        if self.missing:
            details.append(f"the run lacks {', '.join(self.missing)}")
        return "; ".join(details)


class RunAlerts(BaseModel):
    """Holds the alerts of one run, in the order of `STATUSES` and then of time.

    The times count from the event `zero`, and `notes` say what the run's timers do to the leads.
    """

    run: str
    zero: str
    first_not_ready_s: float | None
    first_eviction_s: float | None
    notes: list[str]
    alerts: list[AlertResult]

    @computed_field  # type: ignore[prop-decorator]
    @property
    def warned_in_time(self) -> bool | None:
        """Return whether an alert fired before any eviction, or None if no node was lost."""
        return None if self.first_not_ready_s is None else bool(self._timely_alerts())

    def with_status(self, status: Status) -> list[AlertResult]:
        return [alert for alert in self.alerts if alert.status == status]

    def conclusion(self) -> str:
        """Answer in whole sentences whether the rules would have warned."""
        paging = len(self.with_status("fired")) + len(self.with_status("noise"))
        if self.first_not_ready_s is None:
            return f"No node was lost, and {paging or 'none'} of the alerts fired."

        incident = f"The first node was NotReady at {offset(self.first_not_ready_s)}"
        if self.first_eviction_s is None:
            incident += ", and no pod was evicted."
        else:
            incident += f", and the first pod was evicted at {offset(self.first_eviction_s)}."

        if timely := self._timely_alerts():
            return f"{timely[0].name} warned in time. {incident}"
        return f"No alert warned in time. {incident}"

    def _timely_alerts(self) -> list[AlertResult]:
        fired = self.with_status("fired")
        if self.first_eviction_s is None:
            return fired
        return [alert for alert in fired if (alert.fired_at_s or 0) < self.first_eviction_s]


class AlertReport(BaseModel):
    """Holds the results of all runs."""

    runs: list[RunAlerts]

    @computed_field  # type: ignore[prop-decorator]
    @property
    def exit_code(self) -> int:
        """Return 1 if a run lost nodes and no alert warned in time, and otherwise 0."""
        return int(any(run.warned_in_time is False for run in self.runs))
