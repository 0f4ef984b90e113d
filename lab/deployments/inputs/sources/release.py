"""Defines a Helm release, and where its values come from.

A release is built from the command line or from a *wrapper*, which is a file of Flux, Argo CD,
helmfile or kustomize that names a chart and its values. `chart.py` then renders the release.
"""

import json
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from lab.deployments.formats.text import TextFile
from lab.deployments.inputs.sources import overlay

ARCHIVE_SUFFIXES = (".tgz", ".tar.gz")


@dataclass(slots=True, repr=False)
class Release:
    """Holds everything that Helm needs to render a chart."""

    label: str  # The release's name in messages, such as "the HelmRelease vector".
    chart: str  # A folder, an archive, REPO/NAME, a URL, or a name in `repository`.
    name: str
    namespace: str = ""
    repository: str = ""  # The URL of the chart's repository, unless `chart` locates it.
    version: str = ""  # The chart's version, or a range of versions.

    # The values. They may be secret, so the class has no repr.
    values: list[TextFile] = field(default_factory=list)  # Later files win.
    settings: list[tuple[str, str]] = field(default_factory=list)
    """These are options such as `("--set", "image.tag=4")`. Unlike in Helm, `--set-file` has a
    file's content after the equals sign, and not its path."""
    secrets: set[str] = field(default_factory=set)  # The values that came from Secrets.

    # For messages
    advice: str = ""  # What to try if the chart cannot be downloaded.
    is_name_guessed: bool = False  # `name` is the chart's name, because the user gave none.

    @property
    def is_local(self) -> bool:
        return not self.repository and is_local(self.chart)

    def set_repository(self, url: str, chart: str) -> None:
        """Take the chart of this name from a chart repository or an OCI registry."""
        if url.startswith("oci://"):
            self.chart = f"{url.rstrip('/')}/{chart}"
            self.repository = ""
        else:
            self.chart = chart
            self.repository = url

    def set_text(self, key: str, text: str) -> None:
        """Set a value to the content of a file. Rendering writes the text to a file for Helm."""
        self.settings.append(("--set-file", f"{key}={text}"))


@dataclass(frozen=True, slots=True)
class Origin:
    """Names the place of values in a wrapper, so that `lab shipper fix` can edit them there.

    Args:
        kind: the kind of the object that holds the values, or `helmfile` or `kustomization`.
        name: the name of the object, or of the release in a helmfile or a kustomization.
        path: the keys from the object or the release to the values, such as `("spec", "values")`.
    """

    kind: str
    name: str
    path: tuple[str | int, ...]


@dataclass(frozen=True, slots=True, repr=False)
class WrappedValues(TextFile):
    """Holds values that are a part of another file."""

    origin: Origin


class _InlineValues(WrappedValues):
    """Holds values that were copied out of another file, so their line numbers mean nothing."""

    __slots__ = ()

    def at(self, line: int) -> str:  # noqa: ARG002  # The base class names the parameter.
        """Return the location of a line for messages, which here is only the label."""
        return self.label


def inline_values(tree: dict[str, Any], label: str, origin: Origin) -> TextFile:
    """Return values that are a part of another file, such as Flux's HelmRelease, as a file."""
    text = json.dumps(tree, ensure_ascii=False)
    return _InlineValues(path="", label=label, text=text, origin=origin)


def is_local(chart: str) -> bool:
    """Return whether a chart's reference is the path of a chart's folder or archive."""
    if overlay.exists(Path(chart, "Chart.yaml")):
        return True
    return chart.lower().endswith(ARCHIVE_SUFFIXES) and overlay.exists(Path(chart))
