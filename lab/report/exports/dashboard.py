"""Provides the Grafana dashboard, for live runs and for one stored run.

Both come from one JSON file among the templates. The copy for a stored run has that run and its
time range selected.
"""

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
    """Return the dashboard that shows this run from start to end, and does not refresh."""
    dashboard = json.loads(live_dashboard())

    dashboard["title"] += f": {run.name}"
    if run.world == "simulated":
        dashboard["title"] += " (simulated)"

    ended = run.utc_at(math.ceil(run.history.end_s))
    time_range = {"from": _grafana_time(run.started), "to": _grafana_time(ended)}
    dashboard["time"] = time_range
    dashboard["refresh"] = ""

    # With a uid of its own, an import does not replace another dashboard.
    digest = hashlib.sha256(json.dumps([run.name, time_range]).encode()).hexdigest()
    dashboard["uid"] += f"-{digest[:12]}"

    variables = {variable["name"]: variable for variable in dashboard["templating"]["list"]}
    variables["run"]["current"] = {"text": run.name, "value": run.name}
    return json.dumps(dashboard, indent=1).encode() + b"\n"


def _grafana_time(moment: datetime) -> str:
    """Return a time such as "2025-01-31T12:00:00.000Z"."""
    return moment.astimezone(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
