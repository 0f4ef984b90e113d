"""Describes a shipper that was found in an input, and chooses one if the input has several."""

from dataclasses import dataclass

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.deployment import OTHER_PROGRAM
from lab.deployments.formats.settings import Settings
from lab.deployments.formats.text import TextFile, section
from lab.deployments.formats.tree import Setting
from lab.deployments.inputs.discovery import programs
from lab.deployments.inputs.discovery.log_access import mounts_pod_logs
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.draft import Draft, title
from lab.deployments.inputs.objects.variables import ContainerVariables


@dataclass(frozen=True, slots=True, repr=False)
class FoundShipper:
    """Holds the shipper's container, its program, and what its config says."""

    container: Container
    program: str  # Such as "fluent-bit", or `OTHER_PROGRAM` if the config is not parsed.
    variables: ContainerVariables
    settings: Settings
    files: tuple[TextFile, ...]
    title: str = ""  # The name of an `OTHER_PROGRAM`, such as "Alloy".
    tree: Setting | None = None  # The config's syntax tree, if the lab can edit its format.


def choose_one(draft: Draft, shippers: list[FoundShipper]) -> FoundShipper:
    """Choose a shipper. Prefer one that runs on Linux, then one that mounts logs. Refuse a tie."""
    best_rank = max(map(_rank, shippers))
    best = [shipper for shipper in shippers if _rank(shipper) == best_rank]
    if len(best) == 1:
        return best[0]

    tied = [shipper.container for shipper in best]
    names = [f"{container.spec['name']} in the {title(container.workload)}" for container in tied]
    cause = f"it has several shippers: {join_with_and(names)}"
    raise Refused(f"use {draft.label}", cause, _advice_for_tie(*best))


def _rank(shipper: FoundShipper) -> tuple[bool, bool]:
    system = section(shipper.container.pod, "nodeSelector").get("kubernetes.io/os")
    runs_on_linux = system != "windows"
    return runs_on_linux, mounts_pod_logs(shipper.container)


def _advice_for_tie(first: FoundShipper, *rivals: FoundShipper) -> str:
    """Suggest --program if it can tell the first shipper from all others."""
    program = first.program
    if program == OTHER_PROGRAM:  # Its title may be "the program in IMAGE", which is no option.
        program = programs.other_program_title(first.container.spec["image"]).lower()

    has_twin = any((rival.program, rival.title) == (first.program, first.title) for rival in rivals)
    if has_twin or not program:
        return "give the objects of only one DaemonSet"
    return f"select one: --program {program.replace(' ', '-')}"
