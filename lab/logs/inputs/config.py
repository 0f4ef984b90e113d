"""Reads a config file with the files that it refers to, and wraps it in a DaemonSet as a chart would."""

import difflib
import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import Object, ShipperInput
from lab.logs.formats.format import Format
from lab.logs.formats.reader import Reader, Surroundings
from lab.logs.formats.settings import Settings
from lab.logs.formats.table import FORMATS, format_named, formats_of_config
from lab.logs.formats.text import TextFile, mistake
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import METADATA_RULES, NODE_STATE_FOLDER, Draft, cluster_role, dns_label, new_object
from lab.logs.inputs.globs import fixed_folder, is_within
from lab.logs.inputs.logs import LINKS_FOLDER, NODE_LOG_FOLDERS
from lab.logs.inputs.manifests import read_text_file
from lab.logs.inputs.programs import is_other_program, other_program_title
from lab.logs.inputs.shipper import read_checked
from lab.logs.inputs.variables import LAB_BROKER, POD_LOG_LINKS, POD_LOGS, STATE_FOLDER, ContainerVariables
from lab.logs.pod_specs import DAEMON_SET_RESOURCES, container_env, daemon_set_spec
from lab.logs.table import SHIPPERS

CONFIG_BYTES_MAX = 900_000
"""All files of a config go into one ConfigMap, which holds at most 1 MiB."""
_LAB_ONLY_VARIABLES = {"LOG_FILE", "LOG_PATTERN", "STATE_DIR"}
"""A config that uses one of these was written for the lab, so a broker from an unknown variable is a spelling mistake."""
_IMAGE_FOLDERS = ("/bin", "/etc", "/lib", "/usr/bin", "/usr/lib", "/usr/share/filebeat", "/var/run", "/fluent-bit/bin", "/fluentd/vendor")
"""A volume at or above one of these folders would hide the program's own files."""


@dataclass(slots=True, repr=False)
class _LocalFiles:
    """Finds the files that a config refers to in its own folder. `found` has them by their paths in the container."""

    folder: Path
    main: TextFile
    found: dict[str, TextFile] = field(default_factory=dict)

    def find(self, pattern: str) -> list[TextFile]:
        if pattern == self.main.path:
            return [self.found.setdefault(pattern, self.main)]
        parts = pattern.strip("/").split("/")
        relative = posixpath.relpath(pattern, posixpath.dirname(self.main.path))
        starts = {relative: posixpath.dirname(self.main.path)}
        if relative.startswith(".."):  # The config may name the place of a file in production, which lies next to it in git.
            tails = range(len(parts) - (len(parts) > 1 and "*" in parts[-1]))
            starts |= {"/".join(parts[index:]): "/" + "/".join(parts[:index]) for index in tails}
        for local, start in starts.items():
            if files := self._read(local, start):
                return files
        return []

    def may_be_in_image(self, path: str) -> bool:  # noqa: ARG002 - The stock images have only the files that their formats list.
        return False

    def missing_object(self, path: str) -> str:  # noqa: ARG002 - A config that comes alone has no mounts.
        return ""

    def _read(self, pattern: str, start: str) -> list[TextFile]:
        files = []
        try:
            matching = sorted(path for path in self.folder.glob(pattern) if path.is_file()) if pattern.strip(".") else []
        except (OSError, ValueError):
            return []
        for local in matching:
            path = posixpath.normpath(posixpath.join(start, local.relative_to(self.folder).as_posix()))
            text = read_text_file(local, str(local), CONFIG_BYTES_MAX).text
            files.append(self.found.setdefault(path, TextFile(path, str(local), text)))
        if sum(len(file.text.encode()) for file in self.found.values()) > CONFIG_BYTES_MAX:
            raise Refused(f"read {self.main.label}", f"its files have more than {CONFIG_BYTES_MAX:,} bytes", "include fewer files")
        return files


@dataclass(frozen=True, slots=True, repr=False)
class InspectedConfig:
    """Holds what a config file says.

    Args:
        settings: its brokers, topics, inputs and state paths.
        files: the config and the files that it refers to, with the paths that they get in the container.
        used_variables: the variables that it reads.
        unknown_variables: those that are neither given nor have a default.
    """

    settings: Settings
    files: tuple[TextFile, ...]
    used_variables: frozenset[str]
    unknown_variables: tuple[str, ...]


def recognise(file: TextFile, program: str) -> Format:
    """Return the format that the user names, or else the one that the text has."""
    if program and not is_other_program(program):
        return format_named(program)
    found, other = formats_of_config(file.text), other_program_title("", [file.text])
    if program or (other and not found):
        cause = f"it is only a config, and the lab does not know how to start {other or 'another program'}"
        raise Refused(f"use {file.label}", cause, "give the chart or the manifests with its DaemonSet")
    if len(found) == 1:
        return found[0]
    if found:
        cause = f"it could be a config of {' or '.join(each.title for each in found)}"
        raise Refused(f"use {file.label}", cause, f"name its program: --program {found[0].name}")
    cause = f"it is neither manifests nor a config of {', '.join(each.title for each in FORMATS.values())}"
    raise Refused(f"use {file.label}", cause if file.text.strip() else "it is empty", "give the shipper's chart, manifests or config")


def inspect_config(path: Path, program: str, variables: Mapping[str, str]) -> InspectedConfig:
    """Read and check a config file as a container with these variables would see it. An empty `program` is recognised.

    Raises:
        Refused: the config is invalid, refers to a missing file, reads no files, or has no Kafka output.
    """
    file = read_text_file(path, str(path), CONFIG_BYTES_MAX)
    return _inspect(file, path.parent, recognise(file, program), variables, kafka_only=True)


def wrap_config(file: TextFile, folder: Path, source: ShipperInput, name: str) -> Draft:
    """Return a DaemonSet that runs a config, with its RBAC objects and a ConfigMap. `folder` has the files that it refers to."""
    config_format, name = recognise(file, source.program), dns_label(name)
    namespace, main_path = source.namespace or f"shipper-{name}", _main_path(file, config_format)
    variables = {"KAFKA": LAB_BROKER, "KAFKA_TOPIC": f"logs-{name}", "STATE_DIR": STATE_FOLDER}
    variables |= {"LOG_FILE": POD_LOGS, "LOG_DIR": LINKS_FOLDER, "LOG_PATTERN": POD_LOG_LINKS}
    given = dict(entry.partition("=")[::2] for entry in source.set_values)
    inspected = _inspect(file, folder, config_format, {"POD_NAME": "*", "NODE_NAME": "*"} | variables | given, kafka_only=False)
    draft = Draft(file.label, name, "config", [], [each.text.encode() for each in inspected.files], config_format.name)
    draft.file_labels = {each.path: each.label for each in inspected.files}
    own = {"CONFIG_FILE": main_path} | ({"FLUENTD_CONF": posixpath.basename(main_path)} if config_format.name == "fluentd" else {})
    spec = _container_spec(config_format, variables | own) | {"workingDir": posixpath.dirname(main_path)}
    if (variant := SHIPPERS.get(name)) and variant.config == file.label:  # A stock config may need its own options.
        spec["command"] = list(variant.command)
    daemon_set = _daemon_set(namespace, name, spec)
    keys = {each.path: f"{index}-{dns_label(posixpath.basename(each.path))}" for index, each in enumerate(inspected.files)}
    config_map = new_object("ConfigMap", namespace, name) | {"data": {keys[each.path]: each.text for each in inspected.files}}
    role = cluster_role(f"shipper-{name}", METADATA_RULES, namespace, name)
    draft.objects = [new_object("ServiceAccount", namespace, name), *role, config_map, daemon_set]
    container = Container(draft, daemon_set, spec)
    container.pod["volumes"] = [{"name": "config", "configMap": {"name": name}}]
    spec["volumeMounts"] = [{"name": "config", "mountPath": path, "subPath": key, "readOnly": True} for path, key in keys.items()]
    for path in NODE_LOG_FOLDERS:
        container.add_mount(path, {"hostPath": {"path": path, "type": "DirectoryOrCreate"}}, readOnly=True)
    draft.substitutions.append(
        f"The config runs in a DaemonSet of the lab, as root, with a memory limit of {DAEMON_SET_RESOURCES['limits']['memory']}, "
        "the node's log folders, and permission to read pods."
    )
    used = {name: value for name, value in variables.items() if name in inspected.used_variables and name not in given}
    draft.substitutions += [f"The variable {name} gets the value {value}." for name, value in used.items()]
    _mount_state(container, inspected.settings)
    return draft


def _main_path(file: TextFile, config_format: Format) -> str:
    """Return the config's path in the container. Fluent Bit and Vector choose the syntax by the file's extension."""
    stem, suffix = posixpath.splitext(config_format.default_config)
    starts = tuple(line.lstrip() for line in file.lines())
    if config_format.name == "fluent-bit":
        suffix = ".conf" if not starts or starts[0].startswith(("[", "@")) else ".yaml"
    elif config_format.name == "vector":
        suffix = (
            ".toml" if file.label.lower().endswith(".toml") or any(line.startswith(("[sources", "[sinks")) for line in starts) else suffix
        )
    return stem + suffix


def _container_spec(config_format: Format, variables: Mapping[str, str]) -> Object:
    stock = SHIPPERS.get(config_format.name)
    env = container_env(variables)
    start = {"command": list(stock.command)} if stock else {"args": list(config_format.arguments)}
    resources = {kind: dict(amounts) for kind, amounts in DAEMON_SET_RESOURCES.items()}
    return {"name": config_format.name, "image": stock.image if stock else config_format.image, **start, "env": env, "resources": resources}


def _daemon_set(namespace: str, name: str, container: Object) -> Object:
    spec = daemon_set_spec(name, {}, {"serviceAccountName": name, "containers": [container]})
    return new_object("DaemonSet", namespace, name, "apps/v1") | {"spec": spec}


def _inspect(file: TextFile, folder: Path, config_format: Format, variables: Mapping[str, str], *, kafka_only: bool) -> InspectedConfig:
    main = TextFile(_main_path(file, config_format), file.label, file.text)
    spec = _container_spec(config_format, {"CONFIG_FILE": main.path, **variables})
    lookup = ContainerVariables(Container(Draft(file.label, "config", "config", [], []), _daemon_set("config", "config", spec), spec))
    files = _LocalFiles(folder, main)
    arguments = [lookup.expand(word) for word in spec.get("command", ())]
    lookup.used.clear()
    reader = Reader(config_format.variable_pattern, config_format.image_files, files, lookup, arguments, posixpath.dirname(main.path))
    reader.image, reader.surroundings, settings = spec["image"], Surroundings(kafka_only), reader.settings
    read_checked(config_format, [main.path], reader, lookup, file.label)
    for name, choice in lookup.chosen.items():
        if choice.role in ("brokers", "topic", "logs") and lookup.used & _LAB_ONLY_VARIABLES:
            meant = {"brokers": "KAFKA", "topic": "KAFKA_TOPIC", "logs": "LOG_FILE"}[choice.role]
            if name.startswith(meant) or difflib.get_close_matches(name, [meant], 1):
                others = join_with_and(sorted(lookup.used & set(variables)))
                cause = f"the config uses the lab's variables ({others}), but the lab has no variable {name}"
                raise mistake(choice.name, cause, f"write {meant}, or give it a value: --set {name}=VALUE")
    return InspectedConfig(settings, tuple(files.found.values()), frozenset(map(str, lookup.used)), tuple(map(str, lookup.chosen)))


def _mount_state(container: Container, settings: Settings) -> None:
    """Keep the folders for offsets and buffers on the node, so that they outlast the pod."""
    draft = container.draft
    folders = {*map(fixed_folder, [*settings.state_files, *(f"{folder}/" for folder in settings.state_folders)])}
    kept = []
    for folder in sorted({STATE_FOLDER, *folders}):
        if any(is_within(needed, folder) for needed in _IMAGE_FOLDERS) or folder in NODE_LOG_FOLDERS:
            cause = f"it keeps offsets or buffers directly in {folder}, where the lab cannot mount a volume"
            raise Refused(f"use {draft.label}", cause, "keep them in a folder of their own, or give the manifests that deploy it")
        on_node = f"{NODE_STATE_FOLDER}/{draft.name}{folder}"
        container.add_mount(folder, {"hostPath": {"path": on_node, "type": "DirectoryOrCreate"}})
        kept += [folder] if folder != STATE_FOLDER or STATE_FOLDER in folders else []
    if kept:
        draft.substitutions.append(f"The state in {join_with_and(kept)} is kept on the node, so it outlasts a pod.")
