"""Exports the result of `lab alerts` as JUnit XML. A case fails only where the exit code does."""

from collections.abc import Iterator

from lab.alerts.result import AlertReport, RunAlerts
from lab.report.exports.junit import JunitCase, Outcome, render_junit_xml

_OUTCOMES: dict[bool | None, Outcome] = {True: "passed", False: "failure", None: "skipped"}


def junit_xml(report: AlertReport) -> bytes:
    """Return one suite with a case for each run, and one for each of its alerts."""
    cases = [case for run in report.runs for case in _cases_of(run)]
    summary = "\n".join(text for run in report.runs for text in (run.conclusion(), *run.notes))
    return render_junit_xml("alerts", cases, facts={}, summary=summary, times={"time": "0"})


def _cases_of(run: RunAlerts) -> Iterator[JunitCase]:
    outcome = _OUTCOMES[run.warned_in_time]
    yield JunitCase(f"{run.run}: an alert warns in time", outcome, run.conclusion())

    for alert in run.alerts:
        outcome = "skipped" if alert.status == "no data" else "passed"
        message = ": ".join(filter(None, [alert.status, alert.describe()]))
        yield JunitCase(f"{run.run}: {alert.name}", outcome, message)
