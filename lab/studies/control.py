"""Supplies the *control* of a fix: a run of the same experiment without the fix.

The control shows that the platform collapses on this machine. On kind, the lab's own cluster, a
recent run can be reused for that. The run with the fix must then last at least as long as its
control, because a shorter run could miss a late collapse.
"""

import json
import math
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from lab.adapters.clock import SystemClock
from lab.backends import dispatch
from lab.backends.judging import JudgedRun
from lab.core.errors import LabError
from lab.core.stored import subfolders_with_file
from lab.experiments.experiment import Experiment
from lab.experiments.inputs import user_file_digests
from lab.history.history import HISTORY_FILE, History
from lab.history.sizing import read_sizing
from lab.live.console import LabConsole
from lab.report.folder import read_header
from lab.runner.folder import EXPERIMENT_FILE, INPUTS_FILE, choose_folder
from lab.studies.attempts import completed_verdict
from lab.studies.duration import describe_minutes
from lab.studies.fix import FixTest
from lab.studies.own_shipper import prepare_own_shipper

RUNS_FOLDER = Path("runs")

CONTROL_AGE_MAX = timedelta(hours=1)
"""An older run is no control, because the speed of a virtual machine changes over the hours."""


def run_or_reuse_control(
    fix: FixTest, out: Path | None, command: str, console: LabConsole
) -> JudgedRun:
    """Return a recent control, or else spend some minutes on running one on kind.

    `out` is the folder for the later run with the fix. `command` is the command line that the
    history of a new control records.

    Raises:
        LabError: `out` is taken, or the run was refused, aborted or left a fault behind.
    """
    _require_free_folder(fix.fixed, out)

    if folder := find_control(fix.unfixed, out):
        console.text(
            f"This takes {describe_minutes([extend_to_outlast(fix.fixed, [folder])])}. "
            f"The fix is compared with {folder}, {fix.describe_conditions()}."
        )
        return JudgedRun.read(folder)

    console.text(
        f"This takes {describe_minutes([fix.unfixed, fix.fixed])}. There is no conclusive "
        f"run of {fix.unfixed.name} from the last hour to compare with, "
        "so it first runs without the fix."
    )
    own_shipper = prepare_own_shipper(fix.unfixed, console)
    run = dispatch.run_experiment(
        fix.unfixed, "kind", None, command, console, own_shipper=own_shipper, has_next_run=True
    )
    console.text(f"Without the fix, the verdict is {run.verdict.verdict}: {run.folder}")
    return run


def _require_free_folder(experiment: Experiment, out: Path | None) -> None:
    """Raise `Refused` now if the run could not use `out`, and not after the control has run."""
    choose_folder(experiment.name, out, RUNS_FOLDER, SystemClock())


def find_control(unfixed: Experiment, out: Path | None) -> Path | None:
    """Return the newest run in `runs/` or next to `out` that can serve as the control."""
    now = SystemClock().utc()
    parents = {RUNS_FOLDER, out.parent} if out else {RUNS_FOLDER}

    started_at: dict[Path, datetime] = {}
    for parent in parents:
        for folder in subfolders_with_file(HISTORY_FILE, parent):
            # A folder of another program or version is no candidate.
            with suppress(LabError, OSError, ValueError, TypeError):
                header = read_header(folder)
                start = datetime.fromisoformat(header.get("started_utc") or "")
                if now - start <= CONTROL_AGE_MAX and _is_control(folder, header, unfixed):
                    started_at[folder] = start
    return max(started_at, key=lambda folder: started_at[folder], default=None)


def _is_control(folder: Path, header: Mapping[str, Any], unfixed: Experiment) -> bool:
    host = header.get("host") or {}
    ran_on_existing_cluster = bool(host.get("server"))  # Only such a run records an API server.
    if ran_on_existing_cluster:
        return False
    return _had_same_inputs(folder, unfixed) and _has_clear_verdict(folder)


def _had_same_inputs(folder: Path, experiment: Experiment) -> bool:
    """Return whether a stored run had this experiment, and the user's files as they are now."""
    # A simulated run must work without the clients for containers.
    from lab.sizing.corrections import Corrections  # noqa: PLC0415

    if experiment.workload.deployment.path:
        return False  # The digests cannot tell whether the deployment's files were edited.

    # The lab has adapted some values of the stored run to this machine, such as the backlog.
    sizing, _ = read_sizing(folder / HISTORY_FILE)
    wanted = Corrections(sizing.calibrated_values).apply(experiment).model_dump(mode="json")
    stored = json.loads((folder / EXPERIMENT_FILE).read_bytes())
    ignored = {"stop_early": None, "adaptable": None}
    if stored | ignored != wanted | ignored:
        return False

    inputs_file = folder / INPUTS_FILE
    stored_digests = json.loads(inputs_file.read_bytes()) if inputs_file.exists() else {}
    return stored_digests == user_file_digests([experiment])


def _has_clear_verdict(folder: Path) -> bool:
    verdict = completed_verdict(folder)
    if verdict is None or verdict.is_inconclusive:
        return False
    # A broken SLO makes a run conclusive, even if it is unknown whether the platform collapsed.
    return verdict.verdict != "unknown"


def extend_to_outlast(experiment: Experiment, controls: Iterable[Path]) -> Experiment:
    """Return the experiment such that it watches the recovery at least as long as its controls.

    An experiment with `recovery_s_min` may stop after that time if the platform is calm. If a
    control watched for 200 s, that minimum rises to 200 s. Without one, it runs in full.
    """
    if experiment.recovery_s_min is None:
        return experiment

    recoveries_s = []
    for folder in controls:
        if span_s := History.read(folder / HISTORY_FILE).phase_span_s("recovery"):
            begin_s, end_s = span_s
            recoveries_s.append(math.ceil(end_s - begin_s))

    if not recoveries_s:
        return run_in_full(experiment)
    return _watch_at_least(experiment, min(max(recoveries_s), experiment.recovery_s))


def run_in_full(experiment: Experiment) -> Experiment:
    """Return the experiment such that a calm platform does not shorten its recovery phase."""
    return _watch_at_least(experiment, experiment.recovery_s)


def _watch_at_least(experiment: Experiment, seconds: float) -> Experiment:
    if experiment.recovery_s_min is None or experiment.recovery_s_min >= seconds:
        return experiment
    return experiment.model_copy(update={"recovery_s_min": float(seconds)})
