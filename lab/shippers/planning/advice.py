"""Finds the fixes that a shipper test stores in its plan, for the scorecard's advice."""

from dataclasses import replace

from lab.live.command_log import log
from lab.logs.deployment import Deployment, ShipperInput
from lab.logs.inputs.detect import read_input
from lab.logs.inputs.overlay import overlaid
from lab.logs.inputs.wrappers.renderer import FindProgram
from lab.shippers.advice import PATCHED_PROGRAMS
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edit_lines import edit_lines
from lab.shippers.fixes.edits import Fix
from lab.shippers.fixes.rules.table import find_fixes
from lab.shippers.fixes.user_files import read_user_lines
from lab.shippers.fixes.versions import version_note
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.results import PlannedAdvice, PlannedFix


def plan_advice(
    request: ShipperRequest, source: ShipperInput, deployment: Deployment, helm: FindProgram, kubectl: FindProgram
) -> PlannedAdvice | None:
    """Return the fixes of one input without secrets, or None for a program that `lab shipper fix` does not cover."""
    if deployment.program not in PATCHED_PROGRAMS:
        return None
    alone = replace(request, inputs=[source], variants=(), all_nodes=False, explore_minutes=None)
    command = deployment.redact(alone.command().replace("lab shipper test", "lab shipper fix", 1))
    try:
        with overlaid({}) as read:
            draft = read_input(source, helm, kubectl)
        config = read_config(draft, source)
        fixes = tuple(
            PlannedFix(
                name=fix.name,
                scenarios=fix.scenarios,
                cause=deployment.redact(fix.cause),
                note=deployment.redact(_note(config, fix, source.image or config.container.spec["image"])),
                choices=fix.choices,
                lines=deployment.redact("".join(f"{line}\n" for edit in fix.edits for line in edit_lines(config, edit))),
            )
            for fix in find_fixes(config, allowed=(), writers=request.writers, user_lines=read_user_lines(source, draft, read))
        )
    except Exception as error:  # noqa: BLE001  # The counts do not depend on the advice, so the test goes on.
        log.warning("no fixes found for %s: %s: %s", deployment.name, type(error).__name__, deployment.redact(str(error)))
        return PlannedAdvice(command=command)
    return PlannedAdvice(command=command, fixes=fixes)


def _note(config: ShipperConfig, fix: Fix, tested_image: str) -> str:
    untested = f"The test cannot prove these further changes: {'; '.join(fix.untested)}." if fix.untested else ""
    return " ".join(filter(None, [fix.note, version_note(config, [fix], tested_image), untested]))
