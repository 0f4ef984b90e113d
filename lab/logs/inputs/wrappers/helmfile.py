"""Renders a release of a helmfile (https://helmfile.readthedocs.io). The user's helmfile program fills in templates."""

import json
import os
import re
from pathlib import Path
from typing import Any, Literal

from pydantic import Field

from lab.adapters import shell
from lab.core.errors import Refused
from lab.logs.formats.text import TextFile, section, yaml_documents
from lab.logs.inputs import chart as charts
from lab.logs.inputs.chart import inline_values
from lab.logs.inputs.manifests import RENDER_TIMEOUT_S, read_text_file, shown_path
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import Origin, Release
from lab.logs.inputs.wrappers.fields import Fields
from lab.logs.inputs.wrappers.renderer import Candidate, Renderer

HELMFILE_NAMES = ("helmfile.yaml", "helmfile.yml", "helmfile.yaml.gotmpl", "helmfile.d")
_NEEDS_HELMFILE = re.compile(r"\{\{|\.gotmpl|^(?:bases|helmfiles):|^[ -]+(?:inherit|condition|\w+Template):")
_UNSUPPORTED_FIELDS = ("secrets", "jsonPatches", "strategicMergePatches", "transformers", "postRenderer", "dependencies")


class _Setting(Fields):
    name: str
    value: Any = ""
    values: list[Any] = []
    file: str = ""


class _Release(Fields):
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

    def installs(self, release: dict[str, Any]) -> bool:
        """Return whether a release is turned on. Its `condition` names a value of the environment."""
        *keys, last = str(release.get("condition") or "").split(".")
        return release.get("installed") is not False and (not last or section(self.environment_values, *keys).get(last) is True)


def is_helmfile(file: TextFile) -> bool:
    """Return whether a file is a helmfile. The values of some charts have `releases` too, but no chart in them."""
    named_so = re.fullmatch(r"helmfile.*\.(?:ya?ml|gotmpl)", Path(file.label).name.lower())
    has_list = re.search(r"(?m)^(?:releases|helmfiles|bases):", file.text)
    return bool(has_list and (named_so or re.search(r"(?m)^releases:[^\n]*\n(?:[ #-].*\n|\n)*?[ -]+chart:", file.text)))


def render_helmfile(path: Path, file: TextFile | None, renderer: Renderer) -> TextFile:
    """Return the objects of the shipper's release. `file` is the text at `path`, unless that is a folder."""
    if file is None or any(_NEEDS_HELMFILE.search(line.partition(" #")[0]) for line in file.lines()):
        states = _build(path, renderer)
    else:
        states = [(path.parent, _read_state(file))]
    candidates = [
        Candidate(str(entry.get("name")), str(entry.get("chart")), (folder, state, entry))
        for folder, state in states
        for entry in state.releases
        if state.installs(entry)
    ]
    chosen = renderer.choose(candidates)
    folder, state, entry = chosen.content
    label = f"the release {chosen.name} in {renderer.wrapper}"
    command = f"helmfile --file {shown_path(path)} --selector name={chosen.name} template | lab shipper test -"
    if used := [name for name in _UNSUPPORTED_FIELDS if entry.get(name)]:
        raise Refused(f"use {label}", f"the lab does not apply its {used[0]}", f"let helmfile render it: {command}")
    written = _Release.read(entry, label)
    release = Release(label, written.chart, written.name, written.namespace or state.namespace, advice=renderer.chart_advice)
    _locate_chart(release, written, state, folder)
    if Path(release.chart).is_absolute() and not release.is_local and not renderer.chart:
        raise Refused(f"use {label}", f"{written.chart} is not a chart", f"correct the path, or let helmfile render it: {command}")
    _add_values(release, written, state, folder, renderer)
    return renderer.render_tested(release)


def _read_state(file: TextFile) -> _State:
    """Read a helmfile, in which each document adds to those before it."""
    parts = [_State.read(document, file.label) for document in yaml_documents(file)]
    state = _State()
    for part in parts:
        state = state.model_copy(update={name: getattr(part, name) for name in part.model_fields_set})
    state.repositories = [repository for part in parts for repository in part.repositories]
    return state


def _build(path: Path, renderer: Renderer) -> list[tuple[Path, _State]]:
    """Let helmfile fill in templates and environments, and return each resulting helmfile with its folder."""
    name = shown_path(path)
    if (program := shell.which("helmfile")) is None:
        advice = f"install it (https://helmfile.readthedocs.io), or give the output of: helmfile --file {name} template"
        raise Refused(f"use {name}", "it has templates or includes, and the program helmfile is not installed", advice)
    selector = [f"--selector=name={renderer.source.release}"] if renderer.source.release else []
    argv = [str(program), f"--file={path}", f"--helm-binary={renderer.helm()}", "--quiet", *selector, "build", "--embed-values"]
    result = shell.run_unchecked(argv, timeout_s=RENDER_TIMEOUT_S, env={"KUBECONFIG": os.devnull})
    if result.code:  # Its message may quote a rendered file with secrets.
        advice = f"see why: helmfile --file {name} build; select an environment with HELMFILE_ENVIRONMENT=NAME, or a release with --release"
        raise Refused(f"use {name}", "helmfile cannot build it", advice)
    environment = os.environ.get("HELMFILE_ENVIRONMENT") or "default"
    renderer.notes.append(f"The templates of {name} are filled in for the environment {environment}; HELMFILE_ENVIRONMENT selects another.")
    parts = re.split(r"(?m)^---\n#  Source: (.*)$", result.out)
    files = [
        (Path(source), TextFile("", f"the output of helmfile for {name}", text))
        for source, text in zip(parts[1::2], parts[2::2], strict=True)
    ]
    return [(source.absolute().parent, _read_state(file)) for source, file in files]


def _locate_chart(release: Release, written: _Release, state: _State, folder: Path) -> None:
    prefix, _, name = written.chart.partition("/")
    repository = next((each for each in state.repositories if each.name == prefix), None)
    if written.chart.startswith((".", "/")) or (not repository and exists(folder / written.chart)):
        release.chart = str(folder / written.chart)
        return
    release.version = written.version
    if repository:
        release.set_repository(f"oci://{repository.url.removeprefix('oci://')}" if repository.oci else repository.url, name)


def _add_values(release: Release, written: _Release, state: _State, folder: Path, renderer: Renderer) -> None:
    for index, entry in enumerate(written.values or [{}]):  # A fix needs a place for new values.
        if isinstance(entry, dict):
            release.values.append(inline_values(entry, release.label, Origin("helmfile", written.name, ("values", index))))
            continue
        paths = _matching_files(folder, entry)
        release.values += [read_text_file(path, shown_path(path)) for path in paths]
        if not paths and (written.missing_file_handler or state.missing_file_handler) == "Error":
            raise Refused(f"use {release.label}", f"its values file {charts.without_login(entry)} does not exist", "correct the path")
        if not paths:
            renderer.notes.append(f"The optional values file {entry} is left out, because the lab cannot find it.")
    for option, settings in (("--set", written.settings), ("--set-string", written.set_string)):
        for setting in settings:
            if setting.file:
                release.set_text(setting.name, read_text_file(folder / setting.file, setting.file).text)
            else:
                value = f"{{{','.join(map(_escaped, setting.values))}}}" if setting.values else _escaped(setting.value)
                release.settings.append((option, f"{setting.name}={value}"))


def _matching_files(folder: Path, pattern: str) -> list[Path]:
    try:
        return [folder / pattern] if exists(folder / pattern) else sorted(folder.glob(pattern))
    except (OSError, ValueError, NotImplementedError):  # The last one is raised for an absolute pattern.
        return []


def _escaped(value: Any) -> str:
    return re.sub(r"([{},])", r"\\\1", value if isinstance(value, str) else json.dumps(value))
