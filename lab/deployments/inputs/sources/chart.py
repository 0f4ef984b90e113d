"""Renders a Helm chart with its values, and reads single files of a chart.

The lab runs `helm template` without a kubeconfig, so Helm never sees a cluster. Local files are
read through `overlay`, so that `lab shipper fix` can try a patch without writing it.
"""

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
from lab.deployments.formats.text import TextFile, decode, section
from lab.deployments.formats.yaml_files import yaml_config
from lab.deployments.inputs.adaptation.selection import SERVED_KINDS
from lab.deployments.inputs.objects.draft import dns_label
from lab.deployments.inputs.sources import overlay
from lab.deployments.inputs.sources.helm_errors import helm_error
from lab.deployments.inputs.sources.manifests import (
    INPUT_BYTES_MAX,
    RENDER_TIMEOUT_S,
    read_text_file,
    without_pull_messages,
)
from lab.deployments.inputs.sources.release import Release

KUBERNETES_VERSION = "1.34.3"
"""Charts choose API versions by this. A test keeps it equal to the version of the lab's nodes."""

_VERSION_OR_SUFFIX = re.compile(r"(-v?[0-9]+\.[0-9].*|[:@].*|\.tgz|\.tar\.gz)$")
"""This matches what follows the name in `vector-0.46.0.tgz`, `vector:0.46.0` or `vector.tgz`."""


def render(release: Release, helm: str) -> TextFile:
    """Return the manifests of a release. `helm` is the path of the program."""
    for file in release.values:
        if "mac" in section(yaml_config(file), "sops"):  # SOPS adds this key to what it encrypts.
            advice = "give the chart, and the decrypted values with: -f <(sops --decrypt FILE)"
            raise Refused(f"use {file.label} as values", "SOPS has encrypted it", advice)

    command = [
        "template",
        f"--namespace={release.namespace}",
        f"--kube-version={KUBERNETES_VERSION}",
        f"--api-versions={','.join(SERVED_KINDS)}",
    ]
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        chart = release.chart
        if release.is_local:
            chart = str(overlay.folder_for_program(Path(chart), Path(folder, "chart")))
        command += _write_values(release, Path(folder))
        result = _run_helm(helm, replace(release, chart=chart), command, [release.name])

    if result.code:
        raise helm_error(release, result.err)
    return TextFile(
        path="", label=f"the output of {release.label}", text=without_pull_messages(result.out)
    )


def read_from_chart(release: Release, name: str, helm: str) -> TextFile | None:
    """Return a file of the chart, or None if it has no such file. A remote chart is downloaded."""
    label = f"{name} in the chart of {release.label}"
    if release.is_local and Path(release.chart).is_dir():
        path = Path(release.chart, name)
        return read_text_file(path, label) if overlay.exists(path) else None

    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        try:
            content = _read_from_archive(local_chart(release, Path(folder), helm), name)
        except (tarfile.TarError, OSError, EOFError):
            cause = "the chart is not a valid archive"
            raise Refused(f"read {label}", cause, "give the chart's folder") from None
    return None if content is None else TextFile(path="", label=label, text=decode(content, label))


def _read_from_archive(path: Path, name: str) -> bytes | None:
    with tarfile.open(path) as archive:
        for member in archive:
            # All files of a packaged chart are in a folder with the chart's name.
            if member.name.partition("/")[2] == posixpath.normpath(name):
                opened = archive.extractfile(member)
                return opened.read(INPUT_BYTES_MAX) if opened else None
    return None


def local_chart(release: Release, folder: Path, helm: str) -> Path:
    """Return a chart's folder or archive. A remote chart is downloaded into the empty `folder`."""
    if release.is_local:
        return Path(release.chart)

    result = _run_helm(helm, release, ["pull", f"--destination={folder}"])
    if result.code:
        raise helm_error(release, result.err)
    return next(folder.iterdir(), Path(release.chart))  # Helm writes one archive there.


def default_values(release: Release, helm: str) -> dict[str, Any]:
    """Return the chart's values.yaml, or {} if it is unreadable. Helm may download the chart."""
    with suppress(Refused):
        if release.is_local:
            file = read_from_chart(release, "values.yaml", helm)
            return yaml_config(file) if file else {}

        result = _run_helm(helm, release, ["show", "values"])
        if result.code == 0:
            text = without_pull_messages(result.out)
            return yaml_config(TextFile(path="", label="the chart's values", text=text))
    return {}


def chart_name(chart: str) -> str:
    """Return a chart's name, such as `vector` for `./vector-0.46.0.tgz`.

    As the release's name, it gives the objects the names that they have in most clusters.
    """
    description = Path(chart) / "Chart.yaml"
    if description.is_file():
        name = yaml_config(read_text_file(description, str(description))).get("name")
        if name:
            return dns_label(str(name))

    last_part = chart.rstrip("/").rpartition("/")[2]
    return dns_label(_VERSION_OR_SUFFIX.sub("", last_part))


def chart_content(chart: Path) -> Iterator[bytes]:
    """Yield the contents to hash for a chart: its archive, or the defining files of its folder.

    Other files are skipped, because the folder may hold test results.
    """
    nested = sorted([*chart.glob("templates/**/*"), *chart.glob("charts/**/*")])
    for path in [chart, chart / "Chart.yaml", chart / "values.yaml", *nested]:
        if path.is_file():
            yield overlay.read_bytes(path)


def _write_values(release: Release, folder: Path) -> list[str]:
    """Write the release's values into a folder, and return Helm's options for them."""
    options = []
    # Helm gets copies, because the user's file may be a pipe, which can be read only once.
    for number, file in enumerate(release.values, 1):
        copy = folder / f"values-{number}.yaml"
        copy.write_text(file.text, encoding="utf-8")
        options.append(f"--values={copy}")

    for number, (option, assignment) in enumerate(release.settings, 1):
        if option == "--set-file":  # The release has the content, but Helm expects a path.
            key, _, text = assignment.partition("=")
            copy = folder / f"file-{number}"
            copy.write_text(text, encoding="utf-8")
            options.append(f"{option}={key}={copy}")
        else:
            options.append(f"{option}={assignment}")
    return options


def _run_helm(
    helm: str, release: Release, command: Sequence[str], arguments: Sequence[str] = ()
) -> shell.ExitResult:
    """Run a command of Helm on the release's chart. The `arguments` come before the chart."""
    argv = [helm, *command]
    if release.repository:
        argv.append(f"--repo={release.repository}")
    if release.version:
        argv.append(f"--version={release.version}")
    argv += ["--", *arguments, release.chart]

    if any("\0" in word for word in argv):
        cause = "one of its settings has a null character"
        raise Refused(f"render {release.label}", cause, "remove it")

    env = {"KUBECONFIG": os.devnull, "HELM_DEBUG": "false"}
    try:
        with tempfile.TemporaryDirectory(prefix="cascade-lab-") as empty_folder:
            # With --repo, Helm still prefers a folder of the chart's name in its working folder.
            cwd = Path(empty_folder) if release.repository else None
            return shell.run_unchecked(argv, timeout_s=RENDER_TIMEOUT_S, env=env, cwd=cwd)
    except Unavailable as error:
        # The original message has the command line, with the values of --set.
        cause = error.cause
        if cause.startswith("timed out"):
            cause = f"it did not end within {RENDER_TIMEOUT_S:.0f} s"
        advice = "check that helm runs, and can reach the chart"
        raise Unavailable(f"run helm for {release.label}", cause, advice) from None
