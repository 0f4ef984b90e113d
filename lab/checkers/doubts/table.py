"""Lists every doubt.

A *doubt* is something other than the experiment that could explain a result, such as a busy
machine. It makes that result unknown, and a run with a doubt never counts as expected. To add a
doubt, write a function that yields a `Finding` for each instance, and give it a line in `DOUBTS`.

Users see that function's name and docstring in docs/reference/doubts.md. The first paragraph says
when the doubt is raised. The second, if there is one, begins with "It could explain".
"""

import inspect
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from lab.checkers.doubts import completion, faults, gaps, load, machine, speed, time_lapse
from lab.checkers.doubts.finding import Finding
from lab.checkers.doubts.run import MeasuredRun
from lab.core.formatting import unwrap


@dataclass(frozen=True, slots=True)
class Doubt:
    """Declares one doubt.

    Args:
        find: the function that checks a run, and gives the doubt its name and its description.
        is_conditional: a finding is reported only if the verdict depends on a result that it could
            explain. For example, a slow machine is ignored if nothing failed at that time.
        needs_steady_phase: the doubt is not checked in a run whose steady phase never ended.
        is_about_machine: the lab's stored measurement of the machine may be wrong too, so the next
            run measures again.
    """

    find: Callable[[MeasuredRun], Iterable[Finding]]
    is_conditional: bool = False
    needs_steady_phase: bool = True
    is_about_machine: bool = False

    @property
    def name(self) -> str:
        """Return the name that verdict.json uses, such as "late-samples"."""
        return self.find.__name__.replace("_", "-")

    @property
    def description(self) -> str:
        return self._paragraphs()[0]

    @property
    def explains(self) -> str:
        """Return words such as "quiet results", or "" if the docstring has no second paragraph."""
        sentence = " ".join(self._paragraphs()[1:])
        return sentence.removeprefix("It could explain ").removesuffix(".")

    def _paragraphs(self) -> list[str]:
        docstring = inspect.getdoc(self.find) or ""
        return [unwrap(paragraph) for paragraph in docstring.split("\n\n")]


DOUBTS = (
    # The run was cut short, or its faults did not act as planned.
    Doubt(completion.unfinished_run, needs_steady_phase=False),
    Doubt(completion.missing_events, needs_steady_phase=False),
    Doubt(completion.crashed_probe, needs_steady_phase=False),
    Doubt(faults.no_effect, needs_steady_phase=False),
    Doubt(faults.fault_fell_short),
    Doubt(faults.node_not_lost),
    Doubt(faults.node_not_back),
    Doubt(faults.runbook_without_effect),
    Doubt(faults.changed_quota),
    # The machine or the load changed the test.
    Doubt(machine.late_samples, needs_steady_phase=False, is_about_machine=True),
    Doubt(machine.wrong_weights),
    Doubt(machine.saturation, is_conditional=True, is_about_machine=True),
    Doubt(machine.steal_time, is_conditional=True, is_about_machine=True),
    Doubt(speed.faster_machine, is_conditional=True, is_about_machine=True),
    Doubt(speed.slower_machine, is_conditional=True, is_about_machine=True),
    Doubt(load.short_load, is_conditional=True),
    Doubt(time_lapse.harmful_time_lapse),
    # Something was not measured.
    Doubt(gaps.lost_consul_port),
    Doubt(gaps.lost_kubernetes),
    Doubt(gaps.unseen_blast_radius),
    Doubt(completion.nothing_measured, needs_steady_phase=False),
    Doubt(completion.unaccounted_lines, needs_steady_phase=False),
    Doubt(gaps.unknown_limit, needs_steady_phase=False),
    Doubt(gaps.unmeasured_hypothesis),
    Doubt(gaps.unseen_platform),
    Doubt(gaps.unseen_backlog),
    Doubt(speed.unseen_speed),
)
"""All doubts, in the order in which the verdict and the manual list them."""

CRASHED_CHECK = "crashed-check"
"""A check that raises an error gives a doubt with this name, which rules out "held"."""
