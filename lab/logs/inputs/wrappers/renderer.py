"""Selects the shipper's release in a wrapper, applies the user's options to it, and renders it.

A *wrapper* is a file of Flux, Argo CD, helmfile or kustomize that names a chart and its values. All
code that reads an input shares one `Renderer`, and adds to it. `Renderer.draft` then ends the work.
"""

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
from lab.logs.inputs.credentials import without_login
from lab.logs.inputs.draft import Draft, dns_label
from lab.logs.inputs.manifests import draft_of_files, shown_path
from lab.logs.inputs.programs import is_other_program, other_program_title, shipper_title
from lab.logs.inputs.release import Release, is_local
from lab.logs.inputs.unused_values import ineffective_file_warnings, unknown_keys
from lab.logs.inputs.wrappers.repository import Repository

FindProgram = Callable[[], str | Path]
"""This returns the path of a program, and may download it first."""
GENERATED_NAME = "release-name"
"""Helm gives this name to a release that has none."""
_NAMES_LISTED_MAX = 10
T = TypeVar("T")


class UnknownRelease(Refused):
    """A wrapper lacks the release that the user names. One of its releases may generate it."""


@dataclass(frozen=True, slots=True)
class Candidate(Generic[T]):
    """Holds a wrapper's release as it is written. `content` is what its tool needs to render it."""

    name: str
    chart: str
    content: T

    @property
    def chart_name(self) -> str:
        return self.chart.rstrip("/").rpartition("/")[2]


@dataclass(slots=True, repr=False)
class Renderer:
    """Renders the charts of one input, and collects the `notes` about them for the user.

    Args:
        wrapper: the file or folder that is read, as the user named it.
        chart: the chart that the user gives in place of the wrapper's own, if any.
        values: the user's values files, which are applied after the wrapper's.
        tested: the shipper's release. It is None until `render_tested` sets it and `namespace`.
        namespace: the namespace that the wrapper gives to objects without one.
        secrets: the values that came from Secrets.
        added: the files with objects that the user gives with -f, unless a wrapper has taken them.
        unwrapped: the HelmReleases and Applications that have been replaced by their objects.
        files: all manifests, once `draft` has been called.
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

    @property
    def chart_advice(self) -> str:
        """Return the command that works without access to the wrapper's chart."""
        command = f"lab shipper test CHART -f {self.wrapper}"
        return f"name the chart's folder, archive or REPO/NAME yourself: {command}"

    def missing_chart(self, label: str, cause: str) -> Refused:
        return Refused(f"find the chart of {label}", cause, self.chart_advice)

    def note_missing_values_file(self, name: str) -> None:
        self.notes.append(
            f"The optional values file {name} is left out, because the lab cannot find it."
        )

    def choose(self, candidates: Sequence[Candidate[T]]) -> Candidate[T]:
        """Return the shipper's release.

        --release narrows the candidates by their names, or else by their charts. If several are
        left, the only one with the user's chart wins, or else the only one named like a shipper.
        """
        tried = f"use {self.wrapper}"
        if not candidates:
            advice = "give the file that installs the shipper"
            raise Refused(tried, "it installs no release", advice)

        names = list(dict.fromkeys(candidate.name for candidate in candidates))
        wanted = self.source.release
        if wanted:
            by_name = [candidate for candidate in candidates if candidate.name == wanted]
            by_chart = [candidate for candidate in candidates if candidate.chart_name == wanted]
            candidates = by_name or by_chart
        if not candidates:
            likely = next(filter(shipper_title, names), names[0])
            cause = f"{self.wrapper} has only {_list_names(names)}"
            raise UnknownRelease(f"find the release {wanted}", cause, f"--release {likely}")

        shippers = _named_like_shippers(candidates, self.source.program)
        given_chart = charts.chart_name(self.chart) if self.chart else None
        of_chart = [candidate for candidate in candidates if candidate.chart_name == given_chart]
        for group in (candidates, of_chart, shippers):
            if len(group) == 1:
                return group[0]

        if wanted or len(names) == 1:
            cause = f"it has {len(candidates)} releases named {candidates[0].name}"
            raise Refused(tried, cause, "give a file or a folder that has only one of them")
        example = (of_chart or shippers or candidates)[0]
        advice = f"select one, for example: --release {example.name}"
        raise Refused(tried, f"it has several releases: {_list_names(names)}", advice)

    def with_chosen_chart(self, release: Release) -> Release:
        """Return the release with the chart and the version that the user has given, if any."""
        if self.chart:
            version = "" if is_local(self.chart) else release.version
            release = replace(release, chart=self.chart, repository="", version=version)
        return replace(release, version=self.source.version or release.version)

    def render_tested(self, release: Release) -> TextFile:
        """Render the shipper's release with the user's options."""
        release = self.with_chosen_chart(release)
        fallback = f"shipper-{dns_label(release.name)}"
        self.namespace = self.source.namespace or release.namespace or fallback

        # Helm applies --set-string and --set-file after --set, whatever their order is. So the
        # wrapper's setting of a key must go if the user sets that key.
        user_keys = {assignment.partition("=")[0] for assignment in self.source.set_values}
        settings = [
            (option, assignment)
            for option, assignment in release.settings
            if assignment.partition("=")[0] not in user_keys
        ]
        settings += [("--set", assignment) for assignment in self.source.set_values]
        values = [*release.values, *self.values]
        self.tested = replace(release, namespace=self.namespace, values=values, settings=settings)

        rendered = self.render(self.tested)
        if not rendered.text.strip():
            cause = "it has no objects with these values"
            raise Refused(f"use {release.label}", cause, "turn its DaemonSet on in the values")
        helm = str(self.helm())
        self.warnings += ineffective_file_warnings(self.tested, self.values, rendered, helm)
        return rendered

    def render(self, release: Release) -> TextFile:
        """Render a release without the user's options."""
        if self.wrapper:
            chart = shown_path(Path(release.chart)) if release.is_local else release.chart
            if release.version:
                chart += f" {release.version}"
            if release.repository:
                chart += f" from {release.repository}"
            sentence = f"The lab renders the chart {chart} with the values of {release.label}."
            self.notes.append(without_login(sentence))
        return charts.render(release, str(self.helm()))

    def read_from_chart(self, release: Release, name: str) -> TextFile | None:
        """Return a file of the chart that the shipper's release will have, if it has that file."""
        return charts.read_from_chart(self.with_chosen_chart(release), name, str(self.helm()))

    def draft(self, files: Sequence[TextFile], label: str) -> Draft:
        """Remember the rendered files, and return their objects with the notes and secrets."""
        self.files = [*files, *self.added]
        draft = draft_of_files(self.files, label, "chart" if self.tested else "manifests")
        draft.namespace = self.namespace
        draft.warnings = tuple(self.warnings)
        draft.secrets |= self.secrets
        for file in self.added:
            draft.substitutions.append(f"The objects in {file.label} are installed too.")
        draft.substitutions += self.notes

        if release := self.tested:
            draft.release = release
            draft.describe_unknown_keys = lambda: unknown_keys(release, str(self.helm()))
            if release.name != GENERATED_NAME:
                draft.name = dns_label(release.name)
        return draft

    def for_generated_wrapper(self, label: str, release: str) -> "Renderer":
        """Return a renderer for an inner wrapper. It shares the notes, but gets no user values."""
        options = {"values": [], "set_values": [], "version": "", "release": release}
        return Renderer(
            self.source.model_copy(update=options),
            self.helm,
            self.kubectl,
            label,
            Repository(self.repository.folder),
            notes=self.notes,
            secrets=self.secrets,
            unwrapped=self.unwrapped,
            warnings=self.warnings,
        )


def _named_like_shippers(candidates: Sequence[Candidate[T]], program: str) -> list[Candidate[T]]:
    """Return the releases of programs that the lab parses, or else those of other shippers."""
    prefers_other = is_other_program(program)
    formats = [format_named(program)] if program and not prefers_other else FORMATS.values()

    parsed = []
    unparsed = []
    for candidate in candidates:
        names = f"{candidate.name} {candidate.chart_name}"
        if any(known.program_pattern.search(names) for known in formats):
            parsed.append(candidate)
        if other_program_title(names):
            unparsed.append(candidate)
    if prefers_other:
        return unparsed or parsed
    return parsed or unparsed


def _list_names(names: list[str]) -> str:
    if len(names) > _NAMES_LISTED_MAX:
        names = [*names[:_NAMES_LISTED_MAX], "others"]
    return join_with_and(names)
