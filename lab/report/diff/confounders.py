"""Lists what differs besides the experiments of two runs, and could explain their results."""

import math
from dataclasses import astuple

from lab.history.sizing import format_caps
from lab.report.diff.machines import compare_machines
from lab.report.diff.rows import DiffRow
from lab.report.diff.sides import AlignedRun
from lab.report.run.control import CPU_CAP_TOLERANCE_SHARE

COMMIT_CHARACTERS = 8


def find_confounders(first: AlignedRun, second: AlignedRun) -> list[DiffRow]:
    """Return the differences in CPU caps, machines and versions that both runs recorded."""
    rows = [*_differing_caps(first, second), *compare_machines(first, second).rows]

    first_versions = _versions(first)
    second_versions = _versions(second)
    for program, version in first_versions.items():
        other_version = second_versions.get(program, version)
        if version != other_version:
            rows.append(DiffRow(program, version, other_version))
    return rows


def _differing_caps(first: AlignedRun, second: AlignedRun) -> list[DiffRow]:
    first_caps = first.history.sizing.caps
    second_caps = second.history.sizing.caps
    if first_caps is None or second_caps is None:
        return []

    pairs = zip(astuple(first_caps), astuple(second_caps), strict=True)
    if all(math.isclose(a, b, rel_tol=CPU_CAP_TOLERANCE_SHARE) for a, b in pairs):
        return []
    title = "CPU caps of app nodes, core node and Consul"
    return [DiffRow(title, format_caps(first_caps), format_caps(second_caps))]


def _versions(run: AlignedRun) -> dict[str, str]:
    header = run.history.header
    versions = {name: str(version) for name, version in (header.get("versions") or {}).items()}
    if commit := (header.get("git") or {}).get("commit"):
        versions["the lab's commit"] = commit[:COMMIT_CHARACTERS]
    return versions
