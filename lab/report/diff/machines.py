"""Lists what differs between the machines of two runs."""

from statistics import median

from lab.checkers import speed
from lab.checkers.series import steady_values
from lab.core.formatting import number
from lab.core.series import APP_CORES_TARGET
from lab.report.diff.rows import DiffRow, DiffTable
from lab.report.diff.sides import AlignedRun

MACHINES_TITLE = "Machines that differ"

FACT_TITLES = {
    "server": "cluster",
    "cores": "cores",
    "memory_gib": "GiB of memory",
    "machine": "architecture",
    "kernel": "kernel",
    "cgroup": "cgroup",
}
"""These fields of a history's `host` describe the machine, and are the same in all its runs."""


def compare_machines(first: AlignedRun, second: AlignedRun) -> DiffTable:
    """Return what differs between the machines. A fact that one run lacks is not compared."""
    first_facts = _machine_facts(first)
    second_facts = _machine_facts(second)

    rows = []
    for name, title in FACT_TITLES.items():
        first_fact = first_facts.get(name)
        second_fact = second_facts.get(name)
        if first_fact and second_fact and first_fact != second_fact:
            rows.append(DiffRow(title, first_fact, second_fact))

    # Machines with the same facts can still have different CPUs.
    first_ms = _steady_work_ms(first)
    second_ms = _steady_work_ms(second)
    if first_ms and second_ms and speed.describe_change(first_ms, second_ms):
        title = "CPU time for the same work"
        rows.append(DiffRow(title, number(first_ms, "ms"), number(second_ms, "ms")))
    return DiffTable(MACHINES_TITLE, rows)


def _machine_facts(run: AlignedRun) -> dict[str, str]:
    host = run.history.header.get("host")
    if not host:
        return {}

    facts = {name: str(value) for name, value in host.items()}
    # Only a run on an existing cluster records a server.
    facts.setdefault("server", "kind")
    return facts


def _steady_work_ms(run: AlignedRun) -> float | None:
    work_ms = steady_values(run.history.samples(speed.SERIES, APP_CORES_TARGET), run.times)
    return median(work_ms) if work_ms else None
