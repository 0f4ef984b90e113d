"""Measures what a fix costs over the time that the runs with it and without it both cover."""

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.deploys_failed import started_deploys
from lab.checkers.links.log_flood import total_backlog
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import percentile, present_values, samples_between
from lab.core.formatting import number, offset
from lab.history.history import History

TOLERANCE_S = 5.0
"""Moments that are this close count as the same. The backlog is sampled several times in this period."""


class CostsSoFar(VerdictPart):
    """Holds the costs of one run from the end of its steady phase to the end of the common time. The run itself ended at `end_s`."""

    end_s: float
    requests_failed_share: float | None
    requests_ms_p99: float | None
    backlog_bytes: float | None
    deploys: int = 0
    deploys_failed: int = 0

    def format_failed_deploys(self) -> str:
        """Return words such as "16 of 69", or a dash if no deploy was recorded."""
        if not self.deploys:
            return number(None)
        return f"{self.deploys_failed:,} of {self.deploys:,}"


class CommonTime(VerdictPart):
    """Compares two runs of different lengths up to the end of the shorter one. Times are on the incident's clock."""

    fixed: CostsSoFar
    unfixed: CostsSoFar

    @classmethod
    def of(cls, fixed: History, unfixed: History) -> "CommonTime | None":
        """Return the comparison, or None if the runs are equally long or one had no steady state. Requests are read as samples."""
        runs = [(run, times, IncidentClock.from_history(run).zero_s) for run in (fixed, unfixed) if (times := RunTimes.from_history(run))]
        ends_s = [times.end_s - zero_s for _, times, zero_s in runs]
        if len(runs) < 2 or max(ends_s) - min(ends_s) <= TOLERANCE_S:
            return None
        return cls(fixed=_measure_costs(*runs[0], min(ends_s)), unfixed=_measure_costs(*runs[1], min(ends_s)))

    def rows(self) -> list[list[str]]:
        """Return the first rows of the table of costs. The last one introduces the figures that exist only for a whole run."""
        runs = (self.fixed, self.unfixed)
        until = offset(min(run.end_s for run in runs))
        return [
            [f"users' requests until {until}: failed", *(number(run.requests_failed_share, "share") for run in runs)],
            [f"users' requests until {until}: p99", *(number(run.requests_ms_p99, "answer ms") for run in runs)],
            [f"deploys until {until}: failed", *(run.format_failed_deploys() for run in runs)],
            [f"backlog of logs at {until}", *(number(run.backlog_bytes, "B") for run in runs)],
            ["the rows below cover each whole run, until", *(offset(run.end_s) for run in runs)],
        ]


def _measure_costs(history: History, times: RunTimes, zero_s: float, common_s: float) -> CostsSoFar:
    until_s = zero_s + common_s
    failed, waited_ms = (
        present_values(samples_between(history.samples(series), times.steady_end_s, until_s))
        for series in ("requests_failed_ratio", "request_latency_ms")
    )
    backlog = present_values(samples_between(total_backlog(history), until_s - TOLERANCE_S, until_s))
    deploys = samples_between(started_deploys(history), times.steady_end_s, until_s)
    return CostsSoFar(
        end_s=round(times.end_s - zero_s, 1),
        requests_failed_share=sum(failed) / len(failed) if failed else None,
        requests_ms_p99=percentile(waited_ms, 0.99) if waited_ms else None,
        backlog_bytes=backlog[-1] if backlog else None,
        deploys=len(deploys),
        deploys_failed=sum(deploy.value is None for deploy in deploys),
    )
