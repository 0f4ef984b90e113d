"""Runs the tests of `lab shipper fix`, and stores the patch that they prove.

A *fix* is a set of config edits, and a *version* is the user's deployment with some of the fixes.
The first of up to three tests runs versions with and without each fix. If it proves no patch, a
second runs the fixes that helped. The last puts the patch on a busy node. See also `pairs`.
"""

import json
import shlex
import shutil
from collections.abc import Sequence
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.core.errors import Refused
from lab.core.files import write_atomically
from lab.core.formatting import pluralize
from lab.live.console import LabConsole
from lab.logs.deployment import Deployment, ShipperInput
from lab.logs.inputs.detect import is_plain_chart
from lab.logs.inputs.manifests import shown_path
from lab.runner.folder import run_folder
from lab.shippers.fixes.edits import Fix, longest_outage, untested_of
from lab.shippers.fixes.patches.patch import Patch, write_patch
from lab.shippers.fixes.results import PATCH_FILE, RESULT_FILE, FixResult, TriedFix
from lab.shippers.planning.plan import PlannedTest
from lab.shippers.proof.pairs import (
    ORIGINAL,
    OUTCOMES_WITH_PATCH,
    FixEvidence,
    best_version,
    first_versions,
    judge_patch,
    second_versions,
    with_busy_node,
    worse_scenarios,
)
from lab.shippers.proof.plan import FixPlan
from lab.shippers.run import on_kind as shipper_test
from lab.shippers.scenarios.table import BUSY_NODE
from lab.shippers.scorecard.judge import Scorecard, ShipperVerdict
from lab.shippers.scorecard.stored import judge_folder

FOLDER_NAME = "shipper-fix"
FIRST_TEST = "test-1"
SECOND_TEST = "test-2"
BUSY_TEST = "test-busy"
_FIELDS_NOT_TO_SET = {"path", "values", "version", "set_values", "destination"}
"""All other fields of an input lack an option in `lab edge`, so `edge_command` uses `--set`.

The user's own values of `--set` are never stored, since they can be secrets.
"""


def run_fix(plan: FixPlan, out: Path | None, console: LabConsole) -> Path:
    """Run the tests, store fix.json and the patch, and return their folder.

    Raises:
        LabError: a test was refused, aborted or not healed.
    """
    with run_folder(FOLDER_NAME, out, Path("runs"), SystemClock()) as folder:
        if plan.request.stored and not plan.candidates:
            # There is nothing to try, so the stored test decides.
            shutil.copytree(plan.request.stored, folder / FIRST_TEST)
            card = judge_folder(folder / FIRST_TEST).scorecard
            original = _verdict_of(card, plan.stored_name)
            tried = _tried_fixes(plan, frozenset(), FixEvidence())
            result = _judged_result(plan, FIRST_TEST, original, original, tried)
        else:
            result = _run_tests_and_patch(plan, folder, console)
        write_atomically(folder / RESULT_FILE, result.model_dump_json(indent=2) + "\n")
    return folder


def _run_tests_and_patch(plan: FixPlan, folder: Path, console: LabConsole) -> FixResult:
    evidence = FixEvidence()
    test = FIRST_TEST
    versions = first_versions(plan.candidates)
    card = _run_test(plan.test_of(versions), folder / test, console)
    evidence.add(test, card, versions, plan.candidates)

    original = _verdict_of(card, ORIGINAL)
    patched = _verdict_of(card, best_version(card, versions, evidence))
    worse = worse_scenarios(patched, original)
    unknown = [verdict.scenario for verdict in patched.scenarios if verdict.outcome == "unknown"]
    is_doubtful = bool(worse) or judge_patch(patched, original).outcome == "unknown"

    # The first test leaves out one fix at a time. With several unproven fixes, the version with
    # only the proven ones has not run yet, and two fixes may have hidden each other's effect.
    unproven_count = len(plan.candidates) - len(evidence.proven())
    has_several_unproven = original.outcome in ("failed", "unknown") and unproven_count > 1

    # If the patch has run, the last test can repeat its doubtful scenarios beside the busy node.
    patch_has_run = not has_several_unproven and patched is not original
    repeated = []
    if is_doubtful and patch_has_run and plan.has_busy_test:
        repeated = [*worse, *unknown]

    needs_second_test = (is_doubtful or has_several_unproven) and not repeated
    next_versions = second_versions(plan.candidates, evidence)
    if needs_second_test and len(next_versions) > 1:
        console.line(
            "", "The first test has not proven a patch, so a second one runs the fixes that helped."
        )
        test = SECOND_TEST
        versions = next_versions
        card = _run_test(plan.test_of(versions), folder / test, console)
        evidence.add(test, card, versions, plan.candidates)

    best = best_version(card, versions, evidence)
    original = _verdict_of(card, ORIGINAL)
    patched = _verdict_of(card, best)
    tried = _tried_fixes(plan, versions[best], evidence)
    result = _judged_result(plan, test, original, patched, tried)

    if repeated or (result.outcome in OUTCOMES_WITH_PATCH and plan.has_busy_test):
        console.line(
            "",
            "The patch has prevented losses. A last test checks that it does not hang a busy node.",
        )
        busy_test = plan.busy_test_of(best, versions[best], repeated)
        busy_card = _run_test(busy_test, folder / BUSY_TEST, console)
        original = with_busy_node(original, _verdict_of(busy_card, ORIGINAL))
        patched = with_busy_node(patched, _verdict_of(busy_card, best))
        result = _judged_result(plan, test, original, patched, tried)
        result = result.model_copy(update={"busy_test": BUSY_TEST})

    if result.outcome not in OUTCOMES_WITH_PATCH:
        return result

    fixes = [fix for fix in plan.candidates if fix.name in versions[best]]
    patch = plan.patch(fixes)
    write_atomically(folder / PATCH_FILE, patch.diff)
    notes = _patch_notes(plan, result, patch, worse, unknown)
    result = _with_patch(result, plan, fixes, patch, notes)
    is_written = plan.request.write and _write_user_files(patch, console)
    return result.model_copy(update={"written": is_written})


def _run_test(test: PlannedTest, folder: Path, console: LabConsole) -> Scorecard:
    names = ", ".join(deployment.name for deployment in test.deployments)
    console.text(f"{'Versions':<13}{names}", hang=13)
    outcome = shipper_test.execute(test, folder, console, live_page=True)
    if outcome.error:
        raise outcome.error

    judged = judge_folder(folder)
    judged.write_files()
    return judged.scorecard


def _verdict_of(card: Scorecard, name: str) -> ShipperVerdict:
    return next(shipper for shipper in card.shippers if shipper.name == name)


def _judged_result(
    plan: FixPlan,
    test: str,
    original: ShipperVerdict,
    patched: ShipperVerdict,
    tried: tuple[TriedFix, ...],
) -> FixResult:
    outcome, reason = judge_patch(patched, original)
    return FixResult(
        outcome=outcome,
        reason=reason,
        name=plan.original.name,
        command=plan.command,
        test=test,
        original=original.name,
        patched="" if patched is original else patched.name,
        fixes=tried,
        worse=tuple(worse_scenarios(patched, original)),
        rate_bytes_per_s=plan.request.rate_bytes_per_s(),
    )


def _tried_fixes(
    plan: FixPlan, offered: frozenset[str], evidence: FixEvidence
) -> tuple[TriedFix, ...]:
    """Return what fix.json says about each fix of the plan."""
    tried = []
    for fix in plan.fixes:
        harm = tuple(dict.fromkeys(evidence.harm.get(fix.name, ())))
        if not fix.edits:
            state = "no setting"
        elif not plan.request.allows(fix):
            state = "not allowed"
        elif fix.name in offered:
            state = "offered"
        else:
            state = "harmful" if harm else "not needed"

        fields = {
            "name": fix.name,
            "cause": plan.original.redact(fix.cause),
            "note": plan.original.redact(fix.note),
            "state": state,
            "choices": fix.choices,
            "scenarios": fix.scenarios,
            "pairs": evidence.pairs.get(fix.name, ()) if fix.name in offered else (),
            "worse": harm,
        }
        tried.append(TriedFix.model_validate(fields))
    return tuple(tried)


def _patch_notes(
    plan: FixPlan, result: FixResult, patch: Patch, worse: list[str], unknown: list[str]
) -> list[str]:
    """Return the notes on the patch. `worse` and `unknown` are scenarios of the first test."""
    notes = list(patch.notes)
    if patch.folder != Path.cwd():
        notes.append(f"The paths in the patch start in {shlex.quote(str(patch.folder))}.")

    notes += [
        f"In {FIRST_TEST}, scenario {name} was worse with these fixes. "
        "That did not repeat, so it may be a matter of timing."
        for name in worse
    ]
    notes += [
        f"In {FIRST_TEST}, the result of {name} was unknown with these fixes; its report says why."
        for name in unknown
    ]

    untried = list(plan.selection.untried([plan.original]))
    if result.busy_test:
        untried = [scenario for scenario in untried if scenario != BUSY_NODE]
    if untried:
        scenarios = pluralize(len(untried), "scenario")
        note = f"The patch is not tested in {scenarios} that `--thorough` also runs"
        if BUSY_NODE in untried:
            note += f", among them {BUSY_NODE.name}"
        notes.append(f"{note}.")
    return notes


def _with_patch(
    result: FixResult, plan: FixPlan, fixes: Sequence[Fix], patch: Patch, notes: Sequence[str]
) -> FixResult:
    """Add the description of the patch to the result, without secrets."""
    original = plan.original
    has_cpu_limit = plan.has_cpu_limit()
    outage = longest_outage(fixes, result.rate_bytes_per_s)
    buffers_bytes = [fix.buffer_bytes for fix in fixes if fix.buffer_bytes]
    changes = {
        "diff": patch.shown_diff(original.secrets),
        "settings": tuple(map(original.redact, patch.settings)),
        "buffer_bytes": min(buffers_bytes, default=0),
        "outage_s": outage.seconds if outage else None,
        "outage_limit": outage.reason if outage else "",
        "version_note": plan.version_note(fixes),
        "untested": tuple(map(original.redact, untested_of(fixes))),
        "has_cpu_limit": has_cpu_limit,
        "edge_command": "",
        "notes": tuple(map(original.redact, notes)),
    }
    if not has_cpu_limit:
        changes["edge_command"] = edge_command(plan.request.source, original, patch)
    return result.model_copy(update=changes)


def _write_user_files(patch: Patch, console: LabConsole) -> bool:
    """Apply the patch, and return whether that worked. It fails if a file was edited meanwhile."""
    try:
        write_patch(patch)
    except Refused as error:
        console.error(error)
        return False
    return True


def edge_command(source: ShipperInput, deployment: Deployment, patch: Patch) -> str:
    """Return the `lab edge` command that tests the patched input in the cascade."""
    # The cascade has only Kafka, so other outputs get their program's hardened stock config.
    if not deployment.topics:
        return f"lab edge cascade --shipper {deployment.program}-lossless-daemonset"

    new_files = [file.path for file in patch.files if file.old is None]
    kustomizations = [path for path in new_files if path.name == "kustomization.yaml"]
    if kustomizations:
        folder = shown_path(kustomizations[0].parent)
        changes = {"path": folder, "values": [], "version": "", "release": ""}
        source = source.model_copy(update=changes)
    elif is_plain_chart(source):
        source = source.model_copy(update={"values": [*source.values, *map(shown_path, new_files)]})
    elif deployment.kind == "config" and new_files:
        source = source.model_copy(update={"path": shown_path(new_files[0])})

    words = ["lab", "edge", "cascade", "--shipper", source.path]
    for file in source.values:
        words += ["-f", file]
    if source.version:
        words += ["--version", source.version]
    for name, value in source.model_dump(exclude=_FIELDS_NOT_TO_SET, exclude_defaults=True).items():
        words += ["--set", f"workload.deployment.{name}={json.dumps(value)}"]
    return deployment.redact(shlex.join(words))
