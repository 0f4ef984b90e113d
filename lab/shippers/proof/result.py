"""Builds the content of fix.json from the tests of `lab shipper fix`, without secrets.

A *fix* is a set of config edits against lost log lines, and a *version* is the user's deployment
with some of the fixes. The best version of the tests is *offered* as the patch if it is better
than the original. It is *doubtful* if a scenario was worse or had no result.
"""

import json
import shlex
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from lab.core.formatting import pluralize
from lab.deployments.deployment import Deployment
from lab.deployments.inputs.sources.detect import is_plain_chart
from lab.deployments.inputs.sources.manifests import shown_path
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.edits import Fix, longest_outage, untested_of
from lab.shippers.fixes.patches.patch import Patch
from lab.shippers.fixes.results import FixResult, TriedFix
from lab.shippers.proof import judge
from lab.shippers.proof.pairs import FixEvidence
from lab.shippers.proof.plan import FixPlan
from lab.shippers.scenarios.table import BUSY_NODE
from lab.shippers.scorecard.verdicts import ShipperVerdict

_FIELDS_NOT_TO_SET = {"path", "values", "version", "set_values", "destination"}
"""`lab edge` takes all other fields of an input with `--set`. The user's own values of `--set` are
left out, since they can be secrets."""


@dataclass(frozen=True, slots=True)
class BestVersion:
    """Holds the verdicts on the best version of a test, and on the original beside it.

    Args:
        test_folder: the name of the test's subfolder.
        fixes: the names of the version's fixes. Without any, `patched` is the original.
        busy_test: the subfolder of a later test on a busy node, if the verdicts include it.
    """

    test_folder: str
    fixes: frozenset[str]
    original: ShipperVerdict
    patched: ShipperVerdict
    busy_test: str = ""

    @property
    def patch_verdict(self) -> judge.PatchVerdict:
        return judge.judge_patch(self.patched, self.original)

    @property
    def is_offered(self) -> bool:
        return self.patch_verdict.outcome in judge.OUTCOMES_WITH_PATCH

    @property
    def is_doubtful(self) -> bool:
        return bool(self.worse_scenarios) or self.patch_verdict.outcome == "unknown"

    @property
    def worse_scenarios(self) -> list[str]:
        return judge.worse_scenarios(self.patched, self.original)

    @property
    def unknown_scenarios(self) -> list[str]:
        verdicts = self.patched.scenarios
        return [verdict.scenario for verdict in verdicts if verdict.outcome == "unknown"]


def fix_result(plan: FixPlan, best: BestVersion, evidence: FixEvidence) -> FixResult:
    """Return the outcome, and what became of each fix. `with_patch` adds an offered patch."""
    return FixResult(
        outcome=best.patch_verdict.outcome,
        reason=best.patch_verdict.reason,
        name=plan.original.name,
        command=plan.command,
        test=best.test_folder,
        busy_test=best.busy_test,
        original=best.original.name,
        patched=best.patched.name if best.fixes else "",
        fixes=tuple(_tried_fix(fix, plan, best, evidence) for fix in plan.fixes),
        worse=tuple(best.worse_scenarios),
        rate_bytes_per_s=plan.request.rate_bytes_per_s(),
    )


def _tried_fix(fix: Fix, plan: FixPlan, best: BestVersion, evidence: FixEvidence) -> TriedFix:
    worse_scenarios = tuple(dict.fromkeys(evidence.worsened.get(fix.name, ())))
    is_offered = fix.name in best.fixes

    state: Literal["no setting", "not allowed", "offered", "harmful", "not needed"]
    if not fix.edits:  # The cause is known, but no setting removes it.
        state = "no setting"
    elif not plan.request.allows(fix):
        state = "not allowed"
    elif is_offered:
        state = "offered"
    else:
        state = "harmful" if worse_scenarios else "not needed"

    return TriedFix(
        name=fix.name,
        state=state,
        cause=plan.original.redact(fix.cause),
        note=plan.original.redact(fix.note),
        choices=fix.choices,
        scenarios=fix.scenarios,
        pairs=tuple(evidence.helped[fix.name]) if is_offered else (),
        worse=worse_scenarios,
    )


def with_patch(
    result: FixResult, plan: FixPlan, fixes: Sequence[Fix], patch: Patch, first_try: BestVersion
) -> FixResult:
    """Add an offered patch. `first_try` is the first test's best, whose doubts become notes."""
    original = plan.original
    notes = [*patch.notes, *_caveats(result, plan, patch, first_try)]
    has_cpu_limit = _read_cpu_limit(plan)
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
        "notes": tuple(map(original.redact, notes)),
    }
    if not has_cpu_limit:
        changes["edge_command"] = _edge_command(plan.request.source, original, patch)
    return result.model_copy(update=changes)


def _read_cpu_limit(plan: FixPlan) -> bool | None:
    """Return whether the container has a CPU limit, or None for a config file, which sets none."""
    if plan.draft.kind == "config":
        return None
    resources = plan.read_config().container.spec.get("resources") or {}
    limits = resources.get("limits") or {}
    return bool(limits.get("cpu"))


def _caveats(result: FixResult, plan: FixPlan, patch: Patch, first: BestVersion) -> Iterator[str]:
    if patch.folder != Path.cwd():
        yield f"The paths in the patch start in {shlex.quote(str(patch.folder))}."

    for name in first.worse_scenarios:
        yield (
            f"In {first.test_folder}, scenario {name} was worse with these fixes. "
            "That did not repeat, so it may be a matter of timing."
        )
    for name in first.unknown_scenarios:
        yield (
            f"In {first.test_folder}, the result of {name} was unknown with these fixes; "
            "its report says why."
        )

    untried = plan.selection.untried([plan.original])
    if result.busy_test:
        untried = [scenario for scenario in untried if scenario != BUSY_NODE]
    if untried:
        scenarios = pluralize(len(untried), "scenario")
        note = f"The patch is not tested in {scenarios} that `--thorough` also runs"
        yield f"{note}, among them {BUSY_NODE.name}." if BUSY_NODE in untried else f"{note}."


def _edge_command(source: ShipperInput, deployment: Deployment, patch: Patch) -> str:
    """Return the `lab edge` command that tests whether the patched shipper overloads a cluster.

    For example: `lab edge cascade --shipper ./chart -f values.yaml`.
    """
    # That experiment has only Kafka, so for other outputs it runs the lab's own lossless config.
    if not deployment.topics:
        return f"lab edge cascade --shipper {deployment.program}-lossless-daemonset"

    source = _patched_input(source, deployment, patch)
    words = ["lab", "edge", "cascade", "--shipper", source.path]
    for file in source.values:
        words += ["-f", file]
    if source.version:
        words += ["--version", source.version]
    for name, value in source.model_dump(exclude=_FIELDS_NOT_TO_SET, exclude_defaults=True).items():
        words += ["--set", f"workload.deployment.{name}={json.dumps(value)}"]
    return deployment.redact(shlex.join(words))


def _patched_input(source: ShipperInput, deployment: Deployment, patch: Patch) -> ShipperInput:
    """Return the input with the files that the patch adds, such as a new values file."""
    new_files = [file.path for file in patch.files if file.old is None]
    for path in new_files:
        if path.name == "kustomization.yaml":  # It wraps the whole input.
            changes = {"path": shown_path(path.parent), "values": [], "version": "", "release": ""}
            return source.model_copy(update=changes)

    if is_plain_chart(source):  # The new files are values files.
        return source.model_copy(update={"values": [*source.values, *map(shown_path, new_files)]})
    if deployment.kind == "config" and new_files:  # The new file is a patched copy.
        return source.model_copy(update={"path": shown_path(new_files[0])})
    return source
