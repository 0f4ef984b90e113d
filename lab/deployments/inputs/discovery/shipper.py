"""Finds the shipper's container among an input's objects, and reads its config.

First, each container that may run a program in `FORMATS` is tried with that program's parser. If
that yields a shipper in a DaemonSet, the search ends. Otherwise the remaining DaemonSets that show
signs of reading logs are ranked, and the best one runs as an *other program*, whose config the lab
does not parse. If there is none either, the most telling error is raised.
"""

from functools import partial
from typing import NamedTuple

from lab.core.errors import Refused
from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import Reader, Surroundings
from lab.deployments.formats.table import FORMATS, format_named, formats_of_config
from lab.deployments.inputs.discovery import programs
from lab.deployments.inputs.discovery.config_checks import NoOutput, read_and_check_config
from lab.deployments.inputs.discovery.config_location import locate_config
from lab.deployments.inputs.discovery.found_shipper import FoundShipper, choose_one
from lab.deployments.inputs.discovery.log_access import LogAccess, log_access
from lab.deployments.inputs.discovery.services import shipper_at
from lab.deployments.inputs.discovery.unsupported import no_shipper_error, operator_error
from lab.deployments.inputs.objects.container import Container, containers_of
from lab.deployments.inputs.objects.draft import Draft, title
from lab.deployments.inputs.objects.shapes import WORKLOAD_KINDS
from lab.deployments.inputs.objects.variables import ContainerVariables
from lab.deployments.inputs.other_programs.other_shipper import find_other_shipper, log_readers
from lab.experiments.shipper import ShipperInput


class _Rank(NamedTuple):
    """Ranks how likely a container is the shipper. An earlier field outweighs all later ones."""

    is_in_daemon_set: bool
    is_named_like_program: bool
    refers_to_config: bool  # A sidecar may mount the config without naming it in its spec.


class _RankedContainer(NamedTuple):
    container: Container
    config_format: Format
    rank: _Rank


class _Failure(NamedTuple):
    container: Container
    error: Refused


def find_shipper(draft: Draft, source: ShipperInput, *, kafka_only: bool) -> FoundShipper:
    """Return the one container that reads log files and sends their lines to a server.

    `source` has the user's options. With `kafka_only`, the lab serves no other kind of output.

    Raises:
        Refused: there is none or more than one, or it is not in a DaemonSet.
    """
    parsed, failures = _parse_candidates(draft, source, kafka_only=kafka_only)
    on_each_node = [shipper for shipper in parsed if shipper.container.is_in_daemon_set]
    if on_each_node:
        if source.destination:
            raise _needless_destination_error(FORMATS[on_each_node[0].program])
        with_kafka = [shipper for shipper in on_each_node if shipper.settings.topics]
        return choose_one(draft, with_kafka or on_each_node)

    # A known program that reads the logs is the shipper, even though its config is refused.
    for failure in failures:
        if _reads_logs_on_each_node(failure.container):
            raise failure.error

    tried_workloads = [failure.container.workload for failure in failures]
    readers = log_readers(draft, source, tried_workloads)

    # A shipper that was parsed outside a DaemonSet yields only to one that clearly reads the logs.
    has_certain_reader = any(log_access(reader) == LogAccess.CERTAIN for reader in readers)
    if not readers or (parsed and not has_certain_reader):
        raise _most_telling_error(draft, parsed, failures)
    return find_other_shipper(draft, source, readers, kafka_only=kafka_only)


def _parse_candidates(
    draft: Draft, source: ShipperInput, *, kafka_only: bool
) -> tuple[list[FoundShipper], list[_Failure]]:
    parsed = []
    failures = []
    for container, config_format, _ in _candidates(draft, source):
        if source.destination and _reads_logs_on_each_node(container):
            raise _needless_destination_error(config_format)

        image = source.image or container.spec["image"]
        try:
            parsed.append(_read_config(container, config_format, image, kafka_only=kafka_only))
        except Refused as error:
            failures.append(_Failure(container, error))
    return parsed, failures


def _reads_logs_on_each_node(container: Container) -> bool:
    clear_signs = (LogAccess.LOG_FOLDER, LogAccess.CERTAIN)
    return container.is_in_daemon_set and log_access(container) in clear_signs


def _needless_destination_error(config_format: Format) -> Refused:
    cause = f"the lab takes the destinations of {config_format.title} from its config"
    return Refused("use --destination", cause, "leave the option out, or add --program other")


def _most_telling_error(
    draft: Draft, parsed: list[FoundShipper], failures: list[_Failure]
) -> Refused:
    in_daemon_sets = [error for container, error in failures if container.is_in_daemon_set]
    elsewhere = [error for container, error in failures if not container.is_in_daemon_set]

    # If a DaemonSet only lacks a usable output, advice to deploy another one would mislead.
    if parsed and not any(isinstance(error, NoOutput) for error in in_daemon_sets):
        return Refused(
            f"use {draft.label}",
            f"the shipper runs as the {title(parsed[0].container.workload)}, "
            "so it cannot read the logs on every node",
            "deploy it as a DaemonSet, or give its config file alone, which the lab runs as one",
        )

    errors = in_daemon_sets + elsewhere
    return operator_error(draft) or (errors[0] if errors else no_shipper_error(draft))


def _candidates(draft: Draft, source: ShipperInput) -> list[_RankedContainer]:
    """Return the containers that may run a program in `FORMATS`, beginning with the likeliest."""
    if programs.is_other_program(source.program):
        return []
    program = source.program or draft.program
    option_format = format_named(program) if program else None

    containers = containers_of(draft, *WORKLOAD_KINDS)
    candidates = [_as_candidate(container, option_format) for container in containers]
    return sorted(filter(None, candidates), key=lambda candidate: candidate.rank, reverse=True)


def _as_candidate(container: Container, option_format: Format | None) -> _RankedContainer | None:
    """Tell the program by the user's option, the image or command, or else a mounted config."""
    image = container.spec["image"]
    image_and_command = " ".join([image.rpartition("/")[2], *container.spec.get("command", ())[:1]])
    formats_by_name = [
        known for known in FORMATS.values() if known.program_pattern.search(image_and_command)
    ]
    if not formats_by_name and _shares_config_of_a_shipper(container):
        return None

    configs = [file for file in container.files() if formats_of_config(file.text)]
    if option_format:
        config_format = option_format
    elif formats_by_name:
        config_format = formats_by_name[0]
    elif configs and not programs.other_program_title(image):
        config_format = formats_of_config(configs[0].text)[0]
    else:
        return None

    rank = _Rank(
        is_in_daemon_set=container.is_in_daemon_set,
        is_named_like_program=config_format in formats_by_name,
        refers_to_config=any(file.path in str(container.spec) for file in configs),
    )
    return _RankedContainer(container, config_format, rank)


def _shares_config_of_a_shipper(container: Container) -> bool:
    """Return whether a shipper in the pod mounts all of this container's files (a reloader)."""
    mounted = set(container.keys_by_path().values())
    for spec in container.pod["containers"]:
        if mounted and spec is not container.spec and programs.shipper_title(spec["image"]):
            neighbour = Container(container.draft, container.workload, spec)
            if mounted <= set(neighbour.keys_by_path().values()):
                return True
    return False


def _read_config(
    container: Container, config_format: Format, image: str, *, kafka_only: bool
) -> FoundShipper:
    variables = ContainerVariables(container)
    location = locate_config(container, variables, config_format)

    # The reader collects what the config says in `settings`, and its files in `opened`.
    reader = Reader(
        variable_pattern=config_format.variable_pattern,
        image_files=config_format.image_files,
        files=container,
        variables=variables,
        arguments=location.command.arguments,
        working_folder=location.command.working_folder,
        image=image,
        surroundings=Surroundings(kafka_only, shipper_at=partial(shipper_at, container)),
        prefers_working_folder=bool(config_format.working_folder_options),
    )
    tree = read_and_check_config(
        config_format, location.paths, reader, variables, container.draft.label
    )

    reader.settings.warnings += location.warnings
    files = tuple(dict.fromkeys(reader.opened))
    return FoundShipper(container, config_format.name, variables, reader.settings, files, tree=tree)
