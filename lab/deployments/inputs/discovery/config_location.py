"""Finds a program's main config in its container, in the way that the program itself does.

The program's options name the config, or else its variables do, or else the default of its format
applies. Since the lab cannot see an image's own entry point, the last resort is the only mounted
file that looks like the config.
"""

import posixpath
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import NamedTuple

from lab.core.errors import Refused
from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import option_values
from lab.deployments.formats.table import formats_of_config
from lab.deployments.formats.text import Text
from lab.deployments.inputs.discovery.command_line import CommandLine, read_command_line
from lab.deployments.inputs.objects.container import Container, Projection, projections
from lab.deployments.inputs.objects.draft import title
from lab.deployments.inputs.objects.variables import ContainerVariables

_OTHER_PROVIDER = re.compile(r"[a-z][a-z0-9+]+:")
"""The Collector also takes a config from `env:`, `yaml:`, `https:` and other providers."""
_SKIP_CONFIG_OPTIONS = "--program other --destination KIND=URL"
"""With these options the lab runs a shipper without reading its config."""


@dataclass(slots=True, repr=False)
class ConfigLocation:
    """Holds the paths or patterns of the main config files, and warnings about what was assumed."""

    command: CommandLine
    paths: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)


class _Search(NamedTuple):
    """Says where to look for one config: at `paths`, best first, or else for a similar path."""

    paths: list[str]
    is_similar: Callable[[str], bool]


def locate_config(
    container: Container, variables: ContainerVariables, config_format: Format
) -> ConfigLocation:
    """Locate the main config files. Refuse one that is in no ConfigMap or Secret of the input."""
    command = read_command_line(container, variables, config_format)
    location = ConfigLocation(command)
    names = _named_configs(command.arguments, variables, config_format)
    file_names = [name for name in names if not _OTHER_PROVIDER.match(name)]
    providers = [name.partition(":")[0] for name in names if name not in file_names]
    if providers and not file_names:
        raise Refused(
            f"use {container.draft.label}",
            f"{config_format.title} takes its config from `{providers[0]}:`, "
            "and the lab reads only files",
            f"mount the config from a ConfigMap, or leave it unread: {_SKIP_CONFIG_OPTIONS}",
        )
    for provider in providers:
        location.warnings.append(
            f"The lab does not read the part of the config that comes from `{provider}:`."
        )

    if not file_names:
        _add_path(location, _search_for_default(command, config_format), container, config_format)
    for name in file_names:
        _add_path(
            location, _search_for_name(name, command, config_format), container, config_format
        )
    return location


def _add_path(
    location: ConfigLocation, search: _Search, container: Container, config_format: Format
) -> None:
    """Add the first path of a search that exists, or else the only similar one."""
    for path in search.paths:
        if container.find(path):
            location.paths.append(path)
            return

    similar = list(filter(search.is_similar, _mounted_configs(container, config_format)))
    if len(similar) != 1:
        raise _not_found_error(
            container, config_format, search.paths[0], location.command.arguments
        )
    location.paths += similar
    location.warnings.append(
        "No argument has the config's full path, "
        f"so the lab assumes that the image starts with {similar[0]}."
    )


def _named_configs(
    arguments: Sequence[str], variables: ContainerVariables, config_format: Format
) -> list[str]:
    """Return the configs that the options, or else the variables, name. A folder gives `DIR/*`."""
    config_values = option_values(arguments, config_format.config_options)
    files = [value.removeprefix("file:") for value in config_values]
    folders = list(option_values(arguments, config_format.folder_options))
    if not files and not folders:
        files = [
            variables.get(Text(name), role="", default="")
            for name in config_format.config_variables
        ]
        if config_format.folder_variable:
            folders = [variables.get(Text(config_format.folder_variable), role="", default="")]

    takes_comma_lists = bool(config_format.folder_options)  # Only Vector has either.
    if takes_comma_lists:
        files = [name for value in files for name in value.split(",")]
        folders = [name for value in folders for name in value.split(",")]
    return [*filter(None, files), *(f"{folder}/*" for folder in folders if folder)]


def _search_for_name(name: str, command: CommandLine, config_format: Format) -> _Search:
    """Try a relative name in the likeliest folder, then in the default config's, and then in /.

    The likeliest is the one from an option such as --path.config, or else the working folder.
    """
    default_folder = posixpath.dirname(config_format.default_config)

    # "/" is only assumed if the pod sets no working folder, and the image may have another.
    working_folder = "" if command.working_folder == "/" else command.working_folder
    best_folder = _base_folder(command.arguments, config_format) or working_folder or default_folder

    folders = (best_folder, default_folder, "/")
    paths = [posixpath.normpath(posixpath.join(folder, name)) for folder in folders]
    return _Search(paths, is_similar=lambda path: path.endswith(f"/{name}"))


def _search_for_default(command: CommandLine, config_format: Format) -> _Search:
    default_folder, name = posixpath.split(config_format.default_config)
    folder = _base_folder(command.arguments, config_format) or default_folder

    paths = [posixpath.normpath(posixpath.join(folder, name))]
    usual_stems = (PurePosixPath(name).stem, config_format.name)
    return _Search(paths, is_similar=lambda path: PurePosixPath(path).stem in usual_stems)


def _base_folder(arguments: Sequence[str], config_format: Format) -> str:
    """Return the folder that an option sets as the start of relative paths, or an empty text."""
    for option in config_format.base_folder_options:
        if folders := list(option_values(arguments, [option])):
            return folders[0]
    return ""


def _mounted_configs(container: Container, config_format: Format) -> list[str]:
    files = container.files()
    return [file.path for file in files if config_format in formats_of_config(file.text)]


def _not_found_error(
    container: Container, config_format: Format, path: str, arguments: Sequence[str]
) -> Refused:
    tried = f"use {container.draft.label}"
    shipper = f"{config_format.title} in the {title(container.workload)}"
    if config_format.name == "fluent-bit" and any(option_values(arguments, ("-o", "--output"))):
        cause = f"{shipper} has its outputs on the command line, which the lab does not read"
        return Refused(tried, cause, f"add {_SKIP_CONFIG_OPTIONS}")

    reads = f"{shipper} reads its config from {path}"
    if mounted_objects := projections(container.mount_of(path).volume):
        problem, advice = _explain_mount(container, mounted_objects[0])
        return Refused(tried, f"{reads}, but {problem}", advice)

    cause = f"{reads}, which comes from no ConfigMap or Secret, so the lab cannot read it"
    if configs := _mounted_configs(container, config_format):
        advice = (
            f"if it starts with a mounted file, such as {configs[0]}, "
            "name that in the container's args"
        )
    else:
        advice = (
            "mount the config from a ConfigMap, or give the file itself and "
            f"--image {container.spec['image']}; "
            f"or run the image's config unread: {_SKIP_CONFIG_OPTIONS}"
        )
    return Refused(tried, cause, advice)


def _explain_mount(container: Container, mounted: Projection) -> tuple[str, str]:
    """Return why a mounted ConfigMap or Secret does not supply the config, and advice."""
    kind, name, _ = mounted
    if container.draft.find(kind, container.namespace, name) is not None:
        return f"the {kind} {name} has no such file", "correct the argument, the mount or the key"

    problem = (
        f"the input lacks the {kind} {name} that is mounted there, "
        f"in the namespace {container.namespace}"
    )
    return problem, f"add the file that has this {kind}: -f FILE"
