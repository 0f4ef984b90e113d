"""Renders a release of a helmfile (https://helmfile.readthedocs.io).

The lab reads a plain helmfile itself. One with templates or includes first goes through the user's
`helmfile build`, which prints it as plain *states*, one for each included file.
"""

import json
import os
import re
from pathlib import Path
from typing import Any, Literal, NamedTuple

from pydantic import Field

from lab.adapters import shell
from lab.core.credentials import without_login
from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile, section
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.sources.manifests import RENDER_TIMEOUT_S, read_text_file, shown_path
from lab.deployments.inputs.sources.overlay import exists
from lab.deployments.inputs.sources.release import Origin, Release, inline_values
from lab.deployments.inputs.wrappers.candidates import Candidate
from lab.deployments.inputs.wrappers.fields import Fields
from lab.deployments.inputs.wrappers.renderer import Renderer

HELMFILE_NAMES = ("helmfile.yaml", "helmfile.yml", "helmfile.yaml.gotmpl", "helmfile.d")
_NEEDS_HELMFILE = re.compile(
    r"\{\{|\.gotmpl|^(?:bases|helmfiles):|^[ -]+(?:inherit|condition|\w+Template):"
)
"""This matches a line with a template, an include or a condition, which only helmfile can read."""
_RELEASE_WITH_CHART = re.compile(r"(?m)^releases:[^\n]*\n(?:[ #-].*\n|\n)*?[ -]+chart:")
"""This matches `releases:` if one of the indented lines below it has the key `chart`."""
_UNSUPPORTED_FIELDS = (
    "secrets",
    "jsonPatches",
    "strategicMergePatches",
    "transformers",
    "postRenderer",
    "dependencies",
)


class _Setting(Fields):
    name: str
    value: Any = ""
    values: list[Any] = []
    file: str = ""


class _ReleaseSpec(Fields):
    name: str
    chart: str
    version: str = ""
    namespace: str = ""
    values: list[str | dict[str, Any]] = []
    settings: list[_Setting] = Field([], alias="set")
    set_string: list[_Setting] = []
    missing_file_handler: Literal["Error", "Warn", "Info", "Debug"] | None = None


class _Repository(Fields):
    name: str
    url: str = ""
    oci: bool = False


class _State(Fields):
    namespace: str = ""
    repositories: list[_Repository] = []
    releases: list[dict[str, Any]] = []
    missing_file_handler: str = "Error"
    environment_values: dict[str, Any] = Field({}, alias="renderedvalues")

    def installs(self, raw_release: dict[str, Any]) -> bool:
        """Return whether a release is enabled. A `condition` such as logs.enabled must be true."""
        if raw_release.get("installed") is False:
            return False
        *parents, key = str(raw_release.get("condition") or "").split(".")
        if not key:  # There is no condition.
            return True
        return section(self.environment_values, *parents).get(key) is True


class _StateFile(NamedTuple):
    """Holds a state, and the folder in which its relative paths start."""

    folder: Path
    state: _State


class _ListedRelease(NamedTuple):
    """Holds a release before validation, so that a mistake in another release does no harm."""

    state_file: _StateFile
    raw: dict[str, Any]


def is_helmfile(file: TextFile) -> bool:
    """Return whether a file is a helmfile. Some values have `releases` too, but without a chart."""
    if not re.search(r"(?m)^(?:releases|helmfiles|bases):", file.text):
        return False
    has_name = re.fullmatch(r"helmfile.*\.(?:ya?ml|gotmpl)", Path(file.label).name.lower())
    return bool(has_name or _RELEASE_WITH_CHART.search(file.text))


def render_helmfile(path: Path, file: TextFile | None, renderer: Renderer) -> TextFile:
    """Return the objects of the shipper's release. `file` is None if `path` is a folder."""
    if file is None or _needs_helmfile(file):
        state_files = _run_helmfile_build(path, renderer)
    else:
        state_files = [_StateFile(path.parent, _read_state(file))]

    candidates = []
    for state_file in state_files:
        for raw in filter(state_file.state.installs, state_file.state.releases):
            content = _ListedRelease(state_file, raw)
            candidates.append(Candidate(str(raw.get("name")), str(raw.get("chart")), content))
    chosen = renderer.choose(candidates)
    return renderer.render_shipper(_build_release(chosen, path, renderer))


def _build_release(chosen: Candidate[_ListedRelease], path: Path, renderer: Renderer) -> Release:
    state_file, raw = chosen.content
    label = f"the release {chosen.name} in {renderer.wrapper_path}"
    command = f"helmfile --file {shown_path(path)} --selector name={chosen.name} template"
    advice = "let helmfile render it: " + Command(f"{command} | lab shipper test -")
    for field in _UNSUPPORTED_FIELDS:
        if raw.get(field):
            raise Refused(f"use {label}", f"the lab does not apply its {field}", advice)

    spec = _ReleaseSpec.read(raw, label)
    release = renderer.new_release(label, spec.name, spec.namespace or state_file.state.namespace)
    _set_chart(release, spec, state_file)
    is_path_without_chart = Path(release.chart).is_absolute() and not release.is_local
    if is_path_without_chart and not renderer.user_chart:
        cause = f"{spec.chart} is not a chart"
        raise Refused(f"use {label}", cause, f"correct the path, or {advice}")

    _add_values(release, spec, state_file, renderer)
    _add_settings(release, "--set", spec.settings, state_file.folder)
    _add_settings(release, "--set-string", spec.set_string, state_file.folder)
    return release


def _needs_helmfile(file: TextFile) -> bool:
    without_comments = (line.partition(" #")[0] for line in file.lines())
    return any(_NEEDS_HELMFILE.search(line) for line in without_comments)


def _read_state(file: TextFile) -> _State:
    """Read a plain helmfile. Later documents replace fields, but their repositories add up."""
    fields: dict[str, Any] = {}
    repositories = []
    for document in yaml_documents(file):
        part = _State.read(document, file.label)
        fields |= {name: value for name, value in part if name in part.model_fields_set}
        repositories += part.repositories
    return _State().model_copy(update=fields | {"repositories": repositories})


def _run_helmfile_build(path: Path, renderer: Renderer) -> list[_StateFile]:
    name = shown_path(path)
    program = shell.which("helmfile")
    if program is None:
        raise Refused(
            f"use {name}",
            "it has templates or includes, and the program helmfile is not installed",
            "install it (https://helmfile.readthedocs.io), or give the output of: "
            + Command(f"helmfile --file {name} template"),
        )

    argv = [str(program), f"--file={path}", f"--helm-binary={renderer.find_helm()}", "--quiet"]
    if renderer.user_input.release:
        argv.append(f"--selector=name={renderer.user_input.release}")
    argv += ["build", "--embed-values"]
    result = shell.run_unchecked(argv, timeout_s=RENDER_TIMEOUT_S, env={"KUBECONFIG": os.devnull})
    if result.code:
        # Its message is not shown, because it may quote a rendered file with secrets.
        advice = (
            f"see why: helmfile --file {name} build; select an environment with "
            "HELMFILE_ENVIRONMENT=NAME, or a release with --release"
        )
        raise Refused(f"use {name}", "helmfile cannot build it", advice)

    environment = os.environ.get("HELMFILE_ENVIRONMENT") or "default"
    renderer.notes.append(
        f"The templates of {name} are filled in for the environment {environment}; "
        "HELMFILE_ENVIRONMENT selects another."
    )
    return _parse_build_output(result.out, f"the output of helmfile for {name}")


def _parse_build_output(output: str, label: str) -> list[_StateFile]:
    """Split the output at its headers, which are the lines `---` and `#  Source: PATH`."""
    state_files = []
    for document in re.split(r"(?m)^---\n#  Source: ", output)[1:]:
        source = document.partition("\n")[0]
        state = _read_state(TextFile.in_memory(label, document.removeprefix(source)))
        state_files.append(_StateFile(Path(source).absolute().parent, state))
    return state_files


def _set_chart(release: Release, spec: _ReleaseSpec, state_file: _StateFile) -> None:
    """Resolve a chart that is written as a path or as REPO/NAME."""
    folder, state = state_file
    prefix, _, name = spec.chart.partition("/")
    repository = next((known for known in state.repositories if known.name == prefix), None)
    if spec.chart.startswith((".", "/")) or (not repository and exists(folder / spec.chart)):
        release.chart = str(folder / spec.chart)
        return

    release.chart = spec.chart
    release.version = spec.version
    if repository and repository.oci:
        release.set_repository("oci://" + repository.url.removeprefix("oci://"), name)
    elif repository:
        release.set_repository(repository.url, name)


def _add_values(
    release: Release, spec: _ReleaseSpec, state_file: _StateFile, renderer: Renderer
) -> None:
    folder, state = state_file
    missing_file_policy = spec.missing_file_handler or state.missing_file_handler
    # A release without values gets an empty mapping, to which `lab shipper fix` can add some.
    for index, entry in enumerate(spec.values or [{}]):
        if isinstance(entry, dict):
            origin = Origin("helmfile", spec.name, ("values", index))
            release.values.append(inline_values(entry, release.label, origin))
        elif paths := _matching_files(folder, entry):
            release.values += [read_text_file(path, shown_path(path)) for path in paths]
        elif missing_file_policy == "Error":
            cause = f"its values file {without_login(entry)} does not exist"
            raise Refused(f"use {release.label}", cause, "correct the path")
        else:
            renderer.note_missing_values_file(entry)


def _matching_files(folder: Path, pattern: str) -> list[Path]:
    try:
        return [folder / pattern] if exists(folder / pattern) else sorted(folder.glob(pattern))
    except (OSError, ValueError, NotImplementedError):  # The last is for an absolute pattern.
        return []


def _add_settings(release: Release, option: str, settings: list[_Setting], folder: Path) -> None:
    for setting in settings:
        if setting.file:
            release.set_text(setting.name, read_text_file(folder / setting.file, setting.file).text)
        elif setting.values:
            items = ",".join(map(_escaped, setting.values))  # Helm writes a list as {a,b}.
            release.settings.append((option, f"{setting.name}={{{items}}}"))
        else:
            release.settings.append((option, f"{setting.name}={_escaped(setting.value)}"))


def _escaped(value: Any) -> str:
    """Return a value for Helm's --set, in which braces and commas would make a list."""
    text = value if isinstance(value, str) else json.dumps(value)
    return re.sub(r"([{},])", r"\\\1", text)
