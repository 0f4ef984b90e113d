"""Renders alerts.html, which draws the alerts of a run above the overview of its report."""

from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from lab.alerts.result import AlertResult, RunAlerts
from lab.alerts.terminal import describe_counts
from lab.backends.judging import JudgedRun
from lab.core.formatting import offset
from lab.report.run.overview import Overview, Row
from lab.report.run.strips import Period, State, Strip, period_parts
from lab.report.template import render_with, template_environment

PAGE_FILE = "alerts.html"

_ENVIRONMENT = template_environment(Path(__file__).parent / "templates")


@dataclass(frozen=True)
class _OverviewWithAlerts(Overview):
    alerts: list[AlertResult] = field(default_factory=list)

    @cached_property
    def rows(self) -> list[Row]:
        return [*(self._alert_row(alert) for alert in self.alerts if alert.periods), *super().rows]

    def _alert_row(self, alert: AlertResult) -> Row:
        zero_s = self.clock.zero_s
        periods = [
            Period(zero_s + each.begin_s, zero_s + each.end_s, State(each.state, each.state))
            for each in alert.periods
        ]
        has_fired = alert.status == "fired"
        figure = f"fired at {offset(alert.fired_at_s)}" if has_fired else alert.status
        strip = Strip("", period_parts(periods, self.time))
        return Row("alert", alert.name, figure, has_fired, strips=[strip], is_slow=not has_fired)


def render_alerts_page(run: JudgedRun, result: RunAlerts) -> str:
    """Render the page, which is one file that works offline."""
    overview = _OverviewWithAlerts.of_judged_run(run.history, run.verdict)
    overview = replace(overview, alerts=result.alerts)
    context = {"result": result, "counts": describe_counts(result), "overview": overview}
    return render_with(_ENVIRONMENT.get_template("alerts.html.j2"), None, context)
