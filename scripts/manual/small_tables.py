"""Generates the manual's tables that copy a table of the code.

Each table has its single source in `lab`, so a new doubt, a newly tried destination or a changed
timer reaches the manual without an edit.
"""

from lab.checkers.doubts.table import DOUBTS
from lab.platform import fidelity
from lab.shippers.planning.tried_pairs import TRIED_PAIRS
from scripts.manual.markdown import markdown_table


def doubts_table() -> str:
    """Return the doubts, the reasons for which a run's result may not be trusted."""
    rows = []
    for doubt in DOUBTS:
        name = f"`{doubt.name}`"
        if doubt.is_conditional:
            name += r" \*"
        rows.append((name, doubt.description, doubt.explains))
    return markdown_table(("doubt", "it is raised if", "it could explain"), rows)


def tried_pairs_table() -> str:
    """Return the destinations with which each shipper's program has been tested."""
    programs = dict.fromkeys(program for program, _ in TRIED_PAIRS)

    rows = []
    for program in programs:
        with_faults = _list_destinations(program, "with faults")
        without_faults = _list_destinations(program, "without faults")
        rows.append((program, with_faults, without_faults))

    head = ("program", "has run with faults", "has run without outages and restarts")
    return markdown_table(head, rows)


def _list_destinations(program: str, extent: str) -> str:
    """Return the destinations that a program was tested with to this extent: `kafka`, `loki`."""
    destinations = []
    for (tried_program, destination), tried_extent in TRIED_PAIRS.items():
        if tried_program == program and tried_extent == extent:
            destinations.append(f"`{destination}`")
    return ", ".join(destinations)


def timers_table() -> str:
    """Return the platform's timers that the lab scales, with the default of each."""
    return markdown_table(("timer", "lab (default)"), fidelity.SCALED_TIMERS.items())
