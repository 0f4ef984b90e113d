"""Chooses the advice for the scenarios in which a shipper lost lines.

A *fix* is a set of config edits against one cause of loss. The fixes are found when the test is
planned, and are matched here with the scenarios that lost lines.
"""

from collections.abc import Iterator, Sequence

from lab.checkers.result import VerdictPart
from lab.deployments.deployment import OTHER_PROGRAM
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


def advise(
    shipper: PlannedShipper, losses: Sequence[str], losses_as_planned: Sequence[str]
) -> list[Advice]:
    """Return advice for every loss, or none if the lab has not read the shipper's config.

    Both lists have names of scenarios. Only those that ran as planned are matched with a fix.
    """
    if shipper.program == OTHER_PROGRAM:
        return []

    advice = list(_known_causes(shipper, losses_as_planned))
    explained = {name for entry in advice for name in entry.scenarios}
    unexplained = [name for name in losses if name not in explained]
    if unexplained:
        advice.append(_advice_without_cause(shipper, unexplained))
    return advice


def can_be_patched(shipper: PlannedShipper, advice: Sequence[Advice]) -> bool:
    """Return whether `lab shipper fix` is worth suggesting for a shipper with this advice."""
    if shipper.program not in PATCHED_PROGRAMS:
        return False
    if _stored_fixes(shipper) is None:  # Only the command itself can tell whether a fix exists.
        return bool(advice)
    return any(entry.lines for entry in advice)


def _stored_fixes(shipper: PlannedShipper) -> Sequence[PlannedFix] | None:
    """Return the fixes in the test's plan, or None if their search has failed or never ran."""
    return shipper.advice.fixes if shipper.advice else None


def _known_causes(shipper: PlannedShipper, losses: Sequence[str]) -> Iterator[Advice]:
    if shipper.program == syslog_ng.PROGRAM:
        yield from _syslog_ng_advice(shipper, losses)
        return

    fixes = _stored_fixes(shipper)
    if fixes is not None:
        yield from _advice_from_fixes(fixes, losses)
    elif shipper.program in PATCHED_PROGRAMS and losses:
        yield Advice(
            scenarios=list(losses),
            cause="This test has stored no fixes for the config.",
            instruction=(
                "Run `lab shipper fix`, which looks for the causes, and makes and proves a patch."
            ),
        )


def _advice_from_fixes(fixes: Sequence[PlannedFix], losses: Sequence[str]) -> Iterator[Advice]:
    for fix in fixes:
        scenarios = [name for name in losses if name in fix.scenarios]
        if scenarios:
            yield Advice(
                scenarios=scenarios,
                cause=fix.cause,
                instruction=_instruction(fix),
                lines=fix.lines,
                note=fix.note,
            )


def _instruction(fix: PlannedFix) -> str:
    if not fix.lines:
        return "No setting that the lab can change prevents this."

    options = "".join(f" --allow {choice}" for choice in fix.choices)
    sentence = (
        f"`lab shipper fix{options}` tries these changes, and puts them into a patch if they help."
    )
    return " ".join([sentence, *describe_choices(fix.choices)])


def _syslog_ng_advice(shipper: PlannedShipper, losses: Sequence[str]) -> Iterator[Advice]:
    """Yield settings to add by hand, because the lab does not patch syslog-ng."""
    for fix in syslog_ng.manual_fixes(kafka=bool(shipper.topics)):
        scenarios = [name for name in losses if name in fix.scenarios]
        if not scenarios:
            continue

        if fix.name in shipper.applied_fixes:
            cause = "The config already has the settings that the lab knows against this loss."
            yield Advice(scenarios=scenarios, cause=cause, instruction=_SEE_LOG, note=fix.note)
        else:
            yield Advice(
                scenarios=scenarios,
                cause=fix.cause,
                instruction="Add these settings to the config.",
                lines=fix.lines,
                note=fix.note,
            )


def _advice_without_cause(shipper: PlannedShipper, scenarios: list[str]) -> Advice:
    cause = "The lab knows no cause of this loss in this config, and no setting that prevents it."

    instruction = _SEE_LOG
    writes_to_kafka = bool(shipper.topics)  # The hardened configs all write to Kafka.
    if writes_to_kafka and shipper.program in (*PATCHED_PROGRAMS, syslog_ng.PROGRAM):
        folder = f"manifests/shippers/{shipper.program}"
        instruction = f"Compare yours with the hardened config in {folder}. {_SEE_LOG}"
    return Advice(scenarios=scenarios, cause=cause, instruction=instruction)
