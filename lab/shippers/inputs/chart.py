"""Renders a Helm chart with its values. Helm never sees a cluster."""

import difflib
import os
import re
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.core import paths
from lab.core.errors import Refused, Unavailable
from lab.shippers.deployment import ShipperInput, redact
from lab.shippers.formats.text import TextFile, section, strings, where, yaml_config, yaml_documents
from lab.shippers.inputs.credentials import SECRET_LENGTH_MIN, credentials_in_tree
from lab.shippers.inputs.draft import Draft, dns_label
from lab.shippers.inputs.manifests import RENDER_TIMEOUT_S, draft_of_files, read_standard_input, read_text_file

KUBERNETES_VERSION = "1.34.3"
"""Charts choose API versions by this. A test keeps it equal to the version of the lab's nodes."""
_ADVICE_BY_ERROR = {
    "missing in charts/": "download the chart's dependencies: helm dependency build {chart}",
    "Error: repo ": "correct the path, or add the chart's repository: helm repo add NAME URL",
    "schema": "correct these values; the chart lists its own: helm show values {chart}",
}


def render_chart(source: ShipperInput, chart: str, helm: str) -> Draft:
    """Return the objects of a chart, which is a folder, an archive, REPO/NAME or a URL."""
    values = _values_files(source)
    credentials = {secret for file in values for secret in credentials_in_tree(yaml_documents(file))}
    credentials |= set(credentials_in_tree([dict([entry.partition("=")[::2]]) for entry in source.set_values]))
    name = _release_name(chart)
    options = [f"--namespace={source.namespace or f'shipper-{name}'}", f"--kube-version={KUBERNETES_VERSION}"]
    options += [f"--set={entry}" for entry in source.set_values]
    result = _helm(helm, source, ["template", *options], [name, chart], values)
    if result.code:
        cause = redact(_error_text(result.err), credentials | _possible_secrets(source, values))
        advice = next((text for part, text in _ADVICE_BY_ERROR.items() if part in result.err), "correct the values or the chart")
        raise Refused(f"render the chart {source.path}", f"helm: {cause}", advice.format(chart=source.path))
    rendered = TextFile("", f"the output of the chart {source.path}", result.out)
    if not result.out.strip():
        raise Refused(f"use the chart {source.path}", "it has no objects with these values", "turn its DaemonSet on in the values")
    draft = draft_of_files([rendered], f"the chart {source.path}", "chart")
    draft.name = name
    if Path(chart).exists():  # A chart may render random values, so its files make a better digest.
        configs = [text for item in draft.objects if item["kind"] == "ConfigMap" for text in item.get("data", {}).values()]
        draft.content = [*_chart_content(Path(chart)), *(text.encode() for text in [*configs, *(file.text for file in values)])]
    return draft


def unknown_keys(source: ShipperInput, chart: str, helm: str) -> list[str]:
    """Return a clause for each key of the values that the chart's own values lack, and that is therefore probably a mistake."""
    result = _helm(helm, source, ["show", "values"], [chart], [])
    defaults = yaml_config(TextFile("", "the chart's values", result.out)) if result.code == 0 else {}
    trees = [yaml_config(file) for file in _values_files(source)]
    for entry in source.set_values:
        tree: dict[str, Any] = {}
        for key in reversed(entry.partition("=")[0].split(".")[:10]):
            tree = {key.partition("[")[0]: tree}
        trees.append(tree)
    return [clause for tree in trees if defaults for clause in _unknown_keys(tree, defaults, "")]


def _unknown_keys(values: dict[str, Any], defaults: dict[str, Any], prefix: str) -> Iterator[str]:
    for key, value in values.items():
        if key in defaults:
            yield from _unknown_keys(section(value), section(defaults, key), f"{prefix}{key}.")
            continue
        similar = [prefix + name for name in difflib.get_close_matches(key, list(defaults), 1, 0.75)]
        similar += [f"{prefix}{name}.{key}" for name in defaults if key in section(defaults, name)]
        if similar or not prefix:
            yield f"the chart has no value {prefix}{key} ({where(key) or '--set'})" + (f", but it has {similar[0]}" if similar else "")


def _values_files(source: ShipperInput) -> list[TextFile]:
    """Read and check the values files. As for helm, commas separate names, and `-` is standard input."""
    names = [name for entry in source.values for name in ([entry] if paths.expand_user(entry).exists() else entry.split(","))]
    files = [read_standard_input() if name == "-" else read_text_file(paths.expand_user(name), name) for name in names]
    for file in files:
        yaml_config(file)
    return files


def _helm(helm: str, source: ShipperInput, options: list[str], arguments: list[str], values: list[TextFile]) -> shell.ExitResult:
    """Run helm with copies of the values files, because a pipe can be read only once."""
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        copies = [Path(folder, f"values-{number}.yaml") for number in range(1, len(values) + 1)]
        for copy, file in zip(copies, values, strict=True):
            copy.write_text(file.text, encoding="utf-8")
        version = [f"--version={source.version}"] if source.version else []
        argv = [helm, *options, *(f"--values={copy}" for copy in copies), *version, "--", *arguments]
        try:
            return shell.run_unchecked(argv, timeout_s=RENDER_TIMEOUT_S, env={"KUBECONFIG": os.devnull, "HELM_DEBUG": "false"})
        except Unavailable as error:  # Its message has the command line, with the values of --set.
            cause = f"it did not end within {RENDER_TIMEOUT_S:.0f} s" if error.cause.startswith("timed out") else error.cause
            raise Unavailable(f"run helm for the chart {source.path}", cause, "check that helm runs, and can reach the chart") from None


def _release_name(chart: str) -> str:
    """Name the release like the chart, so that the objects get the names that they have in most clusters."""
    description = Path(chart) / "Chart.yaml"
    if description.is_file() and (name := yaml_config(read_text_file(description, str(description))).get("name")):
        return dns_label(str(name))
    return dns_label(re.sub(r"(-v?[0-9]+\.[0-9].*|[:@].*|\.tgz|\.tar\.gz)$", "", chart.rstrip("/").rpartition("/")[2]))


def _chart_content(chart: Path) -> Iterator[bytes]:
    """Yield the files that define a chart. Its folder may also hold other things, such as the results of runs."""
    files = [chart, chart / "Chart.yaml", chart / "values.yaml", *sorted([*chart.glob("templates/**/*"), *chart.glob("charts/**/*")])]
    return (file.read_bytes() for file in files if file.is_file())


def _error_text(output: str) -> str:
    lines = [line for line in output.splitlines() if line.strip() and not re.match(r"Use --debug|WARNING|level=WARN", line)]
    # Go prints a value of the wrong type as `map[key:value]`, and quotes the start of one that it cannot convert.
    return re.sub(r"map\[.*|`[^`]*`", "...", "\n         ".join(lines[:12]).removeprefix("Error: "))[:1500]


def _possible_secrets(source: ShipperInput, values: list[TextFile]) -> set[str]:
    """Return the user's values that are more than a plain word. A chart may put any of them into a Secret."""
    given = [text for file in values for text in strings(yaml_config(file))]
    given += [piece.rpartition("=")[2] for entry in source.set_values for piece in entry.split(",")]
    given += [entry.partition("=")[2] for entry in source.set_values]
    plain_words = {text for text in given if re.fullmatch(r"[a-z]{1,11}", text)}
    after_commas = {piece for entry in source.set_values for piece in entry.split(",")[1:] if "=" not in piece}
    return {text.strip() for text in given if len(text.strip()) >= SECRET_LENGTH_MIN} - plain_words | after_commas
