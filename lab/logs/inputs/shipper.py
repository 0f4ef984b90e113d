"""Finds the shipper's container among an input's objects, and reads its config.

First, each container that may run a program in `FORMATS` is tried with that program's parser. If
that yields a shipper in a DaemonSet, the search ends. Otherwise the remaining DaemonSets that show
signs of reading logs are ranked, and the best one runs as an *other program*, whose config the lab
does not parse. If there is none either, the most telling error is raised.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OTHER_PROGRAM, Object, ShipperInput
from lab.logs.formats.format import Format
from lab.logs.formats.reader import Reader, Surroundings
from lab.logs.formats.settings import Settings
from lab.logs.formats.table import FORMATS, format_named, formats_of_config
from lab.logs.formats.text import TextFile, section
from lab.logs.formats.tree import Setting
from lab.logs.inputs import programs
from lab.logs.inputs.config_checks import NoOutput, read_checked, refuse_unserved_outputs
from lab.logs.inputs.config_location import locate_config
from lab.logs.inputs.container import Container, containers_of
from lab.logs.inputs.draft import Draft, title
from lab.logs.inputs.log_access import LogAccess, log_access, mounts_pod_logs
from lab.logs.inputs.other_program import OPTION_EXAMPLE, read_destinations, unset_addresses_of
from lab.logs.inputs.services import shipper_at
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.unfilled_values import placeholder_warnings
from lab.logs.inputs.unsupported import no_shipper_error, operator_error
from lab.logs.inputs.variables import ContainerVariables

_NAME_THE_PROGRAM = f"if it is one of {', '.join(FORMATS)}, name it with --program"


@dataclass(frozen=True, slots=True, repr=False)
class FoundShipper:
    """Holds the shipper's container, its program, and what its config says.

    `title` names a program whose config is not parsed (`OTHER_PROGRAM`), and is otherwise empty.
    `tree` is the config's syntax tree, or None if the lab cannot edit this format.
    """

    container: Container
    program: str
    variables: ContainerVariables
    settings: Settings
    files: tuple[TextFile, ...]
    title: str = ""
    tree: Setting | None = None


class _Likeness(NamedTuple):
    """Ranks how much a container is like a shipper. An earlier field outweighs all later ones."""

    is_named_by_user: bool
    access: LogAccess
    has_output: bool
    has_known_image: bool
    mounts_logs: bool
    has_files: bool


def find_shipper(draft: Draft, source: ShipperInput, *, kafka_only: bool) -> FoundShipper:
    """Return the one container that reads log files and sends their lines to a server.

    Raises:
        Refused: there is none or more than one, or it is not in a DaemonSet.
    """
    parsed = []
    failures = []
    for container, config_format in _candidates(draft, source):
        if source.destination and _reads_logs_on_each_node(container):
            raise _needless_destination_error(config_format)
        image = source.image or container.spec["image"]
        try:
            parsed.append(_read_config(container, config_format, image, kafka_only=kafka_only))
        except Refused as error:
            failures.append((container, error))

    on_each_node = [shipper for shipper in parsed if shipper.container.is_in_daemon_set]
    if on_each_node:
        if source.destination:
            raise _needless_destination_error(FORMATS[on_each_node[0].program])
        with_kafka = [shipper for shipper in on_each_node if shipper.settings.topics]
        return _choose_one(draft, with_kafka or on_each_node)

    # A known program that reads the logs is the shipper, even though its config is refused.
    for container, failure in failures:
        if _reads_logs_on_each_node(container):
            raise failure

    # If a shipper was parsed outside a DaemonSet, another program must clearly read the logs.
    readers = _log_readers(draft, source, [container.workload for container, _ in failures])
    is_certain = any(log_access(reader) == LogAccess.CERTAIN for reader in readers)
    if is_certain or (readers and not parsed):
        return _find_other_program(draft, source, readers, kafka_only=kafka_only)
    raise _most_telling_error(draft, parsed, failures)


def _reads_logs_on_each_node(container: Container) -> bool:
    return container.is_in_daemon_set and log_access(container) > LogAccess.WHOLE_NODE


def _needless_destination_error(config_format: Format) -> Refused:
    cause = f"the lab takes the destinations of {config_format.title} from its config"
    return Refused("use --destination", cause, "leave the option out, or add --program other")


def _most_telling_error(
    draft: Draft, parsed: list[FoundShipper], failures: list[tuple[Container, Refused]]
) -> Refused:
    errors = [error for container, error in failures if container.is_in_daemon_set]
    if parsed and not any(isinstance(error, NoOutput) for error in errors):
        return Refused(
            f"use {draft.label}",
            f"the shipper runs as the {title(parsed[0].container.workload)}, "
            "so it cannot read the logs on every node",
            "deploy it as a DaemonSet, or give its config file alone, which the lab runs as one",
        )

    errors += [error for _, error in failures]
    return operator_error(draft) or (errors[0] if errors else no_shipper_error(draft))


def _candidates(draft: Draft, source: ShipperInput) -> list[tuple[Container, Format]]:
    """Return the containers that may run a program in `FORMATS`, beginning with the likeliest."""
    if programs.is_other_program(source.program):
        return []
    program = source.program or draft.program
    wanted = [format_named(program)] if program else []

    ranked = []
    for container in containers_of(draft, *WORKLOAD_KINDS):
        image = container.spec["image"]
        names = " ".join([image.rpartition("/")[2], *container.spec.get("command", ())[:1]])
        by_name = [known for known in FORMATS.values() if known.program_pattern.search(names)]
        if not by_name and _shares_config_of_a_shipper(container):
            continue

        configs = [file for file in container.files() if formats_of_config(file.text)]
        formats = wanted or by_name
        if not formats and configs and not programs.other_program_title(image):
            formats = formats_of_config(configs[0].text)
        if formats:
            # The first candidate's error is shown, so a sidecar that only mounts a config is last.
            names_config = any(file.path in str(container.spec) for file in configs)
            rank = (container.is_in_daemon_set, formats[0] in by_name, names_config)
            ranked.append((rank, container, formats[0]))

    ranked.sort(key=lambda entry: entry[0], reverse=True)
    return [(container, config_format) for _, container, config_format in ranked]


def _shares_config_of_a_shipper(container: Container) -> bool:
    """Return whether a shipper in the pod mounts all of this container's files (a reloader)."""
    keys = set(container.keys().values())
    for spec in container.pod["containers"]:
        if keys and spec is not container.spec and programs.shipper_title(spec["image"]):
            neighbour = Container(container.draft, container.workload, spec)
            if keys <= set(neighbour.keys().values()):
                return True
    return False


def _read_config(
    container: Container, config_format: Format, image: str, *, kafka_only: bool
) -> FoundShipper:
    variables = ContainerVariables(container)
    location = locate_config(container, variables, config_format)
    reader = Reader(
        config_format.variable_pattern,
        config_format.image_files,
        container,
        variables,
        location.arguments,
        location.working_folder,
        image,
        Surroundings(kafka_only, partial(shipper_at, container)),
        prefers_working_folder=bool(config_format.working_folder_options),
    )
    tree = read_checked(config_format, location.paths, reader, variables, container.draft.label)

    reader.settings.warnings += location.warnings
    files = tuple(dict.fromkeys(reader.opened))
    return FoundShipper(container, config_format.name, variables, reader.settings, files, tree=tree)


def _choose_one(draft: Draft, shippers: list[FoundShipper]) -> FoundShipper:
    """Return the shipper that runs on Linux and mounts the logs. Refuse a tie."""

    def rank(shipper: FoundShipper) -> tuple[bool, bool]:
        system = section(shipper.container.pod, "nodeSelector").get("kubernetes.io/os")
        return system != "windows", mounts_pod_logs(shipper.container)

    best_rank = max(map(rank, shippers))
    first, *rivals = [shipper for shipper in shippers if rank(shipper) == best_rank]
    if not rivals:
        return first

    program = first.program
    if program == OTHER_PROGRAM:
        program = programs.other_program_title(first.container.spec["image"]).lower()
    is_alike = any((rival.program, rival.title) == (first.program, first.title) for rival in rivals)
    advice = "give the objects of only one DaemonSet"
    if program and not is_alike:
        advice = f"select one: --program {program.replace(' ', '-')}"

    tied = [shipper.container for shipper in (first, *rivals)]
    names = [f"{container.spec['name']} in the {title(container.workload)}" for container in tied]
    raise Refused(f"use {draft.label}", f"it has several shippers: {join_with_and(names)}", advice)


def _log_readers(draft: Draft, source: ShipperInput, skipped: Sequence[Object]) -> list[Container]:
    """Return the DaemonSets' containers that seem to read logs. --program accepts weaker signs."""
    access_min = LogAccess.WHOLE_NODE if source.program else LogAccess.LOG_FOLDER
    containers = containers_of(draft, "DaemonSet")
    untried = [container for container in containers if container.workload not in skipped]
    return [container for container in untried if log_access(container) >= access_min]


def _find_other_program(
    draft: Draft, source: ShipperInput, readers: Sequence[Container], *, kafka_only: bool
) -> FoundShipper:
    """Return the reader that is most like a shipper, and not a sidecar that shares its config."""
    by_likeness: dict[_Likeness, list[FoundShipper]] = {}
    for container in readers:
        shipper = _as_other_program(container, source)
        by_likeness.setdefault(_likeness(shipper, source), []).append(shipper)
    best = max(by_likeness)
    first = by_likeness[best][0]

    is_convincing = best.has_output and (best.access == LogAccess.CERTAIN or source.program)
    if not is_convincing and (error := operator_error(draft)):
        raise error
    if kafka_only:
        raise Refused(
            f"use {draft.label}",
            f"the lab does not read the config of {first.title}, "
            "and an experiment needs a config with a Kafka output",
            f"{_NAME_THE_PROGRAM}; otherwise test it with `lab shipper test`",
        )

    expands = _expands_variables(first)
    first.settings.warnings.extend(placeholder_warnings(first.files, expands_variables=expands))
    if not best.has_output:
        raise _no_url_error(first, source)
    refuse_unserved_outputs(first.settings, first.title, draft.label)
    return _choose_one(draft, by_likeness[best])


def _as_other_program(container: Container, source: ShipperInput) -> FoundShipper:
    variables = ContainerVariables(container)
    files = tuple(container.files())
    surroundings = Surroundings(shipper_at=partial(shipper_at, container))
    settings = read_destinations(container, variables, source.destination, surroundings)

    image = container.spec["image"]
    configs = [file.text for file in files]
    known_title = programs.shipper_title(image) or programs.other_program_title("", configs)
    program_title = known_title or f"{programs.UNKNOWN_PROGRAM} {image}"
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
    if not source.program and shipper.title.startswith(programs.UNKNOWN_PROGRAM):
        advice += f"; or, {_NAME_THE_PROGRAM}"
    return NoOutput(tried, cause, advice)
