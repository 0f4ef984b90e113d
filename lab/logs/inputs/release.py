"""Defines a Helm release, and where its values come from."""

from dataclasses import dataclass, field
from pathlib import Path

from lab.logs.formats.text import TextFile
from lab.logs.inputs.overlay import exists


@dataclass(slots=True, repr=False)
class Release:
    """Holds everything that Helm needs to render a chart.

    Args:
        label: its name in messages.
        chart: a folder, an archive, REPO/NAME, a URL, or a name in `repository`.
        name: the release's name.
        namespace: the release's namespace.
        repository: the URL of the chart's repository, unless `chart` locates it.
        version: the chart's version, or a range of versions.
        values: the values files; later ones win.
        settings: single values, each as Helm's option and `KEY=VALUE`.
        secrets: the values that came from Secrets.
        advice: what to try if the chart cannot be downloaded.
        is_name_guessed: whether the lab has named it after its chart, because the input has no name for it.
    """

    label: str
    chart: str
    name: str
    namespace: str = ""
    repository: str = ""
    version: str = ""
    values: list[TextFile] = field(default_factory=list)
    settings: list[tuple[str, str]] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set)
    advice: str = ""
    is_name_guessed: bool = False

    @property
    def is_local(self) -> bool:
        """Return whether the chart needs no download."""
        return not self.repository and is_local(self.chart)

    def set_repository(self, url: str, chart: str) -> None:
        """Take the chart of this name from a chart repository or an OCI registry."""
        self.chart, self.repository = (f"{url.rstrip('/')}/{chart}", "") if url.startswith("oci://") else (chart, url)

    def set_text(self, key: str, text: str) -> None:
        """Set a value to the content of a file."""
        self.settings.append(("--set-file", f"{key}={text}"))


@dataclass(frozen=True, slots=True)
class Origin:
    """Names the place of values in a wrapper.

    Args:
        kind: the kind of the object that holds them, or `helmfile` or `kustomization`.
        name: the name of the object, or of the release in a helmfile or a kustomization.
        path: leads from the object or the release to the values.
    """

    kind: str
    name: str
    path: tuple[str | int, ...]


@dataclass(frozen=True, slots=True, repr=False)
class WrappedValues(TextFile):
    """Holds values that are a part of another file."""

    origin: Origin


def is_local(chart: str) -> bool:
    """Return whether a path is a chart's folder or archive."""
    return exists(Path(chart, "Chart.yaml")) or (chart.lower().endswith((".tgz", ".tar.gz")) and exists(Path(chart)))
