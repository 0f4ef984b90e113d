"""Finds the fixes that `lab shipper fix` will try, and checks that they can be written.

A *fix* is a set of config edits, and a *version* is the user's deployment with some of the fixes.
Planning needs no cluster. `FixPlan` later builds each test that `run` asks for, and the patch.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import chain
from pathlib import Path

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
        fixes: the fixes for the chosen scenarios, or for those that the stored test has failed.
        selection: the scenarios in which all versions run.
        stored_name: the deployment's name in the test of `--from`, or "" without that option.
        helm: returns the path of helm.
        kubectl: returns the path of kubectl.
        find: returns all fixes for a config, with the user's options such as `--allow` applied.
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
        container = read_config(self.draft, self.request.source).container
        if self.draft.kind == "config":
            return None

        resources = container.spec.get("resources") or {}
        limits = resources.get("limits") or {}
        return bool(limits.get("cpu"))

    def version_note(self, fixes: Sequence[Fix]) -> str:
        """Name the program version that the fixes need, unless the lab runs the user's version."""
        config = read_config(self.draft, self.request.source)
        image = self.request.source.image or config.image or self.original.images[0]
        return version_note(config, fixes, self.original.stand_in_images.get(image, image))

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

        names = {fix.name for fix in fixes}

        def find_edits(config: ShipperConfig) -> list[Edit]:
            return edits_of(fix for fix in self.find(config) if fix.name in names)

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

    def _deployment_of(self, name: str, fixes: frozenset[str]) -> Deployment:
        source = self.request.source
        edits = edits_of(fix for fix in self.candidates if fix.name in fixes)
        edited = apply_edits(self.draft, source, edits)
        version = self._adapt(separate_copy(edited, source, name))

        # Only the original's images were checked, so a version reuses their replacement images.
        stand_ins = self.original.stand_in_images
        notes = dict.fromkeys(version.substitutions)
        for note in self.original.substitutions:
            if any(image in note for image in stand_ins):
                notes.setdefault(note)
        return replace(version, substitutions=tuple(notes), stand_in_images=stand_ins)

    def _adapt(self, draft: Draft) -> Deployment:
        writers = self.request.test.writers
        return adapt_draft(copy_draft(draft), self.request.source, writers=writers)


@dataclass(frozen=True, slots=True)
class _StoredTest:
    """Holds the deployment's name in the test of `--from`, and the scenarios still to fix."""

    name: str
    open_scenarios: set[str]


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
    original = adapt_draft(copy_draft(draft), source, writers=request.test.writers)
    if original.program not in PATCHED_PROGRAMS:
        cause = f"the lab edits only the configs of {', '.join(PATCHED_PROGRAMS)}"
        advice = "lab shipper test shows its losses, and prints advice for syslog-ng"
        raise Refused(f"fix {draft.label}", cause, advice)

    stored = None
    if request.stored:
        request, stored = _reuse_test(request.stored, request, original)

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
    if stored is None or stored.open_scenarios:
        selection = _with_harm_scenarios(selection, request, original, all_fixes)
    test = plan_deployments(request.test, [original], selection)

    wanted = {scenario.copy_of or scenario.name for scenario in chain(*test.rounds)}
    wanted -= set(test.accepted)
    if stored:
        wanted &= stored.open_scenarios
    fixes = [fix for fix in all_fixes if wanted & set(fix.scenarios)]

    (original,), images = shipper_input.with_checked_images([original], dry_run=dry_run)
    stored_name = stored.name if stored else ""
    plan = FixPlan(request, draft, original, fixes, selection, stored_name, helm, kubectl, find)

    patch = plan.patch(plan.candidates) if plan.candidates else None
    rows = image_rows(images)
    if patch and plan.has_busy_test:
        scenario = f"{BUSY_NODE.name} (about {BUSY_NODE.duration_s:.0f} s)"
        rows.append(PlanRow("Last test", f"{scenario}, with the original and the patch"))
    plan.test_of(first_versions(plan.candidates))  # This refuses a version that cannot be tested.

    plan_screen = PlanScreen(request, replace(test, command=plan.command), fixes, rows, config)
    if dry_run:
        plan_screen.print_dry_run(console, patch, plan.version_note(plan.candidates))
    else:
        plan_screen.print_plan(console)
    return plan


def _with_harm_scenarios(
    chosen: ScenarioSelection, request: FixRequest, original: Deployment, fixes: Sequence[Fix]
) -> ScenarioSelection:
    """Return the chosen scenarios together with those in which a patch can do harm."""
    added = find_scenarios(HARM_SCENARIOS)
    accepted = list(chosen.accepted)
    if "block-outputs" in request.choices():
        accepted += find_scenarios(["dead-output"])

    (compared,) = find_scenarios([COMPARED_SCENARIO])
    has_retries = any(fix.name == "endless-retries" and fix.edits for fix in fixes)
    needs_comparison = has_retries and compared not in chosen.scenarios
    if needs_comparison and not compared.why_not_applicable(original):
        added.append(compared)
        accepted.append(compared)

    # Unless the user has named the busy node, it is left to the last test.
    scenarios = list(chosen.scenarios)
    if BUSY_NODE not in chosen.named:
        scenarios = [scenario for scenario in scenarios if scenario != BUSY_NODE]
    scenarios += [scenario for scenario in added if scenario not in scenarios]
    return replace(chosen, scenarios=scenarios, accepted=accepted)


def _reuse_test(
    folder: Path, request: FixRequest, original: Deployment
) -> tuple[FixRequest, _StoredTest]:
    """Read the test of `--from`. A request that selects no scenarios gets those of that test."""
    _, test, card = judge_folder(folder)
    names = [shipper.name for shipper in test.plan.shippers if shipper.digest == original.digest]
    if not names or card.reasons:
        cause = "that test is incomplete" if names else "that test had other files or options"
        raise Refused(f"reuse {folder}", cause, "give the same input as then, or leave --from out")

    asked = request.test
    has_selection = asked.scenarios or asked.quick or asked.thorough
    if not has_selection:
        built_in = {scenario.name for scenario in SCENARIOS if scenario != BUSY_NODE}
        ran = dict.fromkeys(scenario.original for scenario in test.plan.scenarios if scenario.round)
        scenarios = [name for name in ran if name in built_in]
        accept = asked.accept or [name for name in test.plan.accepted if name in built_in]
        request = replace(request, test=replace(asked, scenarios=scenarios, accept=accept))

    verdicts = next(shipper.scenarios for shipper in card.shippers if shipper.name == names[0])
    not_passed = [verdict for verdict in verdicts if verdict.outcome in ("failed", "unknown")]
    failed = {verdict.copy_of or verdict.scenario for verdict in not_passed}
    if not failed and not has_selection:
        return request, _StoredTest(names[0], set())

    passed = {verdict.copy_of or verdict.scenario for verdict in verdicts} - failed
    return request, _StoredTest(names[0], {scenario.name for scenario in SCENARIOS} - passed)
