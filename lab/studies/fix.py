"""Applies fixes to an experiment, and describes their effect for the report.

A *fix* is a change that should prevent the platform's collapse. Its run is compared with a
*control*, a run of the same experiment without it, which `control.py` supplies.
"""

import os
import shlex
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Self

from lab.backends.judging import JudgedRun
from lab.checkers.verdict import Verdict
from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import expect_to_hold, find_fix, fix_settings, refuse_without_effect
from lab.experiments.load import ExperimentSource, load_experiment
from lab.experiments.overrides import overridden_by
from lab.history.history import History
from lab.history.sizing import Inheritance
from lab.report.common_time import CommonTime
from lab.report.fix_effect import FixEffect
from lab.studies.shared_caps import inheritance_between
from lab.studies.sweep.plan import as_arm_name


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
        settings = overridden_by(overridden_by(expectations, changes), fix_settings(unfixed, names))
        fixed = load_experiment(source, settings)

        # Every fix gets new expectations, so these do not count as a change.
        expectation_fields = {"expected", "hypothesis_links", "recovery_s_min", "adaptable"}
        before = unfixed.model_dump(exclude=expectation_fields)
        after = fixed.model_dump(exclude=expectation_fields)
        if before == after:
            cause = f"{unfixed.name} already has this fix"
            raise Refused(f"test {join_with_and(names)}", cause, "remove the option --fix")

        for name in names:
            refuse_without_effect(unfixed, name)

        record = replace(fixed.load_record, fixes=tuple(names))
        return cls(tuple(names), fixed.with_load_record(record), unfixed)

    def describe_changes(self) -> list[str]:
        """Return a sentence for each fix that says what it changes."""
        sentences = []
        for name in self.names:
            fix = find_fix(name)
            changes = ", ".join(change for change in (*fix.settings, fix.component) if change)
            sentences.append(f"The run would test the fix {name}: {fix.description} ({changes}).")
        return sentences

    @property
    def inheritance(self) -> Inheritance:
        """Return what the run takes from its control, which is at least the multiple."""
        if inheritance_between(self.unfixed, self.fixed) is Inheritance.CAPS:
            return Inheritance.CAPS
        return Inheritance.MULTIPLE

    def describe_conditions(self) -> str:
        """Say what both runs have in common. The "flood" is the shipping of the backlog of logs."""
        if self.inheritance is Inheritance.CAPS:
            return "with the same CPU caps and backlog"
        return "with the same CPU headroom and an equally long flood"

    def effect(self, unfixed: Sequence[Verdict]) -> FixEffect:
        """Return the comparison that the report shows, given the verdicts without the fixes."""
        fixes = [find_fix(name) for name in self.names]
        return FixEffect(
            name=" with ".join(self.names),
            changes=tuple(dict.fromkeys(fix.description for fix in fixes)),
            drawbacks=list(dict.fromkeys(fix.drawback for fix in fixes if fix.drawback)),
            unfixed=list(unfixed),
        )

    def effect_on_kind(self, fixed: JudgedRun, unfixed: JudgedRun) -> FixEffect:
        """Return the `effect`, together with what only the histories of the two runs tell."""
        effect = self.effect([unfixed.verdict])
        return FixEffect(
            name=effect.name,
            changes=effect.changes,
            drawbacks=effect.drawbacks,
            unfixed=effect.unfixed,
            common_time=CommonTime.of(fixed.history, unfixed.history),
            setting=_describe_sidecar_limit(fixed.history),
            caps=(fixed.history.sizing.caps, unfixed.history.sizing.caps),
            unfixed_folder=os.path.relpath(unfixed.folder, fixed.folder),
        )


def _describe_sidecar_limit(history: History) -> str:
    """Say which CPU limit the fix `sidecar-limit` has chosen. Other fixes get an empty text."""
    limit = history.first_event("sidecar_limit")
    if not limit:
        return ""
    return (
        f"Each sidecar used {1000 * limit['use_cores']:.1f} millicores, "
        f"and got a limit of {1000 * limit['limit_cores']:.0f}."
    )


def arms_with_fixes(
    source: ExperimentSource, changes: Sequence[str], arms: Sequence[str], names: Sequence[str]
) -> tuple[str, ...]:
    """Return the arms of a study, followed by one `NAME: FIELD=VALUE ...` for each fix.

    An *arm* is a named list of settings that a study compares with others. If there are only fixes,
    the unchanged experiment comes first, as their control.

    Raises:
        Refused: a fix does not exist, or cannot take effect.
    """
    if not names:
        return tuple(arms)

    unfixed = load_experiment(source, changes)
    all_arms = list(arms) or ["unchanged"]
    for name in names:
        refuse_without_effect(unfixed, name)
        title = as_arm_name(Path(name).resolve().name)  # A fix can be the path of a folder.
        settings = [*fix_settings(unfixed, [name]), *expect_to_hold(unfixed)]
        all_arms.append(f"{title}: {shlex.join(settings)}")
    return tuple(all_arms)
