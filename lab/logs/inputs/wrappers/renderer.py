"""Selects the shipper's release in a wrapper, applies the user's options to it, and renders it."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Generic, TypeVar

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.deployment import Object, ShipperInput
from lab.logs.formats.table import FORMATS, format_named
from lab.logs.formats.text import TextFile
from lab.logs.inputs import chart as charts
from lab.logs.inputs.draft import Draft, dns_label
from lab.logs.inputs.manifests import draft_of_files, shown_path
from lab.logs.inputs.programs import is_other_program, other_program_title, shipper_title
from lab.logs.inputs.release import Release, is_local
from lab.logs.inputs.wrappers.repository import Repository

FindProgram = Callable[[], str | Path]
"""This returns the path of a program, and may download it first."""
GENERATED_NAME = "release-name"
"""Helm gives this name to a release that has none."""
_NAMES_LISTED_MAX = 10
T = TypeVar("T")


class UnknownRelease(Refused):
    """A wrapper does not have the release that the user names. One of its releases may still generate it."""


@dataclass(frozen=True, slots=True)
class Candidate(Generic[T]):
    """Holds one of a wrapper's releases before it is resolved. `chart` is the chart's name or path, as the wrapper writes it."""

    name: str
    chart: str
    content: T


@dataclass(slots=True, repr=False)
class Renderer:
    """Renders the charts of one input, and collects what the plan says about them.

    Args:
        source: the input with the user's options.
        helm: returns the path of helm.
        kubectl: returns the path of kubectl.
        wrapper: the file or folder that is read, as the user named it.
        repository: the working copy around it.
        chart: the chart that the user gives in place of the wrapper's own, if any.
        values: the user's values files, which are applied after the wrapper's.
        tested: the shipper's release, once it is rendered.
        namespace: the namespace that the wrapper gives to objects without one.
        notes: the sentences for the plan.
        secrets: the values that came from Secrets.
        added: the files with objects that the user gives with -f, unless a wrapper has taken them.
        unwrapped: the HelmReleases and Applications that have been replaced by their objects.
        files: the manifests of the draft.
        warnings: a sentence for each of the user's values files that seems to have no effect.
    """

    source: ShipperInput
    helm: FindProgram
    kubectl: FindProgram
    wrapper: str
    repository: Repository
    chart: str = ""
    values: list[TextFile] = field(default_factory=list)
    tested: Release | None = None
    namespace: str = ""
    notes: list[str] = field(default_factory=list)
    secrets: set[str] = field(default_factory=set)
    added: list[TextFile] = field(default_factory=list)
    unwrapped: list[Object] = field(default_factory=list)
    files: list[TextFile] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)

    @property
    def has_chart_options(self) -> bool:
        """Return whether the user has given an option that only applies to a chart."""
        return bool(self.chart or self.values or self.source.version or self.source.release)

    def choose(self, candidates: Sequence[Candidate[T]]) -> Candidate[T]:
        """Return the release that the user names, or else the only one that looks like a shipper."""
        names = list(dict.fromkeys(candidate.name for candidate in candidates))
        if not candidates:
            raise Refused(f"use {self.wrapper}", "it installs no release", "give the file that installs the shipper")
        listed = join_with_and(names[:_NAMES_LISTED_MAX] + ["others"] * (len(names) > _NAMES_LISTED_MAX))
        if wanted := self.source.release:
            found = [each for each in candidates if each.name == wanted] or [each for each in candidates if _base(each.chart) == wanted]
            if not found:
                likely = next(filter(shipper_title, names), names[0])
                raise UnknownRelease(f"find the release {wanted}", f"{self.wrapper} has only {listed}", f"--release {likely}")
            candidates = found
        program = self.source.program
        formats = [format_named(program)] if program and not is_other_program(program) else FORMATS.values()
        shippers = [each for each in candidates if any(one.program_pattern.search(f"{each.name} {_base(each.chart)}") for one in formats)]
        others = [each for each in candidates if other_program_title(f"{each.name} {_base(each.chart)}")]
        shippers = (others or shippers) if is_other_program(program) else (shippers or others)
        of_chart = [each for each in candidates if self.chart and _base(each.chart) == charts.chart_name(self.chart)]
        for found in (list(candidates), of_chart, shippers):
            if len(found) == 1:
                return found[0]
        if wanted or len(names) == 1:
            cause = f"it has {len(candidates)} releases named {candidates[0].name}"
            raise Refused(f"use {self.wrapper}", cause, "give a file or a folder that has only one of them")
        advice = f"select one, for example: --release {(of_chart or shippers or candidates)[0].name}"
        raise Refused(f"use {self.wrapper}", f"it has several releases: {listed}", advice)

    def with_chosen_chart(self, release: Release) -> Release:
        """Return the release with the chart and the version that the user has given in place of its own."""
        if self.chart:
            release = replace(release, chart=self.chart, repository="", version="" if is_local(self.chart) else release.version)
        return replace(release, version=self.source.version or release.version)

    def render_tested(self, release: Release) -> TextFile:
        """Render the shipper's release with the user's options."""
        release = self.with_chosen_chart(release)
        keys = {entry.partition("=")[0] for entry in self.source.set_values}
        # Helm applies --set-string and --set-file after --set, whatever their order is.
        settings = [(option, entry) for option, entry in release.settings if entry.partition("=")[0] not in keys]
        self.namespace = self.source.namespace or release.namespace or f"shipper-{dns_label(release.name)}"
        self.tested = replace(
            release,
            namespace=self.namespace,
            values=[*release.values, *self.values],
            settings=[*settings, *(("--set", entry) for entry in self.source.set_values)],
        )
        rendered = self.render(self.tested)
        if not rendered.text.strip():
            raise Refused(f"use {release.label}", "it has no objects with these values", "turn its DaemonSet on in the values")
        self.warnings += charts.ineffective_values(self.tested, self.values, rendered, str(self.helm()))
        return rendered

    def render(self, release: Release) -> TextFile:
        """Render a release as it is."""
        if self.wrapper:
            chart = shown_path(Path(release.chart)) if release.is_local else release.chart
            parts = [chart, release.version, release.repository and f"from {release.repository}"]
            sentence = f"The lab renders the chart {' '.join(filter(None, parts))} with the values of {release.label}."
            self.notes.append(charts.without_login(sentence))
        return charts.render(release, str(self.helm()))

    def missing_chart(self, label: str, cause: str) -> Refused:
        """Return the error for a chart that the lab cannot locate."""
        return Refused(f"find the chart of {label}", cause, self.chart_advice)

    @property
    def chart_advice(self) -> str:
        """Return the command that works without access to the wrapper's chart."""
        return f"name the chart's folder, archive or REPO/NAME yourself: lab shipper test CHART -f {self.wrapper}"

    def draft(self, files: Sequence[TextFile], label: str) -> Draft:
        """Return the objects of the rendered files, with everything that was collected."""
        self.files = [*files, *self.added]
        draft = draft_of_files(self.files, label, "chart" if self.tested else "manifests")
        draft.namespace, draft.warnings = self.namespace, tuple(self.warnings)
        draft.substitutions += [f"The objects in {file.label} are installed too." for file in self.added]
        draft.substitutions += self.notes
        draft.secrets |= self.secrets
        if release := self.tested:
            draft.name = draft.name if release.name == GENERATED_NAME else dns_label(release.name)
            draft.unknown_keys = lambda: charts.unknown_keys(release, str(self.helm()))
            draft.release = release
        return draft


def _base(chart: str) -> str:
    return chart.rstrip("/").rpartition("/")[2]
