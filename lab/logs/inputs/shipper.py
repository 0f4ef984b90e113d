"""Finds the shipper's container among the objects, and reads its config through its arguments and mounts."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OTHER_PROGRAM, Object, ShipperInput
from lab.logs.formats.format import Format
from lab.logs.formats.reader import Reader, Surroundings
from lab.logs.formats.settings import Settings
from lab.logs.formats.table import FORMATS, format_named, formats_of_config
from lab.logs.formats.text import TextFile, mistake, section
from lab.logs.formats.tree import Setting
from lab.logs.inputs.config_location import locate_config
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import Draft, pod_spec, title
from lab.logs.inputs.log_access import LogAccess, log_access, mounts_pod_logs
from lab.logs.inputs.other_program import OPTION_EXAMPLE, read_destinations, unset_addresses_of
from lab.logs.inputs.programs import UNKNOWN_PROGRAM, is_other_program, other_program_title, shipper_title
from lab.logs.inputs.services import shipper_at
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.unfilled_values import placeholder_warnings, refuse_guesses
from lab.logs.inputs.unsupported import needs_operator, no_shipper
from lab.logs.inputs.variables import ContainerVariables

_OS_LABEL = "kubernetes.io/os"
_DOCKER_INPUTS = {
    ("filebeat", "docker"): ("reads Docker's JSON files", "`container` or `filestream` with the path /var/log/containers/*.log"),
    ("vector", "docker_logs"): ("reads from the Docker daemon", "`kubernetes_logs`"),
}
"""This has what an input reads, and the input that reads the same logs under containerd."""


class NoOutput(Refused):
    """The config has no output that the lab can serve. For a chart, a misspelt key in the values is the usual cause."""


@dataclass(frozen=True, slots=True, repr=False)
class FoundShipper:
    """Holds the shipper's container, its program, and what its config says. `title` is the name of an `OTHER_PROGRAM`."""

    container: Container
    program: str
    variables: ContainerVariables
    settings: Settings
    files: tuple[TextFile, ...]
    title: str = ""
    tree: Setting | None = None


def read_checked(config_format: Format, paths: Sequence[str], reader: Reader, variables: ContainerVariables, label: str) -> Setting | None:
    """Read a config into the reader's settings, and return its tree if the format has one.

    Raises:
        Refused: it has a mistake or an unfilled value, has no output that the lab can serve, or reads no files.
    """
    try:
        tree = config_format.read_config(paths, reader)
    finally:  # An unfilled value is the true reason for the other errors that it causes.
        reader.settings.warnings += placeholder_warnings(reader.opened)
        refuse_guesses(reader.opened, variables, config_format)
    _check_inputs_and_outputs(reader.settings, config_format, label)
    return tree


def _check_inputs_and_outputs(settings: Settings, config_format: Format, label: str) -> None:
    _refuse_other_outputs(settings, config_format.title, label)
    if not settings.topics and not settings.http_outputs:
        cause = f"the config of {config_format.title} sends its lines to no server"
        raise NoOutput(f"use {label}", cause, f"give the config with production's output, such as {config_format.output_example}")
    if not settings.log_patterns:
        inputs = list(dict.fromkeys(settings.other_inputs))
        for name in (name for name in inputs if (config_format.name, name) in _DOCKER_INPUTS):
            reads, other = _DOCKER_INPUTS[config_format.name, name]
            raise mistake(name, f"the input {name} {reads}, and the lab's nodes run containerd", f"use the input {other}")
        cause = "the config reads no files" + (f"; its only input is {join_with_and(inputs)}" if inputs else "")
        cause += ", and the lab's pods write only to the container runtime's log files"
        raise mistake(inputs[0] if inputs else label, cause, "test the shipper that reads the pods' log files, or add such an input")


def find_shipper(draft: Draft, source: ShipperInput, *, kafka_only: bool) -> FoundShipper:
    """Return the one container that reads log files and sends their lines to a server.

    Raises:
        Refused: there is none or more than one, or it is not in a DaemonSet.
    """
    found, failures = [], []
    for container, config_format in () if is_other_program(source.program) else _candidates(draft, source.program or draft.program):
        if source.destination and _is_on_each_node(container) and log_access(container) > LogAccess.WHOLE_NODE:
            raise _needless_destination(config_format.title)
        try:
            found.append(_read_config(container, config_format, source.image or container.spec["image"], kafka_only=kafka_only))
        except Refused as error:
            failures.append((container, error))
    if on_each_node := [shipper for shipper in found if _is_on_each_node(shipper.container)]:
        if source.destination:
            raise _needless_destination(FORMATS[on_each_node[0].program].title)
        return _only_one(draft, [shipper for shipper in on_each_node if shipper.settings.topics] or on_each_node)
    errors = [error for container, error in failures if _is_on_each_node(container)]
    for container, failure in failures:
        if _is_on_each_node(container) and log_access(container) > LogAccess.WHOLE_NODE:
            raise failure
    others = _log_readers(draft, source, [container.workload for container, _ in failures])
    if others and not (found and max(access for access, _ in others) < LogAccess.CERTAIN):
        return _find_other_program(draft, source, others, kafka_only=kafka_only)
    if found and not any(isinstance(error, NoOutput) for error in errors):
        cause = f"the shipper runs as the {title(found[0].container.workload)}, so it cannot read the logs on every node"
        raise Refused(f"use {draft.label}", cause, "deploy it as a DaemonSet, or give its config file alone, which the lab runs as one")
    raise needs_operator(draft) or next(iter([*errors, *(error for _, error in failures)]), None) or no_shipper(draft)


def _is_on_each_node(container: Container) -> bool:
    return bool(container.workload["kind"] == "DaemonSet")


def _needless_destination(program: str) -> Refused:
    cause = f"the lab takes the destinations of {program} from its config"
    return Refused("use --destination", cause, "leave the option out, or add --program other")


def _only_one(draft: Draft, shippers: list[FoundShipper]) -> FoundShipper:
    """Return the shipper that runs on Linux and mounts the logs, if there is only one."""
    ranks = [(section(one.container.pod, "nodeSelector").get(_OS_LABEL) != "windows", mounts_pod_logs(one.container)) for one in shippers]
    first, *others = (one for one, rank in zip(shippers, ranks, strict=True) if rank == max(ranks))
    if others:
        names = [f"{each.container.spec['name']} in the {title(each.container.workload)}" for each in (first, *others)]
        program = first.program if first.program != OTHER_PROGRAM else other_program_title(first.container.spec["image"]).lower()
        is_distinct = program and all((one.program, one.title) != (first.program, first.title) for one in others)
        advice = f"select one: --program {program.replace(' ', '-')}" if is_distinct else "give the objects of only one DaemonSet"
        raise Refused(f"use {draft.label}", f"it has several shippers: {join_with_and(names)}", advice)
    return first


def _refuse_other_outputs(settings: Settings, program: str, label: str) -> None:
    if settings.other_outputs and not settings.topics and not settings.http_outputs:
        others = "; ".join(f"{other.title} ({other.title.where}): {other.reason}" for other in settings.other_outputs[:3])
        raise NoOutput(f"use {label}", f"{program} has no output that the lab can serve, only {others}", settings.other_outputs[0].advice)


def _log_readers(draft: Draft, source: ShipperInput, skipped: Sequence[Object]) -> list[tuple[LogAccess, Container]]:
    """Return the containers of the other DaemonSets that show that they read logs. With --program, a mount of the whole node will do."""
    workloads = [item for item in draft.objects if item["kind"] == "DaemonSet" and item not in skipped]
    containers = [Container(draft, item, spec) for item in workloads for spec in pod_spec(item)["containers"]]
    least = LogAccess.WHOLE_NODE if source.program else LogAccess.LOG_FOLDER
    return [(access, container) for container in containers if (access := log_access(container)) >= least]


def _find_other_program(
    draft: Draft, source: ShipperInput, readers: Sequence[tuple[LogAccess, Container]], *, kafka_only: bool
) -> FoundShipper:
    """Return the container that is most like a shipper. A sidecar may share its config, but not its other traits."""
    ranked = []
    for access, container in readers:
        variables, files, image = ContainerVariables(container), container.find("/**"), container.spec["image"]
        settings = read_destinations(container, variables, source.destination, Surroundings(shipper_at=partial(shipper_at, container)))
        name = shipper_title(image) or other_program_title("", (file.text for file in files)) or f"{UNKNOWN_PROGRAM} {image}"
        has_output = bool(settings.topics or settings.http_outputs or settings.other_outputs)
        is_named = bool(source.program) and other_program_title(source.program.lower()) == name
        rank = is_named, access, has_output, bool(shipper_title(image)), mounts_pod_logs(container), bool(files)
        ranked.append((rank, FoundShipper(container, OTHER_PROGRAM, variables, settings, tuple(files), name)))
    best = max(rank for rank, _ in ranked)
    shippers = [shipper for rank, shipper in ranked if rank == best]
    first, (_, access, has_output, *_) = shippers[0], best
    if not (has_output and (access == LogAccess.CERTAIN or source.program)) and (error := needs_operator(draft)):
        raise error
    known = f"if it is one of {', '.join(FORMATS)}, name it with --program"
    if kafka_only:
        cause = f"the lab does not read the config of {first.title}, and an experiment needs a config with a Kafka output"
        raise Refused(f"use {draft.label}", cause, f"{known}; otherwise test it with `lab shipper test`")
    expands_variables = first.title != "Alloy" and (first.title != "Promtail" or "expand-env" in str(first.container.spec))
    first.settings.warnings.extend(placeholder_warnings(first.files, expands_variables=expands_variables))
    if not has_output:
        raise _no_url(first, "" if source.program or not first.title.startswith(UNKNOWN_PROGRAM) else f"; or, {known}")
    _refuse_other_outputs(first.settings, first.title, draft.label)
    return _only_one(draft, shippers)


def _no_url(shipper: FoundShipper, further_advice: str) -> NoOutput:
    tried, start = f"use {shipper.container.draft.label}", f"the lab does not read the config of {shipper.title}"
    if names := [one.name for one in unset_addresses_of(shipper.container, shipper.variables)]:
        cause = f"{start}, and the input has no value for its address in {join_with_and(names)}"
        return NoOutput(tried, cause, f"name the kind of server, and the variable gets its URL: {OPTION_EXAMPLE}")
    cause = f"{start}, and finds no well-known URL in its files, arguments and variables"
    return NoOutput(tried, cause, f"name the server as the config has it, such as {OPTION_EXAMPLE}{further_advice}")


def _candidates(draft: Draft, program: str) -> Iterator[tuple[Container, Format]]:
    wanted = format_named(program) if program else None
    workloads = [item for item in draft.objects if item["kind"] in WORKLOAD_KINDS]
    all_containers = [Container(draft, item, spec) for item in workloads for spec in pod_spec(item)["containers"]]
    ranked = []
    for container in all_containers:
        words = " ".join([container.spec["image"].rpartition("/")[2], *container.spec.get("command", ())[:1]])
        by_name = [each for each in FORMATS.values() if each.program_pattern.search(words)]
        by_config = [each for file in container.find("/**") for each in formats_of_config(file.text)]
        formats = [wanted] if wanted else by_name[:1] or ([] if other_program_title(container.spec["image"]) else by_config[:1])
        if not by_name and _shares_config_of_a_shipper(container):
            continue
        # The first candidate's error is shown, so a sidecar that only shares the config's volume comes last.
        has_config = any(formats_of_config(file.text) and file.path in str(container.spec) for file in container.find("/**"))
        ranked += [((container.workload["kind"] != "DaemonSet", each not in by_name, not has_config), container, each) for each in formats]
    yield from ((container, each) for _, container, each in sorted(ranked, key=lambda entry: entry[0]))


def _shares_config_of_a_shipper(container: Container) -> bool:
    """Return whether all its mounted files are also those of a known shipper in its pod, as for a sidecar that reloads the config."""
    keys = set(container.keys().values())
    neighbours = (
        Container(container.draft, container.workload, spec) for spec in container.pod["containers"] if spec is not container.spec
    )
    return bool(keys) and any(shipper_title(one.spec["image"]) and keys <= set(one.keys().values()) for one in neighbours)


def _read_config(container: Container, config_format: Format, image: str, *, kafka_only: bool) -> FoundShipper:
    variables = ContainerVariables(container)
    location = locate_config(container, variables, config_format)
    reader = Reader(config_format.variable_pattern, config_format.image_files, container, variables, location.arguments, image=image)
    reader.working_folder, reader.prefers_working_folder = location.working_folder, bool(config_format.working_folder_options)
    reader.surroundings = Surroundings(kafka_only, partial(shipper_at, container))
    tree = read_checked(config_format, location.paths, reader, variables, container.draft.label)
    reader.settings.warnings += location.warnings
    return FoundShipper(container, config_format.name, variables, reader.settings, tuple(dict.fromkeys(reader.opened)), tree=tree)
