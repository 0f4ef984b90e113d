"""Lists every doubt. A doubt turns the verdicts that it could explain into unknown, and a run that has one is never as expected."""

import inspect
from dataclasses import dataclass

from lab.checkers.doubts import completion, faults, gaps, machine, speed, time_lapse
from lab.checkers.doubts.run import Answer, Check

HELD: tuple[Answer, ...] = ("held",)
"""Such a doubt could hide a failure. A link that fired still counts."""
ANY: tuple[Answer, ...] = ("held", "deviated")


@dataclass(frozen=True, slots=True)
class Doubt:
    """Declares one doubt.

    Args:
        find: the check, which also gives the doubt its name and its description.
        explains: the verdicts that it turns into unknown.
        needs_steady_phase: it is not checked in a run whose steady phase never ended.
        is_about_machine: the calibration may be wrong too, so the next run measures again.
        voids_links: the links that fired say nothing about the platform, so the summary does not tell them.
    """

    find: Check
    explains: tuple[Answer, ...]
    needs_steady_phase: bool = True
    is_about_machine: bool = False
    voids_links: bool = False

    @property
    def name(self) -> str:
        """Return the name that verdict.json uses."""
        return self.find.__name__.replace("_", "-")

    @property
    def description(self) -> str:
        """Return the sentence that says when the doubt is raised."""
        return " ".join((inspect.getdoc(self.find) or "").partition("\n\n")[0].split())


DOUBTS = (
    Doubt(completion.unfinished_run, HELD, needs_steady_phase=False),
    Doubt(completion.missing_events, ANY, needs_steady_phase=False),
    Doubt(completion.crashed_probe, ANY, needs_steady_phase=False),
    Doubt(faults.no_effect, ANY, needs_steady_phase=False),
    Doubt(faults.node_not_lost, ANY),
    Doubt(faults.node_not_back, HELD),
    Doubt(faults.runbook_without_effect, ANY),
    Doubt(faults.changed_quota, ANY),
    Doubt(machine.late_samples, ANY, needs_steady_phase=False, is_about_machine=True),
    Doubt(machine.wrong_weights, ANY),
    Doubt(machine.saturation, ANY, is_about_machine=True, voids_links=True),
    Doubt(machine.steal_time, ANY, is_about_machine=True),
    Doubt(speed.faster_machine, ANY, is_about_machine=True),
    Doubt(speed.slower_machine, ANY, is_about_machine=True),
    Doubt(time_lapse.harmful_time_lapse, ANY, voids_links=True),
    Doubt(gaps.lost_consul_port, ANY, voids_links=True),
    Doubt(gaps.lost_kubernetes, ANY),
    Doubt(gaps.unseen_blast_radius, ANY),
    Doubt(completion.nothing_measured, HELD, needs_steady_phase=False),
    Doubt(completion.unaccounted_lines, HELD, needs_steady_phase=False),
    Doubt(gaps.unknown_limit, HELD, needs_steady_phase=False),
    Doubt(gaps.unmeasured_hypothesis, HELD),
    Doubt(gaps.unseen_platform, HELD),
    Doubt(gaps.unseen_backlog, HELD),
    Doubt(speed.unseen_speed, HELD),
)
CRASHED_CHECK = "crashed-check"
"""A check that raises an error gives a doubt with this name, which rules out both verdicts."""


DOUBTS_BY_NAME = {doubt.name: doubt for doubt in DOUBTS}
