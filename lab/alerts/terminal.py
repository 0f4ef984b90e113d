"""Lays out the result of `lab alerts` for one screen."""

from collections import Counter

from lab.alerts.result import STATUSES, AlertReport, RunAlerts
from lab.core import screen

_ALERT_LINES_MIN = 3
"""With many runs, each keeps this many lines for its alerts, even if the screen overflows."""
_NAME_COLUMNS_MAX = 36


def describe_report(report: AlertReport, columns: int, *, verbose: bool) -> list[str]:
    """Return the lines for all runs. Only `verbose` lists all alerts with all their details."""
    notes = dict.fromkeys(note for run in report.runs for note in run.notes)
    note_lines = [line for note in notes for line in screen.wrap(note, columns=columns)]
    # Each run is followed by an empty line, and later by the path of its page.
    room = (screen.LINES - len(note_lines)) // len(report.runs) - 2

    lines = []
    for run in report.runs:
        text = f"{run.run}: {run.conclusion()}\n{describe_counts(run)}"
        heading = screen.wrap(text, columns=columns)
        if verbose:
            rows = [(alert.status, alert.name, alert.describe()) for alert in run.alerts]
            alert_lines = screen.table(rows, "  ", columns)
        else:
            alert_lines = _brief_lines(run, max(room - len(heading), _ALERT_LINES_MIN), columns)
        lines += [*heading, *alert_lines, ""]
    return [*lines, *note_lines]


def describe_counts(run: RunAlerts) -> str:
    """Return how many alerts have each status, and from when the times count."""
    counts = Counter(alert.status for alert in run.alerts)
    parts = [f"{status} {counts[status]:,}" for status in STATUSES if counts[status]]
    return f"Alerts: {', '.join(parts)}. Times count from {run.zero}."


def _brief_lines(run: RunAlerts, room: int, columns: int) -> list[str]:
    """Return one line for each alert that fits."""
    names = [screen.shorten(alert.name, _NAME_COLUMNS_MAX) for alert in run.alerts]
    width = max(map(len, names))
    lines = [
        f"  {alert.status:<7}  {name:<{width}}  {alert.describe()}".rstrip()
        for alert, name in zip(run.alerts, names, strict=True)
    ]
    return screen.first_lines([screen.shorten(line, columns) for line in lines], room)
