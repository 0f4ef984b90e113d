"""Tests fixes against a *control*: a run of the same experiment without them.

A fix should prevent the platform's collapse. The control shows that the collapse happens on this
machine, and decides the nodes' CPU limits, called *caps*. On kind, the lab's own cluster, a recent
run can be reused as the control.
"""

import json
import math
import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Self

from lab.adapters.clock import SystemClock
from lab.backends import dispatch
from lab.backends.judging import JudgedRun
from lab.checkers.verdict import Verdict
from lab.core.errors import LabError, Refused
from lab.core.formatting import join_with_and
from lab.core.stored import subfolders_with_file
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import expect_to_hold, find_fix, fix_settings
from lab.experiments.inputs import user_file_digests
from lab.experiments.load import ExperimentSource, load_experiment
from lab.history.history import HISTORY_FILE, History
from lab.history.sizing import SizingRecord, read_sizing
from lab.live.console import LabConsole
from lab.report.common_time import CommonTime
from lab.report.fix_effect import FixEffect
from lab.report.folder import read_header
from lab.runner.folder import EXPERIMENT_FILE, INPUTS_FILE, choose_folder
from lab.studies.attempts import completed_verdict
from lab.studies.duration import describe_minutes
from lab.studies.shared_caps import must_keep_caps, record_to_follow
from lab.studies.sweep.plan import as_arm_name

RUNS_FOLDER = Path("runs")

CONTROL_AGE_MAX = timedelta(hours=1)
"""An older run is no control, because the speed of a virtual machine changes over the hours."""


@dataclass(frozen=True, slots=True)
class FixTest:
    """Holds an experiment with and without fixes.

    Args:
        names: the fixes, as given to `--fix`.
        fixed: the experiment with the fixes. It expects that the platform holds, and that the
            backlog of logs does not keep growing.
        unfixed: the experiment without the fixes.
    """

    names: tuple[str, ...]
    fixed: Experiment
    unfixed: Experiment

    @classmethod
    def load(cls, source: ExperimentSource, changes: Sequence[str], names: Sequence[str]) -> Self:
        """Load the experiment with the user's changes, once without the fixes and once with them.

        Raises:
            Refused: a fix does not exist, makes the experiment invalid, or changes nothing.
        """
        unfixed = load_experiment(source, changes)

        # The default expectations come first, so that the user's changes can override them.
        expectations = [*expect_to_hold(unfixed), "expected.backlog_may_grow=false"]
        fixed = load_experiment(source, [*expectations, *changes, *fix_settings(unfixed, names)])

        # The expectations always differ, so they do not count as a change.
        expectation_fields = {"expected", "hypothesis_links", "recovery_s_min"}
        before = unfixed.model_dump(exclude=expectation_fields)
        after = fixed.model_dump(exclude=expectation_fields)
        if before == after:
            cause = f"{unfixed.name} already has this fix"
            raise Refused(f"test {join_with_and(names)}", cause, "remove the option --fix")
        return cls(tuple(names), fixed, unfixed)

    def describe_changes(self) -> list[str]:
        """Return a sentence for each fix that says what it changes."""
        sentences = []
        for name in self.names:
            fix = find_fix(name)
            changes = ", ".join(change for change in (*fix.settings, fix.component) if change)
            sentences.append(f"The run would test the fix {name}: {fix.description} ({changes}).")
        return sentences

    def describe_conditions(self) -> str:
        """Say what the runs with and without the fixes have in common."""
        if must_keep_caps(self.unfixed, self.fixed):
            return "with the same CPU caps and backlog"
        return "with the same CPU headroom and an equally long flood"

    def record_to_follow(self, control: Path) -> SizingRecord | None:
        """Return the record from which the nodes of the run with the fixes are sized."""
        keep_caps = must_keep_caps(self.unfixed, self.fixed)
        return record_to_follow([control], self.fixed, keep_caps=keep_caps)

    def run_or_reuse_control(
        self, out: Path | None, command: str, console: LabConsole
    ) -> JudgedRun:
        """Return a recent control, or else spend some minutes on running one on kind.

        `out` is the folder for the later run with the fixes. `command` is the command line that the
        history of a new control records.

        Raises:
            LabError: `out` is taken, or the run was refused, aborted or not healed.
        """
        # An unusable `out` is refused now, and not after the first run.
        choose_folder(self.fixed.name, out, RUNS_FOLDER, SystemClock())

        if folder := self.find_control(out):
            console.text(
                f"This takes {describe_minutes([self.fixed])}. "
                f"The fix is compared with {folder}, {self.describe_conditions()}."
            )
            return JudgedRun.read(folder)

        console.text(
            f"This takes {describe_minutes([self.unfixed, self.fixed])}. There is no conclusive "
            f"run of {self.unfixed.name} from the last hour to compare with, "
            "so it first runs without the fix."
        )
        run = dispatch.run_experiment(
            self.unfixed, "kind", None, command, console, has_next_run=True
        )
        console.text(f"Without the fix, the verdict is {run.verdict.verdict}: {run.folder}")
        return run

    def find_control(self, out: Path | None) -> Path | None:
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
                    if now - start <= CONTROL_AGE_MAX and _is_control(folder, header, self.unfixed):
                        started_at[folder] = start
        return max(started_at, key=lambda folder: started_at[folder], default=None)

    def effect(self, unfixed: Sequence[Verdict]) -> FixEffect:
        """Return the comparison that the report shows, given the verdicts without the fixes."""
        drawbacks = [find_fix(name).drawback for name in self.names]
        distinct = [drawback for drawback in dict.fromkeys(drawbacks) if drawback]
        return FixEffect(name=" with ".join(self.names), drawbacks=distinct, unfixed=list(unfixed))

    def effect_on_kind(self, fixed: JudgedRun, unfixed: JudgedRun) -> FixEffect:
        """Return the `effect`, together with what only the histories of the two runs tell."""
        setting = ""
        if limit := fixed.history.first_event("sidecar_limit"):
            setting = (
                f"Each sidecar used {1000 * limit['use_cores']:.1f} millicores, "
                f"and got a limit of {1000 * limit['limit_cores']:.0f}."
            )

        details = {
            "common_time": CommonTime.of(fixed.history, unfixed.history),
            "setting": setting,
            "caps": (fixed.history.sizing.caps, unfixed.history.sizing.caps),
        }
        return self.effect([unfixed.verdict]).model_copy(update=details)


def _is_control(folder: Path, header: Mapping[str, Any], unfixed: Experiment) -> bool:
    """Return whether a stored run had this experiment on kind, and ended with a clear verdict."""
    host = header.get("host") or {}
    if host.get("server"):  # Only a run on an existing cluster records an API server.
        return False
    if not _had_same_inputs(folder, unfixed):
        return False

    verdict = completed_verdict(folder)
    # A run that broke an SLO is never inconclusive, so its verdict needs a check of its own.
    return verdict is not None and verdict.verdict != "unknown" and not verdict.is_inconclusive


def _had_same_inputs(folder: Path, experiment: Experiment) -> bool:
    """Return whether a stored run had this experiment, and the user's files as they are now."""
    # A simulated run must work without the clients for containers.
    from lab.sizing.corrections import Corrections  # noqa: PLC0415

    if experiment.workload.deployment.path:
        return False  # The digests cannot tell whether the deployment's files were edited.

    # The stored experiment was adapted to the machine. Only its `stop_early` may differ.
    record, _ = read_sizing(folder / HISTORY_FILE)
    wanted = Corrections(record.values_for_machine).apply(experiment).model_dump(mode="json")
    stored = json.loads((folder / EXPERIMENT_FILE).read_bytes())
    if {**stored, "stop_early": False} != {**wanted, "stop_early": False}:
        return False

    inputs_file = folder / INPUTS_FILE
    stored_digests = json.loads(inputs_file.read_bytes()) if inputs_file.exists() else {}
    return stored_digests == user_file_digests([experiment])


def extend_to_outlast(experiment: Experiment, other_runs: Iterable[Path]) -> Experiment:
    """Return the experiment such that it does not stop early before any of `other_runs` ended.

    An experiment with `recovery_s_min` may stop after that time if the platform is calm. If another
    run watched the recovery for 200 s, that minimum is raised to 200 s, but never beyond the whole
    phase, `recovery_s`. Without such a run, the experiment runs in full.
    """
    if experiment.recovery_s_min is None:
        return experiment

    recoveries_s = []
    for folder in other_runs:
        if span_s := History.read(folder / HISTORY_FILE).phase_span_s("recovery"):
            begin_s, end_s = span_s
            recoveries_s.append(math.ceil(end_s - begin_s))

    longest_s = float(max(recoveries_s, default=experiment.recovery_s))
    recovery_s_min = max(experiment.recovery_s_min, min(longest_s, experiment.recovery_s))
    return experiment.model_copy(update={"recovery_s_min": recovery_s_min})


def arms_with_fixes(
    source: ExperimentSource, changes: Sequence[str], arms: Sequence[str], names: Sequence[str]
) -> tuple[str, ...]:
    """Return the arms of a study, followed by one `NAME: FIELD=VALUE ...` for each fix.

    An *arm* is a named list of settings that a study compares with others. If there are only fixes,
    the unchanged experiment comes first, as their control.

    Raises:
        Refused: a fix does not exist.
    """
    if not names:
        return tuple(arms)

    unfixed = load_experiment(source, changes)
    all_arms = list(arms) or ["unchanged"]
    for name in names:
        title = as_arm_name(Path(name).resolve().name)  # A fix can be the path of a folder.
        settings = [*fix_settings(unfixed, [name]), *expect_to_hold(unfixed)]
        all_arms.append(f"{title}: {shlex.join(settings)}")
    return tuple(all_arms)
