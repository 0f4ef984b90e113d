"""Picks the shipper among containers whose configs the lab cannot parse, such as Grafana Alloy's.

The containers that show signs of reading logs are ranked by how much they resemble a shipper. The
best one runs as it is, and the lab only finds out where it sends its lines.
"""

from collections.abc import Sequence
from functools import partial
from typing import NamedTuple

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.deployment import OTHER_PROGRAM
from lab.deployments.formats.reader import Surroundings
from lab.deployments.formats.table import FORMATS
from lab.deployments.inputs.discovery import programs
from lab.deployments.inputs.discovery.config_checks import NoOutput, refuse_unserved_outputs
from lab.deployments.inputs.discovery.found_shipper import FoundShipper, choose_one
from lab.deployments.inputs.discovery.log_access import LogAccess, log_access, mounts_pod_logs
from lab.deployments.inputs.discovery.placeholders import check_placeholders
from lab.deployments.inputs.discovery.services import shipper_at
from lab.deployments.inputs.discovery.unsupported import operator_error
from lab.deployments.inputs.objects.container import Container, containers_of
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.objects.variables import ContainerVariables
from lab.deployments.inputs.other_programs.other_program import (
    OPTION_EXAMPLE,
    read_destinations,
    unset_addresses_of,
)
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object

_NAME_THE_PROGRAM = f"if it is one of {', '.join(FORMATS)}, name it with --program"


class _Likeness(NamedTuple):
    """Ranks how much a container is like a shipper. An earlier field outweighs all later ones."""

    is_named_by_user: bool
    access: LogAccess
    has_output: bool
    has_known_image: bool
    mounts_logs: bool
    has_files: bool


def log_readers(
    draft: Draft, source: ShipperInput, tried_workloads: Sequence[Object]
) -> list[Container]:
    """Return the containers of the untried DaemonSets that seem to read logs."""
    # With --program, even the weak sign of a mount of the whole node is enough.
    weakest_sign = LogAccess.WHOLE_NODE if source.program else LogAccess.LOG_FOLDER
    containers = containers_of(draft, "DaemonSet")
    untried = [container for container in containers if container.workload not in tried_workloads]
    return [container for container in untried if log_access(container) >= weakest_sign]


def find_other_shipper(
    draft: Draft, source: ShipperInput, readers: Sequence[Container], *, kafka_only: bool
) -> FoundShipper:
    """Return the reader that is most like a shipper, and not a sidecar that shares its config.

    Raises:
        Refused: it has no usable output, or has an equal rival. With `kafka_only` any such shipper
            is refused, because an experiment needs a parsed config.
    """
    likeness, tied = _likeliest([_as_other_program(reader, source) for reader in readers], source)

    # If the signs are weak, an operator in the input is the likelier source of the shipper.
    is_convincing = likeness.has_output and (likeness.access == LogAccess.CERTAIN or source.program)
    if not is_convincing and (error := operator_error(draft)):
        raise error

    # The first is checked before a tie is resolved, so that its own problem is reported first.
    if kafka_only:
        raise Refused(
            f"use {draft.label}",
            f"the lab does not read the config of {tied[0].title}, "
            "and an experiment needs a config with a Kafka output",
            f"{_NAME_THE_PROGRAM}; otherwise test it with `lab shipper test`",
        )
    _check_config(tied[0], source, has_output=likeness.has_output)
    return choose_one(draft, tied)


def _likeliest(
    shippers: Sequence[FoundShipper], source: ShipperInput
) -> tuple[_Likeness, list[FoundShipper]]:
    by_likeness: dict[_Likeness, list[FoundShipper]] = {}
    for shipper in shippers:
        by_likeness.setdefault(_likeness(shipper, source), []).append(shipper)
    highest = max(by_likeness)
    return highest, by_likeness[highest]


def _check_config(shipper: FoundShipper, source: ShipperInput, *, has_output: bool) -> None:
    """Warn of placeholders in the config, and refuse it unless the lab can serve an output."""
    expands = _expands_variables(shipper)
    shipper.settings.warnings.extend(check_placeholders(shipper.files, expands_variables=expands))
    if not has_output:
        raise _no_url_error(shipper, source)
    refuse_unserved_outputs(shipper.settings, shipper.title, shipper.container.draft.label)


def _as_other_program(container: Container, source: ShipperInput) -> FoundShipper:
    variables = ContainerVariables(container)
    files = tuple(container.files())
    surroundings = Surroundings(shipper_at=partial(shipper_at, container))
    settings = read_destinations(container, variables, source.destination, surroundings)

    image = container.spec["image"]
    configs = [file.text for file in files]
    known_title = programs.shipper_title(image) or programs.title_by_config(configs)
    program_title = known_title or f"{programs.UNKNOWN_PROGRAM_PREFIX} {image}"
    return FoundShipper(container, OTHER_PROGRAM, variables, settings, files, program_title)


def _likeness(shipper: FoundShipper, source: ShipperInput) -> _Likeness:
    container = shipper.container
    settings = shipper.settings
    return _Likeness(
        is_named_by_user=programs.other_program_title(source.program.lower()) == shipper.title,
        access=log_access(container),
        has_output=bool(settings.topics or settings.http_outputs or settings.other_outputs),
        has_known_image=bool(programs.shipper_title(container.spec["image"])),
        mounts_logs=mounts_pod_logs(container),
        has_files=bool(shipper.files),
    )


def _expands_variables(shipper: FoundShipper) -> bool:
    """Return whether an other program may replace `${NAME}` in its config by itself."""
    if shipper.title == "Promtail":
        # Its option -config.expand-env may be in the command, the arguments or a variable.
        return "expand-env" in str(shipper.container.spec)
    return shipper.title != "Alloy"


def _no_url_error(shipper: FoundShipper, source: ShipperInput) -> NoOutput:
    tried = f"use {shipper.container.draft.label}"
    unread = f"the lab does not read the config of {shipper.title}"
    if unset := unset_addresses_of(shipper.container, shipper.variables):
        names = join_with_and([address.name for address in unset])
        cause = f"{unread}, and the input has no value for its address in {names}"
        advice = f"name the kind of server, and the variable gets its URL: {OPTION_EXAMPLE}"
        return NoOutput(tried, cause, advice)

    cause = f"{unread}, and finds no well-known URL in its files, arguments and variables"
    advice = f"name the server as the config has it, such as {OPTION_EXAMPLE}"
    if not source.program and shipper.title.startswith(programs.UNKNOWN_PROGRAM_PREFIX):
        advice += f"; or, {_NAME_THE_PROGRAM}"
    return NoOutput(tried, cause, advice)
