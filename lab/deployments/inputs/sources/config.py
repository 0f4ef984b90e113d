"""Reads a config file that comes without manifests, and wraps it in a DaemonSet as a chart would.

`inspect_config` only reads and checks the config. `wrap_config` also builds the objects that run
it. A config that is written for the lab can use the lab's variables, such as `KAFKA`.
"""

import difflib
import posixpath
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import Reader, Surroundings
from lab.deployments.formats.settings import Settings
from lab.deployments.formats.table import FORMATS, format_named, formats_of_config
from lab.deployments.formats.text import TextFile, mistake
from lab.deployments.inputs.adaptation.permissions import METADATA_RULES, cluster_role
from lab.deployments.inputs.coverage.writer_logs import LINKS_FOLDER, NODE_LOG_FOLDERS
from lab.deployments.inputs.discovery.config_checks import read_and_check_config
from lab.deployments.inputs.discovery.programs import is_other_program, title_by_config
from lab.deployments.inputs.objects.container import Container, node_folder_volume
from lab.deployments.inputs.objects.draft import NODE_STATE_FOLDER, Draft, dns_label, new_object
from lab.deployments.inputs.objects.globs import fixed_folder, is_within
from lab.deployments.inputs.objects.stand_in_values import (
    KNOWN_AT_RUN_TIME,
    LAB_BROKER,
    POD_LOG_LINKS,
    POD_LOGS,
    STATE_FOLDER,
)
from lab.deployments.inputs.objects.variables import ContainerVariables
from lab.deployments.inputs.sources.local_files import CONFIG_BYTES_MAX, LocalFiles
from lab.deployments.inputs.sources.manifests import read_text_file
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import DAEMON_SET_RESOURCES, Object, container_env, daemon_set_spec
from lab.logs.table import SHIPPERS

_LAB_ONLY_VARIABLES = {"LOG_FILE", "LOG_PATTERN", "STATE_DIR"}
"""A config that uses one of these was written for the lab, so a similar name is a misspelling."""
_LAB_VARIABLE_BY_ROLE = {"brokers": "KAFKA", "topic": "KAFKA_TOPIC", "logs": "LOG_FILE"}
"""For an unset variable with one of these uses, such as `brokers`, the lab has its own."""
_SYSTEM_FOLDERS = ("/bin", "/etc", "/lib", "/usr/bin", "/usr/lib", "/var/run")
_IMAGE_FOLDERS = (*_SYSTEM_FOLDERS, "/usr/share/filebeat", "/fluent-bit/bin", "/fluentd/vendor")
"""A volume at or above one of these folders would hide the program's own files."""


@dataclass(frozen=True, slots=True, repr=False)
class InspectedConfig:
    """Holds what a config file says."""

    settings: Settings
    files: tuple[TextFile, ...]  # The config and its includes, with their paths in the container.
    used_variables: frozenset[str]
    unknown_variables: tuple[str, ...]  # Used, but neither given nor with a default.


def inspect_config(path: Path, program: str, variables: Mapping[str, str]) -> InspectedConfig:
    """Read and check a config file as a container with these variables would see it.

    If `program` is empty, it is recognised from the text.

    Raises:
        Refused: the config is invalid, refers to a missing file, reads no files, or has no
            Kafka output.
    """
    file = read_text_file(path, str(path), CONFIG_BYTES_MAX)
    return _inspect(file, path.parent, _recognise_format(file, program), variables, kafka_only=True)


def wrap_config(file: TextFile, folder: Path, source: ShipperInput, name: str) -> Draft:
    """Return a DaemonSet that runs a config, with its RBAC objects and a ConfigMap.

    `folder` has the files that the config refers to, and `name` becomes the deployment's name.
    """
    config_format = _recognise_format(file, source.program)
    name = dns_label(name)
    lab_variables = {
        "KAFKA": LAB_BROKER,
        "KAFKA_TOPIC": f"logs-{name}",
        "STATE_DIR": STATE_FOLDER,
        "LOG_FILE": POD_LOGS,
        "LOG_DIR": LINKS_FOLDER,
        "LOG_PATTERN": POD_LOG_LINKS,
    }
    pod_variables = {"POD_NAME": KNOWN_AT_RUN_TIME, "NODE_NAME": KNOWN_AT_RUN_TIME}

    # The values of --set are only needed to read the config. `load.py` sets them in the pod.
    assignments = [assignment.partition("=") for assignment in source.set_values]
    user_variables = {variable: value for variable, _, value in assignments}
    environment = pod_variables | lab_variables | user_variables
    inspected = _inspect(file, folder, config_format, environment, kafka_only=False)

    content = [part.text.encode() for part in inspected.files]
    draft = Draft(file.label, name, kind="config", content=content, program=config_format.name)
    draft.file_labels = {part.path: part.label for part in inspected.files}
    spec = _spec_for_config(file, config_format, name, lab_variables)
    container = _add_objects(draft, source.namespace or f"shipper-{name}", spec, inspected.files)
    _mount_node_logs(container)

    for variable, value in lab_variables.items():
        if variable in inspected.used_variables and variable not in user_variables:
            draft.substitutions.append(f"The variable {variable} gets the value {value}.")
    _mount_state(container, inspected.settings)
    return draft


def _recognise_format(file: TextFile, program: str) -> Format:
    """Return the format that the user names with --program, or else the one that the text has."""
    if is_other_program(program):
        raise _cannot_start_error(file)
    if program:
        return format_named(program)

    formats = formats_of_config(file.text)
    if len(formats) == 1:
        return formats[0]

    tried = f"use {file.label}"
    if formats:
        titles = " or ".join(candidate.title for candidate in formats)
        advice = f"name its program: --program {formats[0].name}"
        raise Refused(tried, f"it could be a config of {titles}", advice)
    if title_by_config([file.text]):
        raise _cannot_start_error(file)

    advice = "give the shipper's chart, manifests or config"
    if not file.text.strip():
        raise Refused(tried, "it is empty", advice)
    titles = ", ".join(known.title for known in FORMATS.values())
    raise Refused(tried, f"it is neither manifests nor a config of {titles}", advice)


def _cannot_start_error(file: TextFile) -> Refused:
    program = title_by_config([file.text]) or "another program"
    cause = f"it is only a config, and the lab does not know how to start {program}"
    advice = "give the chart or the manifests with its DaemonSet"
    return Refused(f"use {file.label}", cause, advice)


def _inspect(
    file: TextFile,
    folder: Path,
    config_format: Format,
    environment: Mapping[str, str],
    *,
    kafka_only: bool,
) -> InspectedConfig:
    main = TextFile(_path_in_container(file, config_format), file.label, file.text)
    files = LocalFiles(folder, main)

    spec = _default_spec_of_program(config_format, {"CONFIG_FILE": main.path, **environment})
    variables = _variables_of(spec, file.label)
    arguments = [variables.expand(word) for word in spec.get("command", ())]
    variables.used.clear()  # Only the variables of the config count, not those of the command.

    # Reading fills in `reader.settings`, and notes the files and variables that the config uses.
    reader = Reader(
        variable_pattern=config_format.variable_pattern,
        image_files=config_format.image_files,
        files=files,
        variables=variables,
        arguments=arguments,
        working_folder=posixpath.dirname(main.path),
        image=spec["image"],
        surroundings=Surroundings(kafka_only),
    )
    read_and_check_config(config_format, [main.path], reader, variables, file.label)
    if variables.used & _LAB_ONLY_VARIABLES:
        _refuse_misspelt_variables(variables, environment)

    return InspectedConfig(
        reader.settings,
        tuple(files.files_by_path.values()),
        used_variables=frozenset(map(str, variables.used)),
        unknown_variables=tuple(map(str, variables.chosen)),
    )


def _variables_of(spec: Object, label: str) -> ContainerVariables:
    """Return the variables of a container that is in no workload yet, by giving it a dummy one."""
    name = "config"
    draft = Draft(label, name, kind="config")
    workload = _daemon_set(namespace=name, name=name, container=spec)
    return ContainerVariables(Container(draft, workload, spec))


def _refuse_misspelt_variables(
    variables: ContainerVariables, environment: Mapping[str, str]
) -> None:
    """Refuse an unset variable that resembles one of the lab's, as KAFKA_BROKERS does."""
    for name, choice in variables.chosen.items():  # The lab has chosen values for the unset ones.
        meant = _LAB_VARIABLE_BY_ROLE.get(choice.role)
        if meant and (name.startswith(meant) or difflib.get_close_matches(name, [meant], 1)):
            used = join_with_and(sorted(variables.used & set(environment)))
            raise mistake(
                choice.name,  # This string knows the line that uses the variable.
                f"the config uses the lab's variables ({used}), but the lab has no variable {name}",
                f"write {meant}, or give it a value: --set {name}=VALUE",
            )


def _path_in_container(file: TextFile, config_format: Format) -> str:
    """Return the path at which the program expects its config, with a fitting extension."""
    stem, suffix = posixpath.splitext(config_format.default_config)
    lines = [line.lstrip() for line in file.lines()]

    # Fluent Bit and Vector choose the syntax by the file's extension.
    if config_format.name == "fluent-bit":
        is_classic = not lines or lines[0].startswith(("[", "@"))
        suffix = ".conf" if is_classic else ".yaml"
    elif config_format.name == "vector":
        has_toml_table = any(line.startswith(("[sources", "[sinks")) for line in lines)
        if has_toml_table or file.label.lower().endswith(".toml"):
            suffix = ".toml"
    return stem + suffix


def _spec_for_config(
    file: TextFile, config_format: Format, name: str, lab_variables: Mapping[str, str]
) -> Object:
    """Return the container that runs this config, still without mounts."""
    main_path = _path_in_container(file, config_format)
    variables = {**lab_variables, "CONFIG_FILE": main_path}
    if config_format.name == "fluentd":
        variables["FLUENTD_CONF"] = posixpath.basename(main_path)

    spec = _default_spec_of_program(config_format, variables)
    spec["workingDir"] = posixpath.dirname(main_path)

    # If this is the file of a stock shipper, such as otel-collector-lossless, it may need options.
    stock = SHIPPERS.get(name)
    if stock and stock.config == file.label:
        spec["command"] = list(stock.command)
    return spec


def _default_spec_of_program(config_format: Format, variables: Mapping[str, str]) -> Object:
    """Return a container for a program, with the image and command that the lab has for it."""
    spec: Object = {"name": config_format.name}
    if stock := SHIPPERS.get(config_format.name):
        spec.update(image=stock.image, command=list(stock.command))
    else:
        spec.update(image=config_format.image, args=list(config_format.arguments))

    spec["env"] = container_env(variables)
    spec["resources"] = {kind: dict(amounts) for kind, amounts in DAEMON_SET_RESOURCES.items()}
    return spec


def _daemon_set(namespace: str, name: str, container: Object) -> Object:
    spec = daemon_set_spec(name, {}, {"serviceAccountName": name, "containers": [container]})
    return new_object("DaemonSet", namespace, name, "apps/v1") | {"spec": spec}


def _add_objects(
    draft: Draft, namespace: str, spec: Object, files: Sequence[TextFile]
) -> Container:
    """Fill an empty draft with a DaemonSet of this container, which mounts these config files."""
    name = draft.name
    config_map = new_object("ConfigMap", namespace, name) | {"data": {}}
    spec["volumeMounts"] = []
    for index, file in enumerate(files):
        key = f"{index}-{dns_label(posixpath.basename(file.path))}"
        config_map["data"][key] = file.text
        mount = {"name": "config", "mountPath": file.path, "subPath": key, "readOnly": True}
        spec["volumeMounts"].append(mount)

    account = new_object("ServiceAccount", namespace, name)
    role_and_binding = cluster_role(f"shipper-{name}", METADATA_RULES, namespace, name)
    daemon_set = _daemon_set(namespace, name, spec)
    draft.objects = [account, *role_and_binding, config_map, daemon_set]

    container = Container(draft, daemon_set, spec)
    container.pod["volumes"] = [{"name": "config", "configMap": {"name": name}}]
    return container


def _mount_node_logs(container: Container) -> None:
    for path in NODE_LOG_FOLDERS:
        container.add_mount(path, node_folder_volume(path), readOnly=True)

    memory_limit = DAEMON_SET_RESOURCES["limits"]["memory"]
    container.draft.substitutions.append(
        "The config runs in a DaemonSet of the lab, as root, with a memory limit of "
        f"{memory_limit}, the node's log folders, and permission to read pods."
    )


def _mount_state(container: Container, settings: Settings) -> None:
    """Keep the folders for offsets and buffers on the node, so that they outlast the pod."""
    draft = container.draft
    used_folders = {fixed_folder(file) for file in settings.state_files}
    # Without the slash, a folder's last part would be taken for a file's name.
    used_folders |= {fixed_folder(f"{folder}/") for folder in settings.state_folders}

    for folder in sorted({STATE_FOLDER, *used_folders}):
        hides_image = any(is_within(needed, folder) for needed in _IMAGE_FOLDERS)
        if hides_image or folder in NODE_LOG_FOLDERS:
            raise Refused(
                f"use {draft.label}",
                f"it keeps offsets or buffers directly in {folder}, "
                "where the lab cannot mount a volume",
                "keep them in a folder of their own, or give the manifests that deploy it",
            )
        container.add_mount(folder, node_folder_volume(f"{NODE_STATE_FOLDER}/{draft.name}{folder}"))

    if used_folders:
        folders = join_with_and(sorted(used_folders))
        draft.substitutions.append(
            f"The state in {folders} is kept on the node, so it outlasts a pod."
        )
