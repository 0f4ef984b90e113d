"""Tests fixes against a run of the same experiment without them, which shows the collapse and gives the nodes their size."""

import json
import math
import shlex
from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.backends import dispatch, judging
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
from lab.studies.duration import describe_minutes
from lab.studies.shared_caps import keeps_caps, record_to_follow
from lab.studies.study import completed_verdict

RUNS_FOLDER = Path("runs")
UNFIXED_RUN_AGE_MAX = timedelta(hours=1)
"""An older run is not used for the comparison, because the speed of a virtual machine changes over the hours."""


@dataclass(frozen=True, slots=True)
class FixTest:
    """Holds an experiment with and without fixes.

    Args:
        names: the fixes, as given to `--fix`.
        fixed: the experiment with them, which expects that the platform holds and the backlog of logs does not keep growing.
        unfixed: the experiment without them.
    """

    names: tuple[str, ...]
    fixed: Experiment
    unfixed: Experiment

    @classmethod
    def load(cls, source: ExperimentSource, changes: Sequence[str], names: Sequence[str]) -> "FixTest":
        """Apply the fixes after the user's changes. An expectation among those changes is kept.

        Raises:
            Refused: a fix does not exist, the experiment is invalid with it, or it changes nothing.
        """
        unfixed = load_experiment(source, changes)
        expectations = [*expect_to_hold(unfixed), "expected.backlog_may_grow=false"]
        fixed = load_experiment(source, [*expectations, *changes, *fix_settings(unfixed, names)])
        ignored = {"expected", "hypothesis_links", "recovery_s_min"}
        if fixed.model_dump(exclude=ignored) == unfixed.model_dump(exclude=ignored):
            raise Refused(f"test {join_with_and(names)}", f"{unfixed.name} already has this fix", "remove the option --fix")
        return cls(tuple(names), fixed, unfixed)

    def unfixed_run_on_kind(self, out: Path | None, command: str, console: LabConsole) -> judging.JudgedRun:
        """Return a recent run without the fixes, or make one now with `command`. `out` is the folder for the run with them.

        Raises:
            LabError: `out` is taken, or the run was refused, aborted or not healed.
        """
        choose_folder(self.fixed.name, out, RUNS_FOLDER, SystemClock())
        if folder := self.find_unfixed_run(out):
            console.text(f"This takes {describe_minutes([self.fixed])}. The fix is compared with {folder}, {self.describe_size()}.")
            return judging.JudgedRun.read(folder)
        console.text(
            f"This takes {describe_minutes([self.unfixed, self.fixed])}. There is no conclusive run of {self.unfixed.name} from the "
            "last hour to compare with, so it first runs without the fix."
        )
        run = dispatch.run_experiment(self.unfixed, "kind", None, command, console, has_next_run=True)
        console.text(f"Without the fix, the verdict is {run.verdict.verdict}: {run.folder}")
        return run

    def describe_changes(self) -> list[str]:
        """Return a sentence for each fix that says what it changes."""
        sentences = []
        for name in self.names:
            fix = find_fix(name)
            changes = ", ".join(filter(None, [*fix.settings, fix.component]))
            sentences.append(f"The run would test the fix {name}: {fix.description} ({changes}).")
        return sentences

    def describe_size(self) -> str:
        """Say what the runs with and without the fixes have in common."""
        if keeps_caps(self.unfixed, self.fixed):
            return "with the same CPU caps and backlog"
        return "with the same CPU headroom and an equally long flood"

    def record_to_follow(self, unfixed_run: Path) -> SizingRecord | None:
        """Return the record from which the run with the fixes is sized."""
        return record_to_follow([unfixed_run], self.fixed, keep_caps=keeps_caps(self.unfixed, self.fixed))

    def find_unfixed_run(self, out: Path | None) -> Path | None:
        """Return the newest conclusive run on kind without the fixes, in `runs` or next to `out`, unless it is too old."""
        now, started = SystemClock().utc(), dict[Path, datetime]()
        for parent in {RUNS_FOLDER, out.parent if out else RUNS_FOLDER}:
            for folder in subfolders_with_file(HISTORY_FILE, parent):
                with suppress(LabError, OSError, ValueError, TypeError):  # Another program's or version's folder is no candidate.
                    header = read_header(folder)
                    start = datetime.fromisoformat(header.get("started_utc") or "")
                    on_kind = not (header.get("host") or {}).get("server")
                    if on_kind and now - start <= UNFIXED_RUN_AGE_MAX and self._is_unfixed_run(folder):
                        started[folder] = start
        return max(started, key=started.__getitem__, default=None)

    def _is_unfixed_run(self, folder: Path) -> bool:
        inputs = json.loads((folder / INPUTS_FILE).read_bytes()) if (folder / INPUTS_FILE).exists() else {}
        if not self._has_unfixed_experiment(folder) or inputs != user_file_digests([self.unfixed]):
            return False
        if self.unfixed.workload.deployment.path:  # `inputs` cannot tell whether its files were edited.
            return False
        verdict = completed_verdict(folder)
        if verdict is None:
            return False
        # A run that broke a limit is conclusive, although its links may have no verdict.
        return verdict.verdict != "unknown" and not verdict.is_inconclusive

    def _has_unfixed_experiment(self, folder: Path) -> bool:
        """Return whether the run differs from the unfixed experiment only by the lab's own corrections, or by stopping early."""
        from lab.sizing.corrections import Corrections  # noqa: PLC0415  # A simulated run needs no clients for containers.

        record, _ = read_sizing(folder / HISTORY_FILE)
        wanted = Corrections(record.values_for_machine).apply(self.unfixed).model_dump(mode="json")
        stored = json.loads((folder / EXPERIMENT_FILE).read_bytes())
        return {**stored, "stop_early": False} == {**wanted, "stop_early": False}

    def effect(self, unfixed: Sequence[Verdict]) -> FixEffect:
        """Return what the runs with the fixes are compared with."""
        drawbacks = dict.fromkeys(drawback for name in self.names if (drawback := find_fix(name).drawback))
        return FixEffect(name=" with ".join(self.names), drawbacks=list(drawbacks), unfixed=list(unfixed))

    def effect_on_kind(self, fixed: judging.JudgedRun, unfixed: judging.JudgedRun) -> FixEffect:
        """Return the same with what only the two histories tell."""
        setting = ""
        if limit := fixed.history.first_event("sidecar_limit"):
            setting = f"Each sidecar used {1000 * limit['use_cores']:.1f} millicores, and got a limit of {1000 * limit['limit_cores']:.0f}."
        common = CommonTime.of(fixed.history, unfixed.history)
        caps = (fixed.history.sizing.caps, unfixed.history.sizing.caps)
        return self.effect([unfixed.verdict]).model_copy(update={"common_time": common, "setting": setting, "caps": caps})


def outlasting(experiment: Experiment, other_runs: Iterable[Path]) -> Experiment:
    """Return the experiment such that it does not stop early before the longest of these runs ended. Without any, it runs in full."""
    if experiment.recovery_s_min is None:
        return experiment
    spans_s = (History.read(folder / HISTORY_FILE).phase_span_s("recovery") for folder in other_runs)
    longest_s = max((math.ceil(end_s - begin_s) for begin_s, end_s in filter(None, spans_s)), default=experiment.recovery_s)
    return experiment.model_copy(update={"recovery_s_min": max(experiment.recovery_s_min, min(float(longest_s), experiment.recovery_s))})


def arms_with_fixes(source: ExperimentSource, changes: Sequence[str], arms: Sequence[str], names: Sequence[str]) -> tuple[str, ...]:
    """Return the arms of a study with one more for each fix. If there are only fixes, the unchanged experiment comes first.

    Raises:
        Refused: a fix does not exist.
    """
    if not names:
        return tuple(arms)
    unfixed = load_experiment(source, changes)
    titles = (Path(name).resolve().name.replace(":", "-").replace("=", "-") for name in names)
    settings = (shlex.join([*fix_settings(unfixed, [name]), *expect_to_hold(unfixed)]) for name in names)
    return (*(arms or ["unchanged"]), *(f"{title}: {changed}" for title, changed in zip(titles, settings, strict=True)))
