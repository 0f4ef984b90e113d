"""Measures what a fix costs during the time that the runs with and without it both cover.

Totals of two runs cannot be compared if one run is longer. So both runs are also measured over
their *common time*, which lasts from the end of the steady phase to the end of the shorter run.
"""

from lab.checkers.incident_clock import IncidentClock
from lab.checkers.links.deploys_failed import started_deploys
from lab.checkers.log_backlog import total_backlog
from lab.checkers.result import VerdictPart
from lab.checkers.run_times import RunTimes
from lab.checkers.series import Series, percentile, present_values, samples_between
from lab.core.formatting import number, offset
from lab.history.history import History
from lab.report.diff.rows import DiffRow, pair_cells

TOLERANCE_S = 5.0
"""Moments this close count as the same. The backlog is sampled several times in this period."""


class CostsSoFar(VerdictPart):
    """Holds the costs of one run during the common time. The run itself ended at `end_s`."""

    end_s: float
    requests_failed_share: float | None
    requests_ms_p99: float | None
    backlog_bytes: float | None
    deploys: int = 0
    deploys_failed: int = 0

    def cells(self, common_s: float) -> dict[str, str]:
        """Return the first cells of the table of costs. The last one introduces the other rows."""
        until = offset(common_s)
        deploys = f"{self.deploys_failed:,} of {self.deploys:,}" if self.deploys else number(None)
        return {
            f"users' requests until {until}: failed": number(self.requests_failed_share, "share"),
            f"users' requests until {until}: p99": number(self.requests_ms_p99, "answer ms"),
            f"deploys until {until}: failed": deploys,
            f"backlog of logs at {until}": number(self.backlog_bytes, "B"),
            "the rows below cover each whole run, until": offset(self.end_s),
        }


class CommonTime(VerdictPart):
    """Compares two runs up to the end of the shorter one. Times are on the incident's clock."""

    fixed: CostsSoFar
    unfixed: CostsSoFar

    @classmethod
    def of(cls, fixed: History, unfixed: History) -> "CommonTime | None":
        """Compare two histories, which must have the users' requests as samples.

        Return None if the runs are equally long, or if one had no steady state.
        """
        fixed_times = RunTimes.from_history(fixed)
        unfixed_times = RunTimes.from_history(unfixed)
        if not fixed_times or not unfixed_times:
            return None

        fixed_zero_s = IncidentClock.from_history(fixed).zero_s
        unfixed_zero_s = IncidentClock.from_history(unfixed).zero_s
        fixed_end_s = fixed_times.end_s - fixed_zero_s
        unfixed_end_s = unfixed_times.end_s - unfixed_zero_s
        if abs(fixed_end_s - unfixed_end_s) <= TOLERANCE_S:
            return None

        common_s = min(fixed_end_s, unfixed_end_s)
        return cls(
            fixed=_measure_costs(fixed, fixed_times, fixed_zero_s, common_s),
            unfixed=_measure_costs(unfixed, unfixed_times, unfixed_zero_s, common_s),
        )

    def rows(self) -> list[DiffRow]:
        common_s = min(self.fixed.end_s, self.unfixed.end_s)
        return pair_cells(self.fixed.cells(common_s), self.unfixed.cells(common_s))


def _measure_costs(history: History, times: RunTimes, zero_s: float, common_s: float) -> CostsSoFar:
    until_s = zero_s + common_s

    def in_common_time(samples: Series) -> Series:
        return samples_between(samples, times.steady_end_s, until_s)

    failed_ratios = present_values(in_common_time(history.samples("requests_failed_ratio")))
    latencies_ms = present_values(in_common_time(history.samples("request_latency_ms")))
    deploys = in_common_time(started_deploys(history))
    last_backlogs = samples_between(total_backlog(history), until_s - TOLERANCE_S, until_s)
    backlogs_bytes = present_values(last_backlogs)

    failed_share = sum(failed_ratios) / len(failed_ratios) if failed_ratios else None
    latency_ms_p99 = percentile(latencies_ms, 0.99) if latencies_ms else None
    return CostsSoFar(
        end_s=round(times.end_s - zero_s, 1),
        requests_failed_share=failed_share,
        requests_ms_p99=latency_ms_p99,
        backlog_bytes=backlogs_bytes[-1] if backlogs_bytes else None,
        deploys=len(deploys),
        deploys_failed=sum(deploy.value is None for deploy in deploys),
    )
