"""Finds the fixes that `lab shipper fix` will try, and checks that they can be written.

A *fix* is a set of config edits, and a *version* is the user's deployment with some of the fixes.
With `--from`, an *earlier test* says which scenarios need a fix. Planning needs no cluster.
"""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain

from lab.core.errors import Refused
from lab.deployments.deployment import Deployment
from lab.deployments.images import with_checked_images
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.detect import read_input
from lab.deployments.inputs.sources.overlay import overlaid
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.deployments.load import adapt_draft
from lab.deployments.plan import PlanRow
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.console import LabConsole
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
class _Patcher:
    """Finds the fixes for a config, and turns them into a patch of the user's files.

    `user_lines` has the lines that the user wrote around a vendor's chart, if the input is one.
    """

    request: FixRequest
    helm: FindProgram
    kubectl: FindProgram
    user_lines: list[str] | None

    def fixes_for(self, config: ShipperConfig) -> list[Fix]:
        return find_fixes(
            config,
            user_lines=self.user_lines,
            allowed=self.request.choices(),
            writers=self.request.test.writers,
            empty_dir=self.request.empty_dir,
        )

    def patch(self, fixes: Sequence[Fix]) -> Patch:
        names = {fix.name for fix in fixes}

        def find_edits(config: ShipperConfig) -> list[Edit]:
            return edits_of(fix for fix in self.fixes_for(config) if fix.name in names)

        source = self.request.source
        return make_patch(
            source, edits_of(fixes), helm=self.helm, kubectl=self.kubectl, find_edits=find_edits
        )


@dataclass(frozen=True, slots=True)
class FixPlan:
    """Holds what `lab shipper fix` will try, and builds its tests and its patch.

    Args:
        request: the arguments. If they name no scenarios, they have those of the earlier test.
        draft: the input as the user wrote it.
        original: the input as `lab shipper test` would install it.
        original_test: a test of the original alone, with the scenarios in which all versions run.
        fixes: the fixes for those scenarios, unless the earlier test has passed them.
        earlier_name: the deployment's name in the earlier test, or "" without `--from`.
    """

    request: FixRequest
    draft: Draft
    original: Deployment
    original_test: PlannedTest
    fixes: Sequence[Fix]
    earlier_name: str
    patcher: _Patcher

    @property
    def selection(self) -> ScenarioSelection:
        return self.original_test.selection

    @property
    def candidates(self) -> list[Fix]:
        """Return the fixes that the tests try."""
        with_edits = [fix for fix in self.fixes if fix.edits]
        return [fix for fix in with_edits if self.request.allows(fix)]

    @property
    def command(self) -> str:
        return self.original.redact(self.request.command())

    @property
    def has_busy_test(self) -> bool:
        """Return whether the scenario `busy-node` runs in a separate last test.

        With all versions side by side, that scenario would overload a small machine.
        """
        test = self.request.test
        if test.quick or BUSY_NODE in self.selection.scenarios:
            return False

        # A user who lists scenarios wants only those. With `--from`, the list may be the lab's.
        return not test.scenarios or test.thorough or self.request.stored is not None

    def read_config(self) -> ShipperConfig:
        return read_config(self.draft, self.request.source)

    def version_note(self, fixes: Sequence[Fix]) -> str:
        """Name the program version that the fixes need, unless the lab runs the user's version."""
        config = self.read_config()
        image = self.request.source.image or config.image or self.original.images[0]
        tested_image = self.original.stand_in_images.get(image, image)
        return version_note(config, fixes, tested_image)

    def patch(self, fixes: Sequence[Fix]) -> Patch:
        """Read the user's files again, and return the patch with these fixes.

        Raises:
            Refused: the files cannot express it, it depends on a guessed name, or the files have
                changed since the plan was made.
        """
        current = read_input(self.request.source, self.patcher.helm, self.patcher.kubectl)
        if _to_deployment(current, self.request).digest != self.original.digest:
            cause = "it has changed since the tests began"
            raise Refused(f"patch {self.draft.label}", cause, "run the command again")

        patch = self.patcher.patch(fixes)
        notes = map(self.original.redact, values_notes(self.request, self.draft, patch))
        return replace(patch, notes=(*notes, *patch.notes))

    def test_of(self, versions: Versions) -> PlannedTest:
        return self._plan_test(versions, self.selection)

    def busy_test_of(
        self, name: str, fix_names: frozenset[str], scenarios_to_repeat: Collection[str]
    ) -> PlannedTest:
        """Return the test of the original and the version `name` on a busy node."""
        selected = self.selection.scenarios
        repeated = [scenario for scenario in selected if scenario.name in scenarios_to_repeat]
        busy_node = replace(BUSY_NODE, decided_by=name)  # Do not wait long for the original.
        selection = replace(self.selection, scenarios=[*repeated, busy_node], named=())
        return self._plan_test({ORIGINAL: frozenset(), name: fix_names}, selection)

    def _plan_test(self, versions: Versions, selection: ScenarioSelection) -> PlannedTest:
        deployments = [self._build_version(name, fix_names) for name, fix_names in versions.items()]

        # A request has an input for each deployment, and all versions come from the same one.
        request = replace(self.request.test, inputs=[self.request.source for _ in deployments])
        test = plan_deployments(request, deployments, selection)
        return replace(test, command_override=self.command)

    def _build_version(self, name: str, fix_names: frozenset[str]) -> Deployment:
        source = self.request.source
        edits = edits_of(fix for fix in self.candidates if fix.name in fix_names)
        edited = apply_edits(self.draft, source, edits)
        version = _to_deployment(separate_copy(edited, source, name), self.request)
        return _with_stand_in_images(version, self.original)


def plan_fix(request: FixRequest, console: LabConsole, *, dry_run: bool = False) -> FixPlan:
    """Read the input, find its fixes, check that they can be tested, and print the plan.

    Raises:
        Refused: the lab cannot test or patch this input, or the earlier test is of another one.
    """
    unchecked = _load_plan(request, console)
    checked, image_lines = with_checked_images([unchecked.original], dry_run=dry_run)
    plan = replace(unchecked, original=checked[0])

    # Refuse now, and not after the tests, if a fix cannot be written or a version cannot run.
    patch = plan.patch(plan.candidates) if plan.candidates else None
    plan.test_of(first_versions(plan.candidates))

    plan_screen = _plan_screen(plan, image_lines)
    if dry_run:
        plan_screen.print_dry_run(console, patch, plan.version_note(plan.candidates))
    else:
        plan_screen.print_plan(console)
    return plan


def _load_plan(given: FixRequest, console: LabConsole) -> FixPlan:
    """Read the input and the earlier test, and choose the scenarios and the fixes."""
    helm = partial(ensure_helm, console)
    kubectl = partial(ensure_kubectl, console)
    with overlaid({}) as files_read:  # An empty overlay only records the files that are read.
        draft = read_input(given.source, helm, kubectl)
    original = _to_deployment(draft, given)
    _require_patchable(original, draft.label)

    earlier = read_earlier_test(given.stored, given.test, original) if given.stored else None
    request = replace(given, test=earlier.request) if earlier else given

    config = read_config(draft, request.source)
    patcher = _Patcher(request, helm, kubectl, read_user_lines(request.source, draft, files_read))
    all_fixes = patcher.fixes_for(config)

    # If the earlier test leaves nothing to fix, there is no patch whose harm must be tested.
    selection = select_scenarios(request.test)
    if earlier is None or earlier.scenarios_to_fix:
        selection = with_harm_scenarios(selection, request, original, all_fixes)
    test = plan_deployments(request.test, [original], selection)

    return FixPlan(
        request=request,
        draft=draft,
        original=original,
        original_test=test,
        fixes=_relevant_fixes(all_fixes, test, earlier),
        earlier_name=earlier.shipper_name if earlier else "",
        patcher=patcher,
    )


def _plan_screen(plan: FixPlan, image_lines: Sequence[str]) -> PlanScreen:
    rows = image_rows(image_lines)
    if plan.candidates and plan.has_busy_test:
        scenario = f"{BUSY_NODE.name} (about {BUSY_NODE.duration_s:.0f} s)"
        rows.append(PlanRow("Last test", f"{scenario}, with the original and the patch"))

    test = replace(plan.original_test, command_override=plan.command)
    return PlanScreen(plan.request, test, plan.fixes, rows, plan.read_config())


def _to_deployment(draft: Draft, request: FixRequest) -> Deployment:
    return adapt_draft(copy_draft(draft), request.source, writers=request.test.writers)


def _require_patchable(deployment: Deployment, label: str) -> None:
    if deployment.program not in PATCHED_PROGRAMS:
        cause = f"the lab edits only the configs of {', '.join(PATCHED_PROGRAMS)}"
        advice = "lab shipper test shows its losses, and prints advice for syslog-ng"
        raise Refused(f"fix {label}", cause, advice)


def _relevant_fixes(
    fixes: Sequence[Fix], test: PlannedTest, earlier: EarlierTest | None
) -> list[Fix]:
    """Return the fixes for the test's scenarios, except accepted ones and those passed earlier."""
    scenarios = {scenario.base_name for scenario in chain(*test.rounds)} - set(test.accepted_names)
    if earlier:
        scenarios &= earlier.scenarios_to_fix
    return [fix for fix in fixes if scenarios.intersection(fix.scenarios)]


def _with_stand_in_images(version: Deployment, original: Deployment) -> Deployment:
    """Give a version the images that replace the original's, since only those were checked."""
    stand_ins = original.stand_in_images

    # The notes are plain sentences, so those on a replaced image are recognized by its name.
    def names_stand_in(note: str) -> bool:
        return any(image in note for image in stand_ins)

    notes = [*version.substitutions, *filter(names_stand_in, original.substitutions)]
    return replace(version, substitutions=tuple(dict.fromkeys(notes)), stand_in_images=stand_ins)
