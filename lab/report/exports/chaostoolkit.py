"""Exports to Chaos Toolkit: an experiment that `chaos run` can execute through the lab, and the journal of the run.

The steady-state hypothesis must be checkable at any time, so it is that no fault is active and that no run has failed. The lab's own
hypothesis is in the description, and its verdict in the journal.

No activity has a `timeout`. The lab limits its own waits, and a first run must also get the images. At a time-out, Chaos Toolkit would
report a deviation and kill only the shell, while the run goes on.
"""

import json
from typing import Any

from lab.history.history import Event
from lab.report.exports.stored import ExportedFiles, StoredRun
from lab.report.run.sentence import summarize_run

CHAOSLIB_VERSION = "1.44.0"
"""The journal has the format of this version. `chaos report` needs the key."""
_MARKER = ".lab-run-$PPID.failed"
"""Chaos Toolkit ignores the exit code of an action, so a failed run leaves this file for a probe. The number is that of `chaos run`."""


def export_chaostoolkit(run: StoredRun) -> ExportedFiles:
    """Return `experiment.json`, `journal.json`, and the lab's experiment file, which the first one uses."""
    experiment = build_experiment(run)
    return {
        "experiment.json": _json_bytes(experiment),
        "journal.json": _json_bytes(build_journal(run, experiment)),
        experiment_file_name(run): _json_bytes(run.experiment),
    }


def experiment_file_name(run: StoredRun) -> str:
    """Return the name of the lab's experiment file. It is JSON, which is valid YAML."""
    return f"{run.verdict.experiment}.yaml"


def build_experiment(run: StoredRun) -> dict[str, Any]:
    """Return the experiment in Chaos Toolkit's open specification, version 1.0.0."""
    spec = run.experiment
    script = f"touch {_MARKER} && lab run {experiment_file_name(run)} && rm {_MARKER}"
    return {
        "version": "1.0.0",
        "title": spec["title"],
        "description": f"{spec['hypothesis']} Executed by the Cascade Lab; run it in the folder of {experiment_file_name(run)}.",
        "tags": ["cascade-lab", spec["name"], *sorted({fault["fault"] for fault in spec.get("faults", ())})],
        "steady-state-hypothesis": {
            "title": "No fault of the lab is active on this machine, and the run is as expected",
            "probes": [_no_fault_probe(), {**_shell_activity("probe", "the run has not failed", f"test ! -e {_MARKER}"), "tolerance": 0}],
        },
        "method": [_shell_activity("action", f"run {run.verdict.experiment}", script)],
        "rollbacks": [
            _lab_command_activity("action", "heal all faults", ["heal"]),
            _shell_activity("action", "remove the marker of a failed run", f"rm -f {_MARKER}"),
        ],
    }


def build_journal(run: StoredRun, experiment: dict[str, Any]) -> dict[str, Any]:
    """Return the journal that `chaos run` would have written. Simulated runs are marked in its output."""
    healed = not _open_faults(run)
    probe, run_probe = experiment["steady-state-hypothesis"]["probes"]
    passed = run.verdict.as_expected
    end_s = run.history.end_s
    before = {**_journal_entry(run, probe, 0.0, 0.0, {"open_faults": []}), "tolerance_met": True}
    after = {**_journal_entry(run, probe, end_s, end_s, {"open_faults": _open_faults(run)}), "tolerance_met": healed}
    run_before = {**_journal_entry(run, run_probe, 0.0, 0.0, {"status": 0}), "tolerance_met": True}
    run_after = {**_journal_entry(run, run_probe, end_s, end_s, {"status": int(not passed)}), "tolerance_met": passed}
    states = {
        "before": {"steady_state_met": True, "probes": [before, run_before]},
        "after": {"steady_state_met": healed and passed, "probes": [after, run_after]},
        "during": [],
    }
    output = {
        "status": _exit_code(run),
        "stdout": summarize_run(run.history, run.verdict),
        "stderr": "",
        "verdict": run.verdict.verdict,
        "world": run.world,
    }
    entry = _journal_entry(run, experiment["method"][0], 0.0, end_s, output)
    entry["status"] = "succeeded" if run.verdict.status == "completed" else "failed"
    return {
        "chaoslib-version": CHAOSLIB_VERSION,
        "platform": str((run.history.header.get("host") or {}).get("kernel", "unknown")),
        "node": "cascade-lab",
        "experiment": experiment,
        "status": run.verdict.status,
        "deviated": not (healed and passed),
        "steady_states": states,
        "run": [entry],
        "rollbacks": [],
        **_journal_time_fields(run, 0.0, end_s),
    }


def _no_fault_probe() -> dict[str, Any]:
    probe = _lab_command_activity("probe", "no fault is active", ["status", "--json"])
    return {**probe, "tolerance": {"type": "regex", "pattern": '"open_faults":\\s*\\[\\]', "target": "stdout"}}


def _lab_command_activity(kind: str, name: str, arguments: list[str]) -> dict[str, Any]:
    provider = {"type": "process", "path": "lab", "arguments": " ".join(arguments)}
    return {"type": kind, "name": name, "provider": provider}


def _shell_activity(kind: str, name: str, script: str) -> dict[str, Any]:
    provider = {"type": "process", "path": "sh", "arguments": ["-c", script]}
    return {"type": kind, "name": name, "provider": provider}


def _journal_entry(run: StoredRun, activity: dict[str, Any], begin_s: float, end_s: float, output: object) -> dict[str, Any]:
    return {"activity": activity, "output": output, "status": "succeeded", **_journal_time_fields(run, begin_s, end_s)}


def _journal_time_fields(run: StoredRun, begin_s: float, end_s: float) -> dict[str, Any]:
    return {"start": run.utc_at(begin_s).isoformat(), "end": run.utc_at(end_s).isoformat(), "duration": round(end_s - begin_s, 3)}


def _open_faults(run: StoredRun) -> list[str]:
    changes: dict[str, Event] = {f"{event['fault']} on {event['target']}": event for event in run.history.events_of("fault")}
    return [name for name, event in changes.items() if event["change"] != "closed"]


def _exit_code(run: StoredRun) -> int:
    if run.verdict.status != "completed":
        return 4
    return 0 if run.verdict.as_expected else 3 if run.verdict.is_inconclusive else 1


def _json_bytes(value: object) -> bytes:
    return (json.dumps(value, indent=2, ensure_ascii=False) + "\n").encode()
