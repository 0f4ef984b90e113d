"""Provides the Grafana dashboard, for live runs and for one stored run."""

import hashlib
import json
import math
from datetime import UTC, datetime

from lab.report.exports.stored import StoredRun
from lab.report.template import TEMPLATE_FOLDER

DASHBOARD_FILE = "dashboard.json"


def live_dashboard() -> bytes:
    """Return the dashboard that follows the last minutes."""
    return (TEMPLATE_FOLDER / DASHBOARD_FILE).read_bytes()


def stored_run_dashboard(run: StoredRun) -> bytes:
    """Return the dashboard with this run and its time range selected. Its own uid keeps an import from replacing another dashboard."""
    board = json.loads(live_dashboard())
    span = {"from": _grafana_time(run.started), "to": _grafana_time(run.utc_at(math.ceil(run.history.end_s)))}
    digest = hashlib.sha256(json.dumps([run.name, span]).encode()).hexdigest()[:12]
    label = " (simulated)" if run.world == "simulated" else ""
    board |= {"title": f"{board['title']}: {run.name}{label}", "uid": f"{board['uid']}-{digest}", "time": span, "refresh": ""}
    variable = next(variable for variable in board["templating"]["list"] if variable["name"] == "run")
    variable["current"] = {"text": run.name, "value": run.name}
    return json.dumps(board, indent=1).encode() + b"\n"


def _grafana_time(moment: datetime) -> str:
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
