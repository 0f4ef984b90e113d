"""Finds the fixes that a shipper test stores in its plan, for the scorecard's advice.

A *fix* is a set of config edits against one cause of loss. The scorecard is built from the
history alone, without the user's files. So the fixes that `lab shipper fix` would consider are
found before the test, and stored as text without secrets.
"""

from dataclasses import replace

from lab.deployments.deployment import Deployment
from lab.deployments.inputs.sources.detect import read_input
from lab.deployments.inputs.sources.overlay import overlaid
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.experiments.shipper import ShipperInput
from lab.live.command_log import log
from lab.shippers.advice import PATCHED_PROGRAMS
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edit_lines import describe_edit
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.user_files import read_user_lines
from lab.shippers.fixes.versions import version_note
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.results import PlannedAdvice, PlannedFix


def plan_advice(
    request: ShipperRequest,
    source: ShipperInput,
    deployment: Deployment,
    helm: FindProgram,
    kubectl: FindProgram,
) -> PlannedAdvice | None:
    """Return the advice for one input, or None if `lab shipper fix` does not cover its program."""
    if deployment.program not in PATCHED_PROGRAMS:
        return None
    command = deployment.redact(_fix_command(request, source))

    try:
        config, config_lines = _read_as_written(source, helm, kubectl)
        # A test has no `--allow`. A fix that needs it is still returned, and names its drawbacks.
        fixes = find_fixes(config, allowed=(), writers=request.writers, user_lines=config_lines)
        planned_fixes = tuple(_planned_fix(fix, config, source, deployment) for fix in fixes)
    except Exception as error:  # noqa: BLE001
        # The counts do not depend on the advice, so the test goes on.
        message = deployment.redact(str(error))
        log.warning("no fixes found for %s: %s: %s", deployment.name, type(error).__name__, message)
        return PlannedAdvice(command=command)
    return PlannedAdvice(command=command, fixes=planned_fixes)


def _read_as_written(
    source: ShipperInput, helm: FindProgram, kubectl: FindProgram
) -> tuple[ShipperConfig, list[str] | None]:
    """Read the input again, because the lab has changed the config in the deployment."""
    with overlaid({}) as files_read:  # An empty overlay only records the files that are read.
        draft = read_input(source, helm, kubectl)
    return read_config(draft, source), read_user_lines(source, draft, files_read)


def _fix_command(request: ShipperRequest, source: ShipperInput) -> str:
    """Return the `lab shipper fix` command for one input, without the options that it lacks."""
    single = replace(request, inputs=[source], variants=(), all_nodes=False, explore_minutes=None)
    return single.command("fix")


def _planned_fix(
    fix: Fix, config: ShipperConfig, source: ShipperInput, deployment: Deployment
) -> PlannedFix:
    tested_image = source.image or config.container.spec["image"]
    notes = [fix.note, version_note(config, [fix], tested_image)]
    if fix.untested:
        notes.append(f"The test cannot prove these further changes: {'; '.join(fix.untested)}.")

    lines = "".join(f"{line}\n" for edit in fix.edits for line in describe_edit(config, edit))
    return PlannedFix(
        name=fix.name,
        scenarios=fix.scenarios,
        cause=deployment.redact(fix.cause),
        note=deployment.redact(" ".join(filter(None, notes))),
        choices=fix.choices,
        lines=deployment.redact(lines),
    )
