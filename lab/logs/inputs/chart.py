"""Renders a Helm chart with its values. Helm never sees a cluster."""

import difflib
import json
import os
import posixpath
import re
import tarfile
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.core.errors import Refused, Unavailable
from lab.logs.deployment import redact
from lab.logs.formats.text import TextFile, decode, section, strings, where, yaml_config, yaml_documents
from lab.logs.inputs import overlay
from lab.logs.inputs.credentials import SECRET_LENGTH_MIN, credentials_in_tree
from lab.logs.inputs.draft import dns_label
from lab.logs.inputs.manifests import INPUT_BYTES_MAX, RENDER_TIMEOUT_S, read_text_file, shown_path, without_pull_messages
from lab.logs.inputs.overlay import exists
from lab.logs.inputs.release import Origin, Release, WrappedValues
from lab.logs.inputs.selection import SERVED_KINDS

KUBERNETES_VERSION = "1.34.3"
"""Charts choose API versions by this. A test keeps it equal to the version of the lab's nodes."""
_ADVICE_BY_ERROR = {
    "missing in charts/": "download the chart's dependencies: helm dependency update {chart}",
    "Error: repo ": "correct the path, or add the chart's repository: helm repo add NAME URL",
    "invalid release name": "give the release a valid name; the lab does not fill in the placeholders of other tools",
    "schema": "correct these values; the chart lists its own: helm show values {chart}",
}
_DOWNLOAD_ERROR = re.compile(r"chart repository|failed to (?:perform|fetch|download|do request)|not found in|dial tcp|Get \"|Error: repo ")


class _InlineValues(WrappedValues):
    """Holds values that the lab has copied out of another file, so their line numbers mean nothing to the user."""

    __slots__ = ()

    def at(self, line: int) -> str:  # noqa: ARG002  # The base class names the parameter.
        return self.label


def inline_values(tree: dict[str, Any], label: str, origin: Origin) -> TextFile:
    """Return the values that are written in a wrapper as a values file."""
    return _InlineValues("", label, json.dumps(tree, ensure_ascii=False), origin)


def render(release: Release, helm: str) -> TextFile:
    """Return the objects of a release."""
    for file in release.values:
        if "mac" in section(yaml_config(file), "sops"):
            advice = "give the chart, and the decrypted values with: -f <(sops --decrypt FILE)"
            raise Refused(f"use {file.label} as values", "SOPS has encrypted it", advice)
    options = [f"--namespace={release.namespace}", f"--kube-version={KUBERNETES_VERSION}", f"--api-versions={','.join(SERVED_KINDS)}"]
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        chart = str(overlay.folder_for_program(Path(release.chart), Path(folder, "chart"))) if release.is_local else release.chart
        result = _helm(helm, replace(release, chart=chart), ["template", *options, *_values_options(release, Path(folder))], [release.name])
    if result.code:
        raise _failure(release, result.err)
    return TextFile("", f"the output of {release.label}", without_pull_messages(result.out))


def read_from_chart(release: Release, name: str, helm: str) -> TextFile | None:
    """Return a file that is a part of the release's chart, or None if the chart has no such file."""
    label = f"{name} in the chart of {release.label}"
    if release.is_local and Path(release.chart).is_dir():
        return read_text_file(Path(release.chart, name), label) if exists(Path(release.chart, name)) else None
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        try:
            with tarfile.open(local_chart(release, Path(folder), helm)) as archive:
                member = next((each for each in archive if each.name.partition("/")[2] == posixpath.normpath(name)), None)
                content = member and archive.extractfile(member)
                return TextFile("", label, decode(content.read(INPUT_BYTES_MAX), label)) if content else None
        except (tarfile.TarError, OSError, EOFError):
            raise Refused(f"read {label}", "the chart is not a valid archive", "give the chart's folder") from None


def local_chart(release: Release, folder: Path, helm: str) -> Path:
    """Return the folder or the archive of a chart. A chart from a repository is downloaded into `folder`, which must be empty."""
    if not release.is_local and (result := _helm(helm, release, ["pull", f"--destination={folder}"], [])).code:
        raise _failure(release, result.err)
    return next(folder.iterdir(), Path(release.chart))


def unknown_keys(release: Release, helm: str) -> list[str]:
    """Return a clause for each key of the values that the chart's own values lack, and that is therefore probably a mistake."""
    defaults = _default_values(release, helm)
    trees = [yaml_config(file) for file in release.values]
    for _, entry in release.settings:
        tree: dict[str, Any] = {}
        for key in reversed(entry.partition("=")[0].split(".")[:10]):
            tree = {key.partition("[")[0]: tree}
        trees.append(tree)
    return [clause for tree in trees if defaults for clause in _unknown_keys(tree, defaults, "")]


def ineffective_values(release: Release, files: Sequence[TextFile], rendered: TextFile, helm: str) -> list[str]:
    """Return a warning for each of these values files that is empty, or has no key of the chart or of one of its subcharts."""
    keys_by_label = {file.label: list(yaml_config(file)) for file in files}
    defaults = _default_values(release, helm) if any(keys_by_label.values()) else {}
    warnings = []
    for label, keys in keys_by_label.items():
        if not keys:
            warnings.append(f"The values file {label} is empty, so the lab tests the chart without it.")
        elif defaults and not any(key in (*defaults, "global") or f"/charts/{key}/" in rendered.text for key in keys):
            warnings.append(f"The chart's own values have no key of {label}, such as {keys[0]}, so that file may have no effect.")
    return warnings


def _default_values(release: Release, helm: str) -> dict[str, Any]:
    """Return the chart's own values, or none if they cannot be read."""
    with suppress(Refused):
        if release.is_local:
            return yaml_config(read_from_chart(release, "values.yaml", helm) or TextFile("", "", ""))
        if (result := _helm(helm, release, ["show", "values"], [])).code == 0:
            return yaml_config(TextFile("", "the chart's values", without_pull_messages(result.out)))
    return {}


def _unknown_keys(values: dict[str, Any], defaults: dict[str, Any], prefix: str) -> Iterator[str]:
    for key, value in values.items():
        if key in defaults:
            yield from _unknown_keys(section(value), section(defaults, key), f"{prefix}{key}.")
            continue
        similar = [prefix + name for name in difflib.get_close_matches(key, list(defaults), 1, 0.75)]
        similar += [f"{prefix}{name}.{key}" for name in defaults if key in section(defaults, name)]
        if similar or not prefix:
            yield f"the chart has no value {prefix}{key} ({where(key) or '--set'})" + (f", but it has {similar[0]}" if similar else "")


def _values_options(release: Release, folder: Path) -> Iterator[str]:
    """Yield Helm's options for the values. Files are copied into the folder, because a pipe can be read only once."""
    for number, file in enumerate(release.values, 1):
        (copy := folder / f"values-{number}.yaml").write_text(file.text, encoding="utf-8")
        yield f"--values={copy}"
    for number, (option, entry) in enumerate(release.settings, 1):
        if option == "--set-file":
            key, _, text = entry.partition("=")
            (copy := folder / f"file-{number}").write_text(text, encoding="utf-8")
            yield f"{option}={key}={copy}"
        else:
            yield f"{option}={entry}"


def _helm(helm: str, release: Release, options: Sequence[str], arguments: Sequence[str]) -> shell.ExitResult:
    location = [f"--{name}={value}" for name, value in (("repo", release.repository), ("version", release.version)) if value]
    argv = [helm, *options, *location, "--", *arguments, release.chart]
    if any("\0" in word for word in argv):
        raise Refused(f"render {release.label}", "one of its settings has a null character", "remove it")
    try:
        # With --repo, Helm still prefers a folder of the chart's name in its working folder.
        with tempfile.TemporaryDirectory(prefix="cascade-lab-") as empty:
            env = {"KUBECONFIG": os.devnull, "HELM_DEBUG": "false"}
            return shell.run_unchecked(argv, timeout_s=RENDER_TIMEOUT_S, env=env, cwd=Path(empty) if release.repository else None)
    except Unavailable as error:  # Its message has the command line, with the values of --set.
        cause = f"it did not end within {RENDER_TIMEOUT_S:.0f} s" if error.cause.startswith("timed out") else error.cause
        raise Unavailable(f"run helm for {release.label}", cause, "check that helm runs, and can reach the chart") from None


def _failure(release: Release, output: str) -> Refused:
    entries = [entry for _, entry in release.settings]
    secrets = {secret for file in release.values for secret in credentials_in_tree(yaml_documents(file))} | release.secrets
    secrets |= set(credentials_in_tree([dict([entry.partition("=")[::2]]) for entry in entries]))
    pieces = [piece.rpartition("=")[2] for entry in entries for piece in entry.split(",")]
    secrets |= possible_secrets([*map(yaml_config, release.values), *pieces, *(entry.partition("=")[2] for entry in entries)])
    secrets |= {piece for entry in entries for piece in entry.split(",")[1:] if "=" not in piece}
    chart = shown_path(Path(release.chart)) if release.is_local else release.chart
    advice = next(
        (text.format(chart=chart) for part, text in _ADVICE_BY_ERROR.items() if part in output), "correct the values or the chart"
    )
    if release.advice and not release.is_local and _DOWNLOAD_ERROR.search(output):
        advice = release.advice
    return Refused(f"render {release.label}", f"helm: {without_login(redact(_error_text(output), secrets))}", without_login(advice))


def without_login(text: str) -> str:
    """Return a text without the user and the password of the URLs in it."""
    return re.sub(r"://[^/\s]*@", "://", text)


def chart_name(chart: str) -> str:
    """Return a chart's name. As the release's name, it gives the objects the names that they have in most clusters."""
    description = Path(chart) / "Chart.yaml"
    if description.is_file() and (name := yaml_config(read_text_file(description, str(description))).get("name")):
        return dns_label(str(name))
    return dns_label(re.sub(r"(-v?[0-9]+\.[0-9].*|[:@].*|\.tgz|\.tar\.gz)$", "", chart.rstrip("/").rpartition("/")[2]))


def chart_content(chart: Path) -> Iterator[bytes]:
    """Yield the files that define a chart. Its folder may also hold other things, such as the results of runs."""
    files = [chart, chart / "Chart.yaml", chart / "values.yaml", *sorted([*chart.glob("templates/**/*"), *chart.glob("charts/**/*")])]
    return (overlay.read_bytes(file) for file in files if file.is_file())


def _error_text(output: str) -> str:
    lines = [line for line in output.splitlines() if line.strip() and not re.match(r"Use --debug|WARNING|level=(?:WARN|ERROR)", line)]
    # Go prints a value of the wrong type as `map[key:value]`, and quotes the start of one that it cannot convert.
    return re.sub(r"map\[.*|`[^`]*`", "...", "\n         ".join(lines[:12]).removeprefix("Error: "))[:1500]


def possible_secrets(values: Any) -> set[str]:
    """Return the texts among the values that are more than a plain word. A chart may put any of them into a Secret."""
    texts = {text.strip() for text in strings(values)}
    return {text for text in texts if len(text) >= SECRET_LENGTH_MIN and not re.fullmatch(r"[a-z]{1,11}", text)}
