"""Chooses the advice for the scenarios in which a shipper lost lines."""

from collections.abc import Iterator, Sequence

from lab.checkers.result import VerdictPart
from lab.logs.deployment import OTHER_PROGRAM
from lab.shippers.advice import PATCHED_PROGRAMS, syslog_ng
from lab.shippers.fixes.edits import describe_choices
from lab.shippers.results import PlannedFix, PlannedShipper

_SEE_LOG = "The report has the shipper's log."


class Advice(VerdictPart):
    """Explains the losses of some scenarios, and says what to change. `lines` has the changes."""

    scenarios: list[str]
    cause: str
    instruction: str
    lines: str = ""
    note: str = ""


def advise(shipper: PlannedShipper, losses: Sequence[str], explainable: Sequence[str]) -> list[Advice]:
    """Return advice for every loss. Where the lab knows no cause, it says so. A config that it has not read gets none.

    Args:
        shipper: has the fixes that were found when the test was planned.
        losses: the scenarios with a loss.
        explainable: those of them that happened as planned.
    """
    if shipper.program == OTHER_PROGRAM:
        return []
    advice = list(_known_causes(shipper, explainable))
    if rest := [name for name in losses if not any(name in each.scenarios for each in advice)]:
        has_hardened = shipper.topics and shipper.program in (*PATCHED_PROGRAMS, syslog_ng.PROGRAM)
        hardened = f"Compare yours with the hardened config in manifests/shippers/{shipper.program}. " if has_hardened else ""
        cause = "The lab knows no cause of this loss in this config, and no setting that prevents it."
        advice.append(Advice(scenarios=rest, cause=cause, instruction=hardened + _SEE_LOG))
    return advice


def can_be_patched(shipper: PlannedShipper, advice: Sequence[Advice]) -> bool:
    """Return whether `lab shipper fix` may have a patch against the losses with this advice."""
    return shipper.program in PATCHED_PROGRAMS and any(one.lines or _stored_fixes(shipper) is None for one in advice)


def _stored_fixes(shipper: PlannedShipper) -> Sequence[PlannedFix] | None:
    return shipper.advice.fixes if shipper.advice else None


def _known_causes(shipper: PlannedShipper, losses: Sequence[str]) -> Iterator[Advice]:
    if shipper.program == syslog_ng.PROGRAM:
        yield from _printed_advice(shipper, losses)
    elif (fixes := _stored_fixes(shipper)) is not None:
        for fix in fixes:
            if scenarios := [name for name in losses if name in fix.scenarios]:
                yield Advice(scenarios=scenarios, cause=fix.cause, instruction=_instruction(fix), lines=fix.lines, note=fix.note)
    elif shipper.program in PATCHED_PROGRAMS and losses:
        instruction = "Run `lab shipper fix`, which looks for the causes, and makes and proves a patch."
        yield Advice(scenarios=list(losses), cause="This test has stored no fixes for the config.", instruction=instruction)


def _instruction(fix: PlannedFix) -> str:
    if not fix.lines:
        return "No setting that the lab can change prevents this."
    options = "".join(f" --allow {choice}" for choice in fix.choices)
    sentence = f"`lab shipper fix{options}` tries these changes, and puts them into a patch if they help."
    return " ".join([sentence, *describe_choices(fix.choices)])


def _printed_advice(shipper: PlannedShipper, losses: Sequence[str]) -> Iterator[Advice]:
    for fix in syslog_ng.printed_fixes(kafka=bool(shipper.topics)):
        if not (scenarios := [name for name in losses if name in fix.scenarios]):
            continue
        if fix.name in shipper.applied_fixes:
            cause = "The config already has the settings that the lab knows against this loss."
            yield Advice(scenarios=scenarios, cause=cause, instruction=_SEE_LOG, note=fix.note)
        else:
            yield Advice(
                scenarios=scenarios, cause=fix.cause, instruction="Add these settings to the config.", lines=fix.lines, note=fix.note
            )
