"""Runs `lab shipper fix`: it tests versions of a deployment with and without each fix, and stores the patch that they prove."""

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
    Evidence,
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
FIRST_TEST, SECOND_TEST, BUSY_TEST = "test-1", "test-2", "test-busy"
_WITH_PATCH = ("fixed", "partly fixed")
_OWN_OPTIONS = {"path", "values", "version", "set_values", "destination"}
"""The other fields of an input have no option in `lab edge`. The values of `--set` are never stored, since they can be secrets."""


def run_fix(plan: FixPlan, out: Path | None, console: LabConsole) -> Path:
    """Run the tests, store fix.json and the patch, and return their folder.

    Raises:
        LabError: a test was refused, aborted or not healed.
    """
    with run_folder(FOLDER_NAME, out, Path("runs"), SystemClock()) as folder:
        if plan.request.stored and not plan.candidates:
            shutil.copytree(plan.request.stored, folder / FIRST_TEST)
            card = judge_folder(folder / FIRST_TEST).scorecard
            result = _result(plan, FIRST_TEST, _sides(card, plan.stored_name, plan.stored_name), _tried(plan, frozenset(), Evidence()))
        else:
            result = _prove(plan, folder, console)
        write_atomically(folder / RESULT_FILE, result.model_dump_json(indent=2) + "\n")
    return folder


def _prove(plan: FixPlan, folder: Path, console: LabConsole) -> FixResult:
    evidence, test, versions = Evidence(), FIRST_TEST, first_versions(plan.candidates)
    card = _run_test(plan.test_of(versions), folder / test, console)
    evidence.add(test, card, versions, plan.candidates)
    original, first = _sides(card, ORIGINAL, best_version(card, versions, evidence))
    unexplained = worse_scenarios(first, original)
    uncertain = [one.scenario for one in first.scenarios if one.outcome == "unknown"]
    # The patch must itself have run beside the original. A fix can also look needless because another one has the same effect.
    has_unproven = original.outcome in ("failed", "unknown") and len(plan.candidates) - len(evidence.proven()) > 1
    is_doubtful = bool(unexplained) or judge_patch(first, original)[0] == "unknown"
    # If the patch has run, the last test can repeat its doubtful scenarios beside the busy node.
    repeated = [*unexplained, *uncertain] if is_doubtful and plan.has_busy_test and not has_unproven and first is not original else []
    if (is_doubtful or has_unproven) and not repeated and len(second := second_versions(plan.candidates, evidence)) > 1:
        console.line("", "The first test has not proven a patch, so a second one runs the fixes that helped.")
        test, versions = SECOND_TEST, second
        card = _run_test(plan.test_of(versions), folder / test, console)
        evidence.add(test, card, versions, plan.candidates)
    best = best_version(card, versions, evidence)
    sides, tried = _sides(card, ORIGINAL, best), _tried(plan, versions[best], evidence)
    result = _result(plan, test, sides, tried)
    if repeated or (result.outcome in _WITH_PATCH and plan.has_busy_test):
        console.line("", "The patch has prevented losses. A last test checks that it does not hang a busy node.")
        busy = _run_test(plan.busy_test_of(best, versions[best], repeated), folder / BUSY_TEST, console)
        sides = tuple(map(with_busy_node, sides, _sides(busy, ORIGINAL, best)))
        result = _result(plan, test, sides, tried).model_copy(update={"busy_test": BUSY_TEST})
    if result.outcome not in _WITH_PATCH:
        return result
    fixes = [fix for fix in plan.candidates if fix.name in versions[best]]
    patch = plan.patch(fixes)
    write_atomically(folder / PATCH_FILE, patch.diff)
    notes = [*patch.notes, *_where_to_apply(patch)]
    notes += [
        f"In {FIRST_TEST}, scenario {name} was worse with these fixes. That did not repeat, so it may be a matter of timing."
        for name in unexplained
    ]
    notes += [f"In {FIRST_TEST}, the result of {name} was unknown with these fixes; its report says why." for name in uncertain]
    if untried := [one for one in plan.selection.untried([plan.original]) if one != BUSY_NODE or not result.busy_test]:
        busy_node = f", among them {BUSY_NODE.name}" if BUSY_NODE in untried else ""
        notes.append(f"The patch is not tested in {pluralize(len(untried), 'scenario')} that `--thorough` also runs{busy_node}.")
    has_cpu_limit, outage = plan.has_cpu_limit(), longest_outage(fixes, result.rate_bytes_per_s)
    update = {
        "diff": patch.shown_diff(plan.original.secrets),
        "settings": tuple(map(plan.original.redact, patch.settings)),
        "buffer_bytes": min((fix.buffer_bytes for fix in fixes if fix.buffer_bytes), default=0),
        "outage_s": outage.seconds if outage else None,
        "outage_limit": outage.reason if outage else "",
        "version_note": plan.version_note(fixes),
        "untested": tuple(map(plan.original.redact, untested_of(fixes))),
        "has_cpu_limit": has_cpu_limit,
        "edge_command": "" if has_cpu_limit else edge_command(plan.request.source, plan.original, patch),
        "written": plan.request.write and _write(patch, console),
        "notes": tuple(map(plan.original.redact, notes)),
    }
    return result.model_copy(update=update)


def _run_test(test: PlannedTest, folder: Path, console: LabConsole) -> Scorecard:
    console.text(f"{'Versions':<13}{', '.join(one.name for one in test.deployments)}", hang=13)
    outcome = shipper_test.execute(test, folder, console, live_page=True)
    if outcome.error:
        raise outcome.error
    judged = judge_folder(folder)
    judged.write_files()
    return judged.scorecard


def _sides(card: Scorecard, *names: str) -> tuple[ShipperVerdict, ...]:
    return tuple(next(shipper for shipper in card.shippers if shipper.name == name) for name in names)


def _result(plan: FixPlan, test: str, sides: Sequence[ShipperVerdict], tried: Sequence[TriedFix]) -> FixResult:
    original, patched = sides
    outcome, reason = judge_patch(patched, original)
    return FixResult(
        outcome=outcome,
        reason=reason,
        name=plan.original.name,
        command=plan.command,
        test=test,
        original=original.name,
        patched="" if patched is original else patched.name,
        fixes=tuple(tried),
        worse=tuple(worse_scenarios(patched, original)),
        rate_bytes_per_s=plan.request.rate_bytes_per_s(),
    )


def _tried(plan: FixPlan, offered: frozenset[str], evidence: Evidence) -> list[TriedFix]:
    def describe(fix: Fix) -> TriedFix:
        harm = tuple(dict.fromkeys(evidence.harm.get(fix.name, ())))
        states = {"no setting": not fix.edits, "not allowed": not plan.request.allows(fix), "offered": fix.name in offered, "harmful": harm}
        texts = {"name": fix.name, "cause": plan.original.redact(fix.cause), "note": plan.original.redact(fix.note)}
        state = next((state for state, applies in states.items() if applies), "not needed")
        pairs = evidence.pairs.get(fix.name, ()) if fix.name in offered else ()
        return TriedFix.model_validate(
            texts | {"state": state, "choices": fix.choices, "scenarios": fix.scenarios, "pairs": pairs, "worse": harm}
        )

    return [describe(fix) for fix in plan.fixes]


def _where_to_apply(patch: Patch) -> list[str]:
    return [] if patch.folder == Path.cwd() else [f"The paths in the patch start in {shlex.quote(str(patch.folder))}."]


def _write(patch: Patch, console: LabConsole) -> bool:
    """Change the user's files. If one was edited during the tests, the proven patch is still stored."""
    try:
        write_patch(patch)
    except Refused as error:
        console.error(error)
        return False
    return True


def edge_command(source: ShipperInput, deployment: Deployment, patch: Patch) -> str:
    """Return the command for the input once the patch is applied.

    The cascade has only Kafka. A deployment with other outputs therefore gets the command for its program's hardened stock config.
    """
    if not deployment.topics:
        return f"lab edge cascade --shipper {deployment.program}-lossless-daemonset"
    new_files = [file.path for file in patch.files if file.old is None]
    if folder := next((path.parent for path in new_files if path.name == "kustomization.yaml"), None):
        source = source.model_copy(update={"path": shown_path(folder), "values": [], "version": "", "release": ""})
    elif is_plain_chart(source):
        source = source.model_copy(update={"values": [*source.values, *map(shown_path, new_files)]})
    elif deployment.kind == "config" and new_files:
        source = source.model_copy(update={"path": shown_path(new_files[0])})
    words = ["lab", "edge", "cascade", "--shipper", source.path, *(word for file in source.values for word in ("-f", file))]
    words += ["--version", source.version] if source.version else []
    for name, value in source.model_dump(exclude=_OWN_OPTIONS, exclude_defaults=True).items():
        words += ["--set", f"workload.deployment.{name}={json.dumps(value)}"]
    return deployment.redact(shlex.join(words))
