"""Finds the shipper's container among the objects, and reads its config through its arguments and mounts."""

import itertools
import posixpath
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import PurePosixPath

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.shippers.formats.format import Format
from lab.shippers.formats.reader import option_values
from lab.shippers.formats.settings import Settings
from lab.shippers.formats.table import FORMATS, format_named, formats_of_config
from lab.shippers.formats.text import Text, TextFile, mistake
from lab.shippers.inputs.container import Container, projections
from lab.shippers.inputs.draft import Draft, pod_spec, title
from lab.shippers.inputs.shapes import WORKLOAD_KINDS
from lab.shippers.inputs.unsupported import no_shipper, unsupported_shipper
from lab.shippers.inputs.variables import ContainerVariables


class NoKafkaOutput(Refused):
    """The config sends its lines elsewhere. For a chart, a misspelt key in the values is the usual cause."""


@dataclass(frozen=True, slots=True, repr=False)
class FoundShipper:
    """Holds the shipper's container, its program, and what its config says."""

    container: Container
    format: Format
    variables: ContainerVariables
    settings: Settings
    files: tuple[TextFile, ...]


def check_inputs_and_outputs(settings: Settings, config_format: Format, label: str) -> None:
    """Refuse a config that writes no log lines to Kafka, or reads no files."""
    if not settings.topics and settings.other_outputs:
        others = join_with_and([f"{name} ({name.where})" for name in settings.other_outputs[:3]])
        cause = f"the config of {config_format.title} has no Kafka output, only {others}, and other destinations are not supported"
        advice = "test a shipper that writes to Kafka in production; another kind of output has other retries and buffers than yours"
        raise NoKafkaOutput(f"use {label}", cause, advice)
    if not settings.topics:
        cause = f"the config of {config_format.title} has no Kafka output, and sends its lines to no other server"
        raise NoKafkaOutput(f"use {label}", cause, f"give the config with production's output, such as {config_format.kafka_example}")
    if not settings.log_patterns:
        inputs = list(dict.fromkeys(settings.other_inputs))
        cause = "the config reads no files" + (f"; its only input is {join_with_and(inputs)}" if inputs else "")
        cause += ", and the lab's pods write to log files, not to a port or a socket"
        raise mistake(inputs[0] if inputs else label, cause, "test the shipper that reads the pods' log files, or add such an input")


def find_shipper(draft: Draft, program: str, image: str) -> FoundShipper:
    """Return the one container that reads log files and writes to Kafka. `program` and `image` are the user's options.

    Raises:
        Refused: there is none or more than one, or it is not in a DaemonSet.
    """
    found = []
    errors: dict[bool, Refused] = {}  # This has the first error of a DaemonSet, and the first one of another workload.
    for container, config_format in _candidates(draft, program or draft.program):
        try:
            found.append(_read_config(container, config_format, image or container.spec["image"]))
        except Refused as error:
            errors.setdefault(container.workload["kind"] == "DaemonSet", error)
    on_each_node = [shipper for shipper in found if shipper.container.workload["kind"] == "DaemonSet"]
    if len(on_each_node) == 1:
        return on_each_node[0]
    if on_each_node:
        names = [f"{each.container.spec['name']} in the {title(each.container.workload)}" for each in on_each_node]
        raise Refused(f"use {draft.label}", f"it has several shippers: {join_with_and(names)}", "test one at a time; --program selects one")
    if found:
        cause = f"the shipper runs as the {title(found[0].container.workload)}, so it cannot read the logs on every node"
        raise Refused(f"use {draft.label}", cause, "deploy it as a DaemonSet, or give its config file alone, which the lab runs as one")
    raise errors.get(True) or unsupported_shipper(draft) or errors.get(False) or no_shipper(draft)


def _candidates(draft: Draft, program: str) -> Iterator[tuple[Container, Format]]:
    wanted = format_named(program) if program else None
    workloads = [item for item in draft.objects if item["kind"] in WORKLOAD_KINDS]
    all_containers = [Container(draft, item, spec) for item in workloads for spec in pod_spec(item)["containers"]]
    ranked = []
    for container in all_containers:
        words = " ".join([container.spec["image"].rpartition("/")[2], *container.spec.get("command", ())[:1]])
        by_name = [each for each in FORMATS.values() if each.program_pattern.search(words)]
        by_config = [each for file in container.find("/**") for each in formats_of_config(file.text)]
        formats = [wanted] if wanted else by_name[:1] or by_config[:1]
        # The first candidate's error is shown, so a sidecar that only shares the config's volume comes last.
        has_config = any(formats_of_config(file.text) and file.path in str(container.spec) for file in container.find("/**"))
        ranked += [((container.workload["kind"] != "DaemonSet", each not in by_name, not has_config), container, each) for each in formats]
    yield from ((container, each) for _, container, each in sorted(ranked, key=lambda entry: entry[0]))


def _read_config(container: Container, config_format: Format, image: str) -> FoundShipper:
    variables = ContainerVariables(container)
    arguments = _program_arguments(
        [variables.expand(word) for word in [*container.spec.get("command", ()), *container.spec.get("args", ())]]
    )
    folder = container.spec.get("workingDir") or posixpath.dirname(config_format.default_config)
    names = [name.removeprefix("file:") for name in option_values(arguments, config_format.config_options)]
    names += [f"{name}/*" for name in option_values(arguments, config_format.folder_options)]
    names = names or list(filter(None, [variables.get(Text(config_format.config_variable), "", "")]))
    assumed = None if names else _mounted_main_config(container, config_format)
    names = names or [assumed or config_format.default_config]
    paths = [posixpath.normpath(posixpath.join(folder, name)) for name in names]
    for path in paths:
        if not container.find(path):
            raise _config_not_found(container, config_format, path)
    reader = config_format.read_config(paths, container, variables, arguments, container.spec.get("workingDir", "/"), image)
    settings = reader.settings
    if assumed:
        settings.warnings.append(f"No argument names the config, so the lab assumes that the image starts with {assumed}.")
    check_inputs_and_outputs(settings, config_format, container.draft.label)
    return FoundShipper(container, config_format, variables, settings, tuple(dict.fromkeys(reader.opened)))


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
