"""Finds the shipper's container among the objects, and reads its config through its arguments and mounts."""

import itertools
import posixpath
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import PurePosixPath

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import OTHER_PROGRAM, ShipperInput
from lab.logs.formats.format import Format
from lab.logs.formats.reader import Reader, Surroundings, option_values
from lab.logs.formats.settings import Settings
from lab.logs.formats.table import FORMATS, format_named, formats_of_config
from lab.logs.formats.text import Text, TextFile, mistake
from lab.logs.formats.tree import Setting
from lab.logs.inputs.container import Container, projections
from lab.logs.inputs.draft import Draft, pod_spec, title
from lab.logs.inputs.other_program import OPTION_EXAMPLE, mounts_pod_logs, read_destinations
from lab.logs.inputs.programs import is_other_program, other_program_title, shipper_title
from lab.logs.inputs.services import shipper_at
from lab.logs.inputs.shapes import WORKLOAD_KINDS
from lab.logs.inputs.unsupported import needs_operator, no_shipper
from lab.logs.inputs.variables import ContainerVariables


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


def check_inputs_and_outputs(settings: Settings, config_format: Format, label: str) -> None:
    """Refuse a config that has no output that the lab can serve, or reads no files."""
    _refuse_other_outputs(settings, config_format.title, label)
    if not settings.topics and not settings.http_outputs:
        cause = f"the config of {config_format.title} sends its lines to no server"
        raise NoOutput(f"use {label}", cause, f"give the config with production's output, such as {config_format.output_example}")
    if not settings.log_patterns:
        inputs = list(dict.fromkeys(settings.other_inputs))
        cause = "the config reads no files" + (f"; its only input is {join_with_and(inputs)}" if inputs else "")
        cause += ", and the lab's pods write to log files, not to a port or a socket"
        raise mistake(inputs[0] if inputs else label, cause, "test the shipper that reads the pods' log files, or add such an input")


def find_shipper(draft: Draft, source: ShipperInput, *, kafka_only: bool) -> FoundShipper:
    """Return the one container that reads log files and sends their lines to a server.

    Raises:
        Refused: there is none or more than one, or it is not in a DaemonSet.
    """
    found = []
    errors: dict[bool, Refused] = {}  # This has the first error of a DaemonSet, and the first one of another workload.
    for container, config_format in () if is_other_program(source.program) else _candidates(draft, source.program or draft.program):
        is_on_each_node = container.workload["kind"] == "DaemonSet"
        if source.destination and is_on_each_node:
            cause = f"the lab takes the destinations of {config_format.title} from its config"
            raise Refused("use --destination", cause, "leave the option out, or add --program other")
        try:
            found.append(_read_config(container, config_format, source.image or container.spec["image"], kafka_only=kafka_only))
        except Refused as error:
            errors.setdefault(is_on_each_node, error)
    on_each_node = [shipper for shipper in found if shipper.container.workload["kind"] == "DaemonSet"]
    if on_each_node:
        return _only_one(draft, [shipper for shipper in on_each_node if shipper.settings.topics] or on_each_node)
    if found and not isinstance(errors.get(True), NoOutput):
        cause = f"the shipper runs as the {title(found[0].container.workload)}, so it cannot read the logs on every node"
        raise Refused(f"use {draft.label}", cause, "deploy it as a DaemonSet, or give its config file alone, which the lab runs as one")
    if True not in errors and any(item["kind"] == "DaemonSet" for item in draft.objects):
        return _find_other_program(draft, source, kafka_only=kafka_only)
    raise errors.get(True) or needs_operator(draft) or errors.get(False) or no_shipper(draft)


def _only_one(draft: Draft, shippers: list[FoundShipper]) -> FoundShipper:
    if len(shippers) > 1:
        names = [f"{each.container.spec['name']} in the {title(each.container.workload)}" for each in shippers]
        raise Refused(f"use {draft.label}", f"it has several shippers: {join_with_and(names)}", "test one at a time; --program selects one")
    return shippers[0]


def _refuse_other_outputs(settings: Settings, program: str, label: str) -> None:
    if settings.other_outputs and not settings.topics and not settings.http_outputs:
        others = "; ".join(f"{other.title} ({other.title.where}): {other.reason}" for other in settings.other_outputs[:3])
        raise NoOutput(f"use {label}", f"{program} has no output that the lab can serve, only {others}", settings.other_outputs[0].advice)


def _find_other_program(draft: Draft, source: ShipperInput, *, kafka_only: bool) -> FoundShipper:
    """Return the container of a DaemonSet that is most like a shipper. A sidecar may share its config, but not its other traits."""
    ranked = []
    for workload in (item for item in draft.objects if item["kind"] == "DaemonSet"):
        for container in (Container(draft, workload, spec) for spec in pod_spec(workload)["containers"]):
            variables, files, image = ContainerVariables(container), container.find("/**"), container.spec["image"]
            settings = read_destinations(container, variables, source.destination, Surroundings(shipper_at=partial(shipper_at, container)))
            name = shipper_title(image) or other_program_title("", (file.text for file in files)) or f"the program in {image}"
            has_output = bool(settings.topics or settings.http_outputs or settings.other_outputs)
            is_named = bool(source.program) and other_program_title(source.program.lower()) == name
            rank = has_output, is_named, mounts_pod_logs(container), bool(shipper_title(image)), bool(files)
            ranked.append((rank, FoundShipper(container, OTHER_PROGRAM, variables, settings, tuple(files), name)))
    best = max(rank for rank, _ in ranked)
    shippers = [shipper for rank, shipper in ranked if rank == best]
    first, known = shippers[0], f"if it is one of {', '.join(FORMATS)}, name it with --program"
    if not best[0] and (error := needs_operator(draft)):
        raise error
    if kafka_only:
        cause = f"the lab does not read the config of {first.title}, and an experiment needs a config with a Kafka output"
        raise Refused(f"use {draft.label}", cause, f"{known}; otherwise test it with `lab shipper test`")
    if not best[0]:
        cause = f"the lab does not read the config of {first.title}, and finds no well-known URL in its files, arguments and variables"
        advice = f"name the server as the config has it, such as {OPTION_EXAMPLE}" + ("" if source.program else f"; or, {known}")
        raise NoOutput(f"use {draft.label}", cause, advice)
    _refuse_other_outputs(first.settings, first.title, draft.label)
    return _only_one(draft, shippers)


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
        # The first candidate's error is shown, so a sidecar that only shares the config's volume comes last.
        has_config = any(formats_of_config(file.text) and file.path in str(container.spec) for file in container.find("/**"))
        ranked += [((container.workload["kind"] != "DaemonSet", each not in by_name, not has_config), container, each) for each in formats]
    yield from ((container, each) for _, container, each in sorted(ranked, key=lambda entry: entry[0]))


def _read_config(container: Container, config_format: Format, image: str, *, kafka_only: bool) -> FoundShipper:
    variables = ContainerVariables(container)
    arguments = _program_arguments(
        [variables.expand(word) for word in [*container.spec.get("command", ()), *container.spec.get("args", ())]]
    )
    folder = container.spec.get("workingDir") or posixpath.dirname(config_format.default_config)
    names = [name.removeprefix("file:") for name in option_values(arguments, config_format.config_options)]
    names += [f"{name}/*" for name in option_values(arguments, config_format.folder_options)]
    names = names or list(filter(None, (variables.get(Text(name), "", "") for name in config_format.config_variables)))
    assumed = None if names else _mounted_main_config(container, config_format)
    names = names or [assumed or config_format.default_config]
    paths = [posixpath.normpath(posixpath.join(folder, name)) for name in names]
    for path in paths:
        if not container.find(path):
            raise _config_not_found(container, config_format, path)
    reader = Reader(config_format.variable_pattern, config_format.image_files, container, variables, arguments, image=image)
    reader.working_folder, reader.surroundings = (
        container.spec.get("workingDir", "/"),
        Surroundings(kafka_only, partial(shipper_at, container)),
    )
    tree = config_format.read_config(paths, reader)
    settings = reader.settings
    if assumed:
        settings.warnings.append(f"No argument names the config, so the lab assumes that the image starts with {assumed}.")
    check_inputs_and_outputs(settings, config_format, container.draft.label)
    return FoundShipper(container, config_format.name, variables, settings, tuple(dict.fromkeys(reader.opened)), tree=tree)


def _mounted_main_config(container: Container, config_format: Format) -> str | None:
    """Return the only mounted file with the usual name of a main config, unless one is at the usual path. Images differ in that path."""
    if container.find(config_format.default_config):
        return None
    stems = (PurePosixPath(config_format.default_config).stem, config_format.name)
    mounted = [file.path for file in container.find("/**") if config_format in formats_of_config(file.text)]
    main = [path for path in mounted if PurePosixPath(path).stem in stems]
    return main[0] if len(main) == 1 else None


def _program_arguments(words: list[str]) -> list[str]:
    """Return the command line, or the words of the script if a shell starts the program."""
    for index, word in enumerate(words):
        if posixpath.basename(word) in ("sh", "ash", "bash", "dash"):
            script = " ".join(itertools.dropwhile(lambda option: option.startswith("-"), words[index + 1 :]))
            return [part.strip("\"';") for part in script.split()]
    return words


def _config_not_found(container: Container, config_format: Format, path: str) -> Refused:
    draft = container.draft
    start = f"{config_format.title} in the {title(container.workload)} reads its config from {path}"
    for kind, name, _ in projections(container.mount_of(path)[2]):
        if draft.find(kind, container.namespace, name) is None:
            advice = f"add it, for example: kubectl --namespace {container.namespace} get daemonset,configmap -o yaml | lab shipper test -"
            return Refused(f"use {draft.label}", f"{start}, but the input lacks the {kind} {name} that is mounted there", advice)
        return Refused(
            f"use {draft.label}", f"{start}, but the {kind} {name} has no such file", "correct the argument, the mount or the key"
        )
    cause = f"{start}, which comes from no ConfigMap or Secret, so the lab cannot read it"
    if mounted := [file.path for file in container.find("/**") if config_format in formats_of_config(file.text)]:
        return Refused(
            f"use {draft.label}", cause, f"if it starts with a mounted file, such as {mounted[0]}, name that in the container's args"
        )
    return Refused(
        f"use {draft.label}", cause, f"mount the config from a ConfigMap, or give the file itself and --image {container.spec['image']}"
    )
