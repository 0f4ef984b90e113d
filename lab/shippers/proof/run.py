"""Runs the tests of `lab shipper fix`, and stores the patch that they prove.

A *fix* is a set of config edits against lost log lines, and a *version* is the user's deployment
with some of the fixes. There are up to three tests, each of which runs versions side by side:

1. The first runs the original, all fixes together, and all but one for each fix. A fix is *proven*
   if it loses fewer lines and makes nothing worse.
2. A second runs the proven fixes, if several others are unproven.
3. The last checks that the best version also works on a node with many busy pods.

A scenario that was worse or had no result is *doubtful*. The last test repeats such scenarios if it
can, and otherwise they are a reason for the second test.
"""

import shutil
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.deployments.plan import LABEL_WIDTH
from lab.live.console import LabConsole
from lab.runner.folder import run_folder
from lab.shippers.fixes.patches.patch import write_patch
from lab.shippers.fixes.results import PATCH_FILE, RESULT_FILE, FixResult
from lab.shippers.planning.planned_test import PlannedTest
from lab.shippers.proof import pairs
from lab.shippers.proof.judge import with_busy_node
from lab.shippers.proof.plan import FixPlan
from lab.shippers.proof.result import BestVersion, fix_result, with_patch
from lab.shippers.run import on_kind as shipper_test
from lab.shippers.scorecard.stored import judge_folder
from lab.shippers.scorecard.verdicts import Scorecard

FOLDER_NAME = "shipper-fix"
FIRST_TEST = "test-1"
SECOND_TEST = "test-2"
BUSY_TEST = "test-busy"


def run_fix(plan: FixPlan, out: Path | None, console: LabConsole) -> Path:
    """Run the tests, store fix.json and the patch, and return their folder.

    Raises:
        LabError: a test was refused, aborted or not healed.
    """
    with run_folder(FOLDER_NAME, out, Path("runs"), SystemClock()) as folder:
        run = _FixRun(plan, folder, console)
        earlier_test = plan.request.stored
        if earlier_test and not plan.candidates:
            result = run.copy_earlier_test(earlier_test)
        else:
            result = run.test_and_patch()
        write_atomically(folder / RESULT_FILE, result.model_dump_json(indent=2) + "\n")
    return folder


@dataclass(slots=True)
class _FixRun:
    """Runs each test in a subfolder of `folder`, and collects the evidence on each fix."""

    plan: FixPlan
    folder: Path
    console: LabConsole
    evidence: pairs.FixEvidence = field(default_factory=pairs.FixEvidence)

    def copy_earlier_test(self, earlier: Path) -> FixResult:
        """Take the result from the test of `--from`, because there is no fix to try."""
        shutil.copytree(earlier, self.folder / FIRST_TEST)
        original = judge_folder(self.folder / FIRST_TEST).scorecard.shipper(self.plan.earlier_name)
        unchanged = BestVersion(FIRST_TEST, frozenset(), original, patched=original)
        return fix_result(self.plan, unchanged, self.evidence)

    def test_and_patch(self) -> FixResult:
        first = self._test_versions(FIRST_TEST, pairs.first_versions(self.plan.candidates))

        best = first
        doubtful_scenarios = []
        if self._needs_second_test(first):
            best = self._run_second_test(first)
        elif first.is_doubtful:
            doubtful_scenarios = [*first.worse_scenarios, *first.unknown_scenarios]

        if self.plan.has_busy_test and (best.is_offered or doubtful_scenarios):
            best = self._run_busy_test(best, also_repeat=doubtful_scenarios)

        result = fix_result(self.plan, best, self.evidence)
        return self._store_patch(result, best, first) if best.is_offered else result

    def _needs_second_test(self, first: BestVersion) -> bool:
        # If fixes A and B prevent the same loss, leaving out either changes nothing, so both stay
        # unproven. The version without both has not run yet.
        unproven_count = len(self.plan.candidates) - len(self.evidence.proven())
        if unproven_count > 1 and first.original.outcome in ("failed", "unknown"):
            return True

        if self.plan.has_busy_test and first.fixes:  # That test repeats the doubtful scenarios.
            return False
        return first.is_doubtful

    def _run_second_test(self, first: BestVersion) -> BestVersion:
        versions = pairs.second_versions(self.plan.candidates, self.evidence)
        if len(versions) == 1:  # Only the original is left.
            return first

        self.console.line(
            "", "The first test has not proven a patch, so a second one runs the fixes that helped."
        )
        return self._test_versions(SECOND_TEST, versions)

    def _run_busy_test(self, best: BestVersion, also_repeat: Sequence[str]) -> BestVersion:
        self.console.line(
            "",
            "The patch has prevented losses. A last test checks that it does not hang a busy node.",
        )
        name = best.patched.name
        card = self._run_test(BUSY_TEST, self.plan.busy_test_of(name, best.fixes, also_repeat))

        original = with_busy_node(best.original, card.shipper(pairs.ORIGINAL))
        patched = with_busy_node(best.patched, card.shipper(name))
        return replace(best, original=original, patched=patched, busy_test=BUSY_TEST)

    def _test_versions(self, subfolder: str, versions: pairs.Versions) -> BestVersion:
        card = self._run_test(subfolder, self.plan.test_of(versions))
        self.evidence.add(subfolder, card, versions, self.plan.candidates)

        name = pairs.best_version(card, versions, self.evidence)
        original = card.shipper(pairs.ORIGINAL)
        return BestVersion(subfolder, versions[name], original, patched=card.shipper(name))

    def _run_test(self, subfolder: str, test: PlannedTest) -> Scorecard:
        names = ", ".join(deployment.name for deployment in test.deployments)
        self.console.text("Versions".ljust(LABEL_WIDTH) + names, hang=LABEL_WIDTH)
        outcome = shipper_test.execute(test, self.folder / subfolder, self.console, live_page=True)
        if outcome.error:
            raise outcome.error

        judged = judge_folder(self.folder / subfolder)
        judged.write_files()
        return judged.scorecard

    def _store_patch(self, result: FixResult, best: BestVersion, first: BestVersion) -> FixResult:
        """Store the patch, add it to the result, and with `--write` apply it."""
        fixes = [fix for fix in self.plan.candidates if fix.name in best.fixes]
        patch = self.plan.patch(fixes)
        write_atomically(self.folder / PATCH_FILE, patch.diff)

        result = with_patch(result, self.plan, fixes, patch, first)
        if not self.plan.request.write:
            return result
        try:
            write_patch(patch)
        except Refused as error:  # A file may have been edited during the tests.
            self.console.error(error)
            return result
        return result.model_copy(update={"written": True})
