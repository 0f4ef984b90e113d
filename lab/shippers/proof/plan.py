"""Finds the fixes that `lab shipper fix` will try, and checks that they can be written. This needs no cluster."""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial

from lab.backends import shipper_input
from lab.core.errors import Refused
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.console import LabConsole
from lab.logs.deployment import Deployment
from lab.logs.inputs.detect import read_input
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.overlay import overlaid
from lab.logs.inputs.wrappers.renderer import FindProgram
from lab.logs.load import adapt_draft
from lab.logs.plan import Row
from lab.shippers.advice import PATCHED_PROGRAMS
from lab.shippers.fixes.config import ShipperConfig, copy_draft, read_config
from lab.shippers.fixes.copies import separate_copy
from lab.shippers.fixes.edits import Edit, Fix, edits_of
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches.patch import Patch, make_patch
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.user_files import read_user_lines
from lab.shippers.fixes.versions import version_note
from lab.shippers.planning.plan import PlannedTest, image_rows, plan_deployments
from lab.shippers.planning.scenario_selection import ScenarioSelection, select_scenarios
from lab.shippers.proof.pairs import COMPARED_SCENARIO, ORIGINAL, Versions, first_versions
from lab.shippers.proof.plan_screen import PlanScreen
from lab.shippers.proof.request import FixRequest
from lab.shippers.proof.values_notes import values_notes
from lab.shippers.scenarios.table import BUSY_NODE, HARM_SCENARIOS, SCENARIOS, find_scenarios
from lab.shippers.scorecard.stored import judge_folder


@dataclass(frozen=True, slots=True)
class FixPlan:
    """Holds the checked input of a fix.

    Args:
        request: the arguments. If they name no scenarios, they have those of the stored test.
        draft: the input as the user wrote it.
        original: the input as `lab shipper test` would install it.
        fixes: the fixes against losses in the chosen scenarios, or in those that the stored test has failed.
        selection: the scenarios in which all versions run.
        stored_name: the deployment's name in the stored test.
        helm: returns the path of helm.
        kubectl: returns the path of kubectl.
        find: returns all fixes for a rendering of the input, on the user's terms.
    """

    request: FixRequest
    draft: Draft
    original: Deployment
    fixes: Sequence[Fix]
    selection: ScenarioSelection
    stored_name: str
    helm: FindProgram
    kubectl: FindProgram
    find: Callable[[ShipperConfig], list[Fix]]

    @property
    def candidates(self) -> list[Fix]:
        """Return the fixes that the tests try."""
        return [fix for fix in self.fixes if fix.edits and self.request.allows(fix)]

    @property
    def command(self) -> str:
        """Return the command that repeats the fix, without secrets."""
        return self.original.redact(self.request.command())

    @property
    def has_busy_test(self) -> bool:
        """Return whether a patch meets a busy node in a test of its own. Many versions there would use up a small machine."""
        test = self.request.test
        is_short = test.quick or (test.scenarios and not test.thorough and not self.request.stored)
        return not is_short and BUSY_NODE not in self.selection.scenarios

    def has_cpu_limit(self) -> bool | None:
        """Return whether the shipper's container has a CPU limit, or None if the input has no pod."""
        resources = read_config(self.draft, self.request.source).container.spec.get("resources") or {}
        return None if self.draft.kind == "config" else bool((resources.get("limits") or {}).get("cpu"))

    def version_note(self, fixes: Sequence[Fix]) -> str:
        """Return a sentence with the version that these fixes need, unless the lab runs the version that the user deploys."""
        config = read_config(self.draft, self.request.source)
        image = self.request.source.image or config.image or self.original.images[0]
        return version_note(config, fixes, self.original.stand_in_images.get(image, image))

    def patch(self, fixes: Sequence[Fix]) -> Patch:
        """Return the patch with these fixes.

        Raises:
            Refused: the files cannot express it, it depends on a guessed name, or they have changed since the plan was made.
        """
        source, names = self.request.source, {fix.name for fix in fixes}

        def find_edits(config: ShipperConfig) -> list[Edit]:
            return edits_of(fix for fix in self.find(config) if fix.name in names)

        if self._adapt(read_input(source, self.helm, self.kubectl)).digest != self.original.digest:
            raise Refused(f"patch {self.draft.label}", "it has changed since the tests began", "run the command again")
        patch = make_patch(source, edits_of(fixes), helm=self.helm, kubectl=self.kubectl, find_edits=find_edits)
        return replace(patch, notes=(*map(self.original.redact, values_notes(self.request, self.draft, patch)), *patch.notes))

    def busy_test_of(self, name: str, fixes: frozenset[str], repeated: Collection[str]) -> PlannedTest:
        """Return the test in which the original and the version with these fixes meet a busy node, and repeat these scenarios."""
        again = [one for one in self.selection.scenarios if one.name in repeated]
        selection = replace(self.selection, scenarios=[*again, replace(BUSY_NODE, decided_by=name)], named=())
        return replace(self, selection=selection).test_of({ORIGINAL: frozenset(), name: fixes})

    def test_of(self, versions: Versions) -> PlannedTest:
        """Return the test that runs these versions side by side."""
        source, stand_ins, deployments = self.request.source, self.original.stand_in_images, []
        notes = [text for text in self.original.substitutions if any(image in text for image in stand_ins)]
        for name, fixes in versions.items():
            edited = apply_edits(self.draft, source, edits_of(fix for fix in self.candidates if fix.name in fixes))
            copy = self._adapt(separate_copy(edited, source, name))
            deployments.append(replace(copy, substitutions=tuple(dict.fromkeys([*copy.substitutions, *notes])), stand_in_images=stand_ins))
        request = replace(self.request.test, inputs=[source] * len(versions))
        return replace(plan_deployments(request, deployments, self.selection), command=self.command)

    def _adapt(self, draft: Draft) -> Deployment:
        return adapt_draft(copy_draft(draft), self.request.source, writers=self.request.test.writers)


def plan_fix(request: FixRequest, console: LabConsole, *, dry_run: bool = False) -> FixPlan:
    """Read the input, find its fixes, and print the plan.

    Raises:
        Refused: the lab cannot test or patch this input, or the stored test is of another one.
    """
    source, helm, kubectl = request.source, partial(ensure_helm, console), partial(ensure_kubectl, console)
    with overlaid({}) as read:
        draft = read_input(source, helm, kubectl)
    original = adapt_draft(copy_draft(draft), source, writers=request.test.writers)
    if original.program not in PATCHED_PROGRAMS:
        cause = f"the lab edits only the configs of {', '.join(PATCHED_PROGRAMS)}"
        raise Refused(f"fix {draft.label}", cause, "lab shipper test shows its losses, and prints advice for syslog-ng")
    stored_name, failed = "", None
    if request.stored:
        request, stored_name, failed = _reuse(request, original)
    config, lines = read_config(draft, source), read_user_lines(source, draft, read)
    find = partial(find_fixes, allowed=request.choices(), writers=request.test.writers, empty_dir=request.empty_dir, user_lines=lines)
    found = find(config)
    selection = _select(request, original, found) if failed is None or failed else select_scenarios(request.test)
    test = plan_deployments(request.test, [original], selection)
    wanted = {one.copy_of or one.name for scenarios in test.rounds for one in scenarios} - set(test.accepted)
    wanted = wanted if failed is None else wanted & failed
    fixes = [fix for fix in found if wanted & set(fix.scenarios)]
    (original,), images = shipper_input.with_checked_images([original], dry_run=dry_run)
    plan = FixPlan(request, draft, original, fixes, selection, stored_name, helm, kubectl, find)
    patch, rows = plan.patch(plan.candidates) if plan.candidates else None, image_rows(images)
    if patch and plan.has_busy_test:
        rows.append(Row("Last test", f"{BUSY_NODE.name} (about {BUSY_NODE.duration_s:.0f} s), with the original and the patch"))
    plan.test_of(first_versions(plan.candidates))
    shown = PlanScreen(request, replace(test, command=plan.command), fixes, rows, config)
    if dry_run:
        shown.print_dry_run(console, patch, plan.version_note(plan.candidates))
    else:
        shown.print_plan(console)
    return plan


def _select(request: FixRequest, original: Deployment, fixes: Sequence[Fix]) -> ScenarioSelection:
    """Return the chosen scenarios together with those in which a patch can do harm."""
    chosen, added = select_scenarios(request.test), find_scenarios(HARM_SCENARIOS)
    accepted = [*chosen.accepted, *find_scenarios(["dead-output"] if "block-outputs" in request.choices() else [])]
    (compared,) = find_scenarios([COMPARED_SCENARIO])
    has_retries = any(fix.name == "endless-retries" and fix.edits for fix in fixes)
    if has_retries and compared not in chosen.scenarios and not compared.why_not_applicable(original):
        added.append(compared)
        accepted.append(compared)
    scenarios = [one for one in chosen.scenarios if one != BUSY_NODE or one in chosen.named]
    return replace(chosen, scenarios=[*scenarios, *(one for one in added if one not in scenarios)], accepted=accepted)


def _reuse(request: FixRequest, original: Deployment) -> tuple[FixRequest, str, set[str]]:
    """Return the request with the stored test's scenarios, the deployment's name there, and the scenarios that it has not passed.

    There are none of these if it has passed all that it ran, and the request asks for no others.
    """
    assert request.stored is not None
    _, test, card = judge_folder(request.stored)
    name = next((shipper.name for shipper in test.plan.shippers if shipper.digest == original.digest), None)
    if name is None or card.reasons:
        cause = "that test is incomplete" if name else "that test had other files or options"
        raise Refused(f"reuse {request.stored}", cause, "give the same input as then, or leave --from out")
    own = request.test
    if not (own.scenarios or own.quick or own.thorough):
        built_in = {scenario.name for scenario in SCENARIOS if scenario != BUSY_NODE}
        names = list(dict.fromkeys(one.original for one in test.plan.scenarios if one.round and one.original in built_in))
        accept = own.accept or [one for one in test.plan.accepted if one in built_in]
        request = replace(request, test=replace(own, scenarios=names, accept=accept))
    verdicts = next(shipper.scenarios for shipper in card.shippers if shipper.name == name)
    failed = {one.copy_of or one.scenario for one in verdicts if one.outcome in ("failed", "unknown")}
    passed = {one.copy_of or one.scenario for one in verdicts} - failed
    has_others = bool(own.scenarios or own.quick or own.thorough)
    return request, name, {scenario.name for scenario in SCENARIOS} - passed if failed or has_others else set()
