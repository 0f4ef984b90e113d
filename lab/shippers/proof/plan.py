"""Finds the fixes that `lab shipper fix` will try, and checks that they can be written.

A *fix* is a set of config edits, and a *version* is the user's deployment with some of the fixes.
Planning needs no cluster. `FixPlan` later builds each test that `run` asks for, and the patch.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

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
from lab.logs.plan import PlanRow
from lab.shippers.advice import PATCHED_PROGRAMS
from lab.shippers.fixes.config import ShipperConfig, copy_draft, read_config
from lab.shippers.fixes.copies import separate_copy
from lab.shippers.fixes.edits import Edit, Fix, edits_of
from lab.shippers.fixes.objects import apply_edits
from lab.shippers.fixes.patches.patch import Patch, make_patch
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.user_files import read_user_lines
from lab.shippers.fixes.versions import version_note
from lab.shippers.planning.description import image_rows
from lab.shippers.planning.plan import plan_deployments
from lab.shippers.planning.planned_test import PlannedTest
from lab.shippers.planning.scenario_selection import ScenarioSelection, select_scenarios
from lab.shippers.proof.pairs import ORIGINAL, Versions, first_versions
from lab.shippers.proof.plan_screen import PlanScreen
from lab.shippers.proof.request import FixRequest
from lab.shippers.proof.scenario_choice import EarlierTest, read_earlier_test, with_harm_scenarios
from lab.shippers.proof.values_notes import values_notes
from lab.shippers.scenarios.table import BUSY_NODE


@dataclass(frozen=True, slots=True)
class FixPlan:
    """Holds the checked input of a fix.

    Args:
        request: the arguments. If they name no scenarios, they have those of the stored test.
        draft: the input as the user wrote it.
        original: the input as `lab shipper test` would install it.
        fixes: the fixes for the chosen scenarios, or for those that the stored test has failed.
        selection: the scenarios in which all versions run.
        stored_name: the deployment's name in the test of `--from`, or "" without that option.
        helm: returns the path of helm.
        kubectl: returns the path of kubectl.
        find_fixes: returns all fixes for a config, under the user's options such as `--allow`.
    """

    request: FixRequest
    draft: Draft
    original: Deployment
    fixes: Sequence[Fix]
    selection: ScenarioSelection
    stored_name: str
    helm: FindProgram
    kubectl: FindProgram
    find_fixes: Callable[[ShipperConfig], list[Fix]]

    @property
    def candidates(self) -> list[Fix]:
        """Return the fixes that the tests try."""
        with_edits = [fix for fix in self.fixes if fix.edits]
        return [fix for fix in with_edits if self.request.allows(fix)]

    @property
    def command(self) -> str:
        """Return the command that repeats the fix, without secrets."""
        return self.original.redact(self.request.command())

    @property
    def has_busy_test(self) -> bool:
        """Return whether the scenario `busy-node` runs in a separate last test.

        With all versions side by side, that scenario would overload a small machine.
        """
        test = self.request.test
        names_its_scenarios = test.scenarios and not test.thorough and not self.request.stored
        if test.quick or names_its_scenarios:
            return False
        return BUSY_NODE not in self.selection.scenarios

    def has_cpu_limit(self) -> bool | None:
        """Return whether the shipper's container has a CPU limit, or None for a config file."""
        if self.draft.kind == "config":
            return None

        container = read_config(self.draft, self.request.source).container

        resources = container.spec.get("resources") or {}
        limits = resources.get("limits") or {}
        return bool(limits.get("cpu"))

    def version_note(self, fixes: Sequence[Fix]) -> str:
        """Name the program version that the fixes need, unless the lab runs the user's version."""
        config = read_config(self.draft, self.request.source)
        image = self.request.source.image or config.image or self.original.images[0]
        tested_image = self.original.stand_in_images.get(image, image)
        return version_note(config, fixes, tested_image)

    def patch(self, fixes: Sequence[Fix]) -> Patch:
        """Read the user's files again, and return the patch with these fixes.

        Raises:
            Refused: the files cannot express it, it depends on a guessed name, or the files have
                changed since the plan was made.
        """
        source = self.request.source
        current = self._adapt(read_input(source, self.helm, self.kubectl))
        if current.digest != self.original.digest:
            cause = "it has changed since the tests began"
            raise Refused(f"patch {self.draft.label}", cause, "run the command again")

        find_edits = partial(self._find_edits, {fix.name for fix in fixes})
        patch = make_patch(
            source, edits_of(fixes), helm=self.helm, kubectl=self.kubectl, find_edits=find_edits
        )
        notes = map(self.original.redact, values_notes(self.request, self.draft, patch))
        return replace(patch, notes=(*notes, *patch.notes))

    def busy_test_of(
        self, name: str, fixes: frozenset[str], repeated: Collection[str]
    ) -> PlannedTest:
        """Return the test of the original and one version, in `repeated` and on a busy node."""
        scenarios = [scenario for scenario in self.selection.scenarios if scenario.name in repeated]
        scenarios.append(replace(BUSY_NODE, decided_by=name))
        selection = replace(self.selection, scenarios=scenarios, named=())
        return replace(self, selection=selection).test_of({ORIGINAL: frozenset(), name: fixes})

    def test_of(self, versions: Versions) -> PlannedTest:
        """Return the test that runs these versions side by side."""
        deployments = [self._deployment_of(name, fixes) for name, fixes in versions.items()]
        request = replace(self.request.test, inputs=[self.request.source] * len(versions))
        return replace(plan_deployments(request, deployments, self.selection), command=self.command)

    def _find_edits(self, names: Collection[str], config: ShipperConfig) -> list[Edit]:
        return edits_of(fix for fix in self.find_fixes(config) if fix.name in names)

    def _deployment_of(self, name: str, fixes: frozenset[str]) -> Deployment:
        source = self.request.source
        edits = edits_of(fix for fix in self.candidates if fix.name in fixes)
        edited = apply_edits(self.draft, source, edits)
        version = self._adapt(separate_copy(edited, source, name))

        # Only the original's images were checked, so a version reuses their replacement images.
        stand_ins = self.original.stand_in_images
        notes = dict.fromkeys(version.substitutions)  # This keeps each note once, in order.
        for note in self.original.substitutions:
            if any(image in note for image in stand_ins):
                notes.setdefault(note)
        return replace(version, substitutions=tuple(notes), stand_in_images=stand_ins)

    def _adapt(self, draft: Draft) -> Deployment:
        """Turn the user's objects into those that the lab installs."""
        writers = self.request.test.writers
        return adapt_draft(copy_draft(draft), self.request.source, writers=writers)


def plan_fix(request: FixRequest, console: LabConsole, *, dry_run: bool = False) -> FixPlan:
    """Read the input, find its fixes, and print the plan.

    Raises:
        Refused: the lab cannot test or patch this input, or the stored test is of another one.
    """
    source = request.source
    helm = partial(ensure_helm, console)
    kubectl = partial(ensure_kubectl, console)
    with overlaid({}) as files_read:  # An empty overlay only records the files that are read.
        draft = read_input(source, helm, kubectl)
    original = _patchable_deployment(draft, request)

    earlier = None
    if request.stored:
        earlier = read_earlier_test(request.stored, request.test, original)
        request = replace(request, test=earlier.request)

    config = read_config(draft, source)
    find = partial(
        find_fixes,
        user_lines=read_user_lines(source, draft, files_read),
        allowed=request.choices(),
        writers=request.test.writers,
        empty_dir=request.empty_dir,
    )
    all_fixes = find(config)

    selection = select_scenarios(request.test)
    if earlier is None or earlier.open_scenarios:
        selection = with_harm_scenarios(selection, request, original, all_fixes)
    test = plan_deployments(request.test, [original], selection)
    fixes = _fixes_for(test, all_fixes, earlier)

    (original,), image_lines = shipper_input.with_checked_images([original], dry_run=dry_run)
    stored_name = earlier.shipper_name if earlier else ""
    plan = FixPlan(request, draft, original, fixes, selection, stored_name, helm, kubectl, find)

    # Refuse now, and not after the tests, if a fix cannot be written or a version cannot run.
    patch = plan.patch(plan.candidates) if plan.candidates else None
    plan.test_of(first_versions(plan.candidates))

    rows = image_rows(image_lines)
    if patch and plan.has_busy_test:
        scenario = f"{BUSY_NODE.name} (about {BUSY_NODE.duration_s:.0f} s)"
        rows.append(PlanRow("Last test", f"{scenario}, with the original and the patch"))
    plan_screen = PlanScreen(request, replace(test, command=plan.command), fixes, rows, config)
    if dry_run:
        plan_screen.print_dry_run(console, patch, plan.version_note(plan.candidates))
    else:
        plan_screen.print_plan(console)
    return plan


def _patchable_deployment(draft: Draft, request: FixRequest) -> Deployment:
    deployment = adapt_draft(copy_draft(draft), request.source, writers=request.test.writers)
    if deployment.program not in PATCHED_PROGRAMS:
        cause = f"the lab edits only the configs of {', '.join(PATCHED_PROGRAMS)}"
        advice = "lab shipper test shows its losses, and prints advice for syslog-ng"
        raise Refused(f"fix {draft.label}", cause, advice)
    return deployment


def _fixes_for(test: PlannedTest, fixes: Sequence[Fix], earlier: EarlierTest | None) -> list[Fix]:
    """Return the fixes for the test's scenarios, except accepted ones and those passed earlier."""
    scenarios = {scenario.original for scenario in chain(*test.rounds)} - set(test.accepted)
    if earlier:
        scenarios &= earlier.open_scenarios
    return [fix for fix in fixes if scenarios.intersection(fix.scenarios)]
