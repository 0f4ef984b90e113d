"""Exports a run to Chaos Toolkit: an experiment that `chaos run` executes, and the run's journal.

Chaos Toolkit's steady-state hypothesis must be checkable at any time, so it is that no fault is
active and that no run has failed. The lab's own hypothesis is in the description, and its verdict
is in the journal.

No activity has a `timeout`. The lab limits its own waits, and a first run must also get the images.
At a time-out, Chaos Toolkit would report a deviation and kill only the shell, while the run
goes on.
"""

import json
from typing import Any

from lab.checkers.verdict import Verdict
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.run.sentence import summarize_run

JsonObject = dict[str, Any]

CHAOSLIB_VERSION = "1.44.0"
"""The journal has the format of this version. `chaos report` needs the key."""

_MARKER = ".lab-run-$PPID.failed"
"""Chaos Toolkit ignores the exit code of an action, so a failed run leaves this file for a probe.
The number is the process id of `chaos run`."""


def export_chaostoolkit(run: StoredRun) -> ExportedFiles:
    """Return `journal.json`, `experiment.json`, and the lab's experiment file that it runs."""
    experiment = build_experiment(run)
    return {
        "experiment.json": _json_bytes(experiment),
        "journal.json": _json_bytes(build_journal(run, experiment)),
        experiment_file_name(run): _json_bytes(run.experiment),
    }


def experiment_file_name(run: StoredRun) -> str:
    """Return the name of the lab's experiment file. Its content is JSON, which is valid YAML."""
    return f"{run.verdict.experiment}.yaml"


def build_experiment(run: StoredRun) -> JsonObject:
    """Return the experiment in Chaos Toolkit's open specification, version 1.0.0."""
    experiment = run.experiment
    file_name = experiment_file_name(run)
    faults = sorted({fault["fault"] for fault in experiment.get("faults", ())})
    usage = f"Executed by the Cascade Lab; run it in the folder of {file_name}."
    script = f"touch {_MARKER} && lab run {file_name} && rm {_MARKER}"

    return {
        "version": "1.0.0",
        "title": experiment["title"],
        "description": f"{experiment['hypothesis']} {usage}",
        "tags": ["cascade-lab", experiment["name"], *faults],
        "steady-state-hypothesis": {
            "title": "No fault of the lab is active on this machine, and the run is as expected",
            "probes": [_no_fault_probe(), _no_failure_probe()],
        },
        "method": [_shell_activity("action", f"run {run.verdict.experiment}", script)],
        "rollbacks": [
            _lab_activity("action", "heal all faults", "heal"),
            _shell_activity("action", "remove the marker of a failed run", f"rm -f {_MARKER}"),
        ],
    }


def _no_fault_probe() -> JsonObject:
    probe = _lab_activity("probe", "no fault is active", "status --json")
    tolerance = {"type": "regex", "pattern": r'"open_faults":\s*\[\]', "target": "stdout"}
    return {**probe, "tolerance": tolerance}


def _no_failure_probe() -> JsonObject:
    probe = _shell_activity("probe", "the run has not failed", f"test ! -e {_MARKER}")
    return {**probe, "tolerance": 0}


def _lab_activity(kind: str, name: str, arguments: str) -> JsonObject:
    provider = {"type": "process", "path": "lab", "arguments": arguments}
    return {"type": kind, "name": name, "provider": provider}


def _shell_activity(kind: str, name: str, script: str) -> JsonObject:
    provider = {"type": "process", "path": "sh", "arguments": ["-c", script]}
    return {"type": kind, "name": name, "provider": provider}


def build_journal(run: StoredRun, experiment: JsonObject) -> JsonObject:
    """Return the journal that `chaos run` would have written. Its output marks a simulated run."""
    end_s = run.history.end_s
    before = _steady_state(run, experiment, 0.0, open_faults=[], has_passed=True)
    after = _steady_state(
        run, experiment, end_s, open_faults=_open_faults(run), has_passed=run.verdict.as_expected
    )

    output = {
        "status": _exit_code(run.verdict),
        "stdout": summarize_run(run.history, run.verdict),
        "stderr": "",
        "verdict": run.verdict.verdict,
        "world": run.world,
    }
    action = _journal_entry(run, experiment["method"][0], 0.0, end_s, output)
    if run.verdict.status != "completed":
        action["status"] = "failed"

    host = run.history.header.get("host") or {}
    return {
        "chaoslib-version": CHAOSLIB_VERSION,
        "platform": str(host.get("kernel", "unknown")),
        "node": "cascade-lab",
        "experiment": experiment,
        "status": run.verdict.status,
        "deviated": not after["steady_state_met"],
        "steady_states": {"before": before, "after": after, "during": []},
        "run": [action],
        "rollbacks": [],
        **_time_fields(run, 0.0, end_s),
    }


def _steady_state(
    run: StoredRun, experiment: JsonObject, at_s: float, *, open_faults: list[str], has_passed: bool
) -> JsonObject:
    """Return what the two probes of the hypothesis would have found at this time."""
    fault_probe, failure_probe = experiment["steady-state-hypothesis"]["probes"]
    is_healed = not open_faults

    fault_entry = _journal_entry(run, fault_probe, at_s, at_s, {"open_faults": open_faults})
    fault_entry["tolerance_met"] = is_healed

    exit_code = 0 if has_passed else 1
    failure_entry = _journal_entry(run, failure_probe, at_s, at_s, {"status": exit_code})
    failure_entry["tolerance_met"] = has_passed

    return {"steady_state_met": is_healed and has_passed, "probes": [fault_entry, failure_entry]}


def _journal_entry(
    run: StoredRun, activity: JsonObject, begin_s: float, end_s: float, output: object
) -> JsonObject:
    times = _time_fields(run, begin_s, end_s)
    return {"activity": activity, "output": output, "status": "succeeded", **times}


def _time_fields(run: StoredRun, begin_s: float, end_s: float) -> JsonObject:
    return {
        "start": run.utc_at(begin_s).isoformat(),
        "end": run.utc_at(end_s).isoformat(),
        "duration": round(end_s - begin_s, 3),
    }


def _open_faults(run: StoredRun) -> list[str]:
    """Return the faults that were not healed by the end of the run."""
    last_changes = {}
    for event in run.history.events_of("fault"):
        last_changes[f"{event['fault']} on {event['target']}"] = event["change"]
    return [fault for fault, change in last_changes.items() if change != "closed"]


def _exit_code(verdict: Verdict) -> int:
    """Return the exit code with which `lab run` would have ended."""
    if verdict.status != "completed":
        return 4
    if verdict.as_expected:
        return 0
    return 3 if verdict.is_inconclusive else 1


def _json_bytes(value: object) -> bytes:
    return (json.dumps(value, indent=2, ensure_ascii=False) + "\n").encode()
