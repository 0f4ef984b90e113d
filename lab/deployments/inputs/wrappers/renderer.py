"""Renders the Helm releases of a wrapper, and applies the user's options to the shipper's.

A *wrapper* is a file of Flux, Argo CD, helmfile or kustomize that names a chart and its values.
One `Renderer` is passed to all code that reads the user's input. That code calls `choose` to find
the log shipper's release, `render_shipper` for that release, and `render` for any other. Finally,
`build_draft` combines the rendered objects with the notes that were collected on the way.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.core.credentials import without_login
from lab.core.errors import Command, Refused
from lab.deployments.formats.text import TextFile
from lab.deployments.inputs.objects.draft import Draft, dns_label
from lab.deployments.inputs.sources import chart as charts
from lab.deployments.inputs.sources.manifests import draft_of_files, shown_path
from lab.deployments.inputs.sources.release import Release, is_local
from lab.deployments.inputs.sources.unused_values import ineffective_file_warnings, unknown_keys
from lab.deployments.inputs.wrappers.candidates import Candidate, T, choose_shipper
from lab.deployments.inputs.wrappers.repository import Repository
from lab.experiments.shipper import ShipperInput
from lab.logs.pod_specs import Object

FindProgram = Callable[[], str | Path]
"""This returns the path of a program, and may download it first."""
GENERATED_NAME = "release-name"
"""Helm gives this name to a release that has none."""


@dataclass(slots=True, repr=False)
class Renderer:
    """Renders the charts of one input, and collects what the user should know about them."""

    # What the user has given
    user_input: ShipperInput
    find_helm: FindProgram
    find_kubectl: FindProgram
    wrapper_path: str  # The wrapper's file or folder, or "" if the user gives only a chart
    repository: Repository
    user_chart: str = ""  # A chart that replaces the wrapper's own
    user_values: list[TextFile] = field(default_factory=list)  # Files that override its values
    extra_manifests: list[TextFile] = field(default_factory=list)  # Objects that came with -f

    # What `render_shipper` has rendered, and the namespace for objects that name none
    shipper_release: Release | None = None
    namespace: str = ""
    # The manifests of the last `build_draft`, which may contain further wrappers
    files: list[TextFile] = field(default_factory=list)

    # What the readers of wrappers collect
    unwrapped: list[Object] = field(default_factory=list)  # Wrappers that are already rendered
    secrets: set[str] = field(default_factory=set)  # Values from Secrets, which messages must hide
    notes: list[str] = field(default_factory=list)  # Sentences on how the lab has read the input
    warnings: list[str] = field(default_factory=list)  # Sentences on values that have no effect

    @property
    def has_chart_options(self) -> bool:
        """Return whether the user has given an option that only applies to a chart."""
        return bool(
            self.user_chart
            or self.user_values
            or self.user_input.version
            or self.user_input.release
        )

    @property
    def chart_advice(self) -> str:
        """Return the command that works without access to the wrapper's chart."""
        command = f"lab shipper test CHART -f {self.wrapper_path}"
        return "name the chart's folder, archive or REPO/NAME yourself: " + Command(command)

    def new_release(self, label: str, name: str, namespace: str) -> Release:
        return Release(label, "", name, namespace, advice=self.chart_advice)

    def missing_chart(self, label: str, cause: str) -> Refused:
        return Refused(f"find the chart of {label}", cause, self.chart_advice)

    def note_missing_values_file(self, name: str) -> None:
        self.notes.append(
            f"The optional values file {name} is left out, because the lab cannot find it."
        )

    def choose(self, candidates: Sequence[Candidate[T]]) -> Candidate[T]:
        """Return the shipper's release, or refuse if the user's options leave that unclear."""
        return choose_shipper(candidates, self.user_input, self.wrapper_path, self.user_chart)

    def start_unwrapping(self, wrapper: Object, neighbours: list[tuple[str, Object]]) -> None:
        """Mark a wrapper as rendered, and let it refer to the objects in the same files."""
        self.unwrapped.append(wrapper)

        # The repository already has the extra manifests, which stay last so that they win. They
        # are now installed from there, so the draft must not add them again.
        self.repository.objects = [*neighbours, *self.repository.objects]
        self.extra_manifests = []

    def with_chosen_chart(self, release: Release) -> Release:
        """Return the release with the chart and the version that the user has given, if any."""
        if self.user_chart:
            version = "" if is_local(self.user_chart) else release.version
            release = replace(release, chart=self.user_chart, repository="", version=version)
        return replace(release, version=self.user_input.version or release.version)

    def render_shipper(self, release: Release) -> TextFile:
        """Render the shipper's release with the user's options."""
        release = self.with_chosen_chart(release)
        fallback = f"shipper-{dns_label(release.name)}"
        self.namespace = self.user_input.namespace or release.namespace or fallback

        settings = _with_user_settings(release.settings, self.user_input.set_values)
        values = [*release.values, *self.user_values]
        self.shipper_release = replace(
            release, namespace=self.namespace, values=values, settings=settings
        )

        rendered = self.render(self.shipper_release)
        if not rendered.text.strip():
            cause = "it has no objects with these values"
            raise Refused(f"use {release.label}", cause, "turn its DaemonSet on in the values")
        helm = str(self.find_helm())
        self.warnings += ineffective_file_warnings(
            self.shipper_release, self.user_values, rendered, helm
        )
        return rendered

    def forget_shipper(self) -> None:
        """Undo the choice of `render_shipper`, so that its release counts as any other."""
        self.shipper_release = None
        self.namespace = ""

    def render(self, release: Release) -> TextFile:
        """Render a release without the user's options."""
        if self.wrapper_path:
            self.notes.append(_describe_rendering(release))
        return charts.render(release, str(self.find_helm()))

    def read_from_chart(self, release: Release, name: str) -> TextFile | None:
        """Return a file of the chart that the shipper's release will have, if it has that file."""
        return charts.read_from_chart(self.with_chosen_chart(release), name, str(self.find_helm()))

    def build_draft(self, files: Sequence[TextFile], label: str) -> Draft:
        """Remember the rendered files, and return their objects with the notes and secrets."""
        self.files = [*files, *self.extra_manifests]
        draft = draft_of_files(self.files, label, "chart" if self.shipper_release else "manifests")
        draft.namespace = self.namespace
        draft.warnings = tuple(self.warnings)
        draft.secrets |= self.secrets
        for file in self.extra_manifests:
            draft.substitutions.append(f"The objects in {file.label} are installed too.")
        draft.substitutions += self.notes

        if release := self.shipper_release:
            draft.release = release
            draft.describe_unknown_keys = lambda: unknown_keys(release, str(self.find_helm()))
            if release.name != GENERATED_NAME:
                draft.name = dns_label(release.name)
        return draft

    def for_generated_wrapper(self, label: str, release: str) -> "Renderer":
        """Return a renderer for an inner wrapper, to which the user's values do not apply.

        Both renderers add to the same collections, such as `notes`.
        """
        options = {"values": [], "set_values": [], "version": "", "release": release}
        return Renderer(
            user_input=self.user_input.model_copy(update=options),
            find_helm=self.find_helm,
            find_kubectl=self.find_kubectl,
            wrapper_path=label,
            repository=Repository(self.repository.folder),
            notes=self.notes,
            secrets=self.secrets,
            unwrapped=self.unwrapped,
            warnings=self.warnings,
        )


def _describe_rendering(release: Release) -> str:
    chart = shown_path(Path(release.chart)) if release.is_local else release.chart
    if release.version:
        chart += f" {release.version}"
    if release.repository:
        chart += f" from {release.repository}"
    return without_login(f"The lab renders the chart {chart} with the values of {release.label}.")


def _with_user_settings(
    settings: Sequence[tuple[str, str]], user_assignments: Sequence[str]
) -> list[tuple[str, str]]:
    """Add the user's assignments, such as "image.tag=4.0", to a wrapper's options for Helm."""
    # Helm applies --set-string and --set-file after --set, whatever their order is. So the
    # wrapper's setting of a key must go if the user sets that key.
    user_keys = {assignment.partition("=")[0] for assignment in user_assignments}
    kept = [
        (option, assignment)
        for option, assignment in settings
        if assignment.partition("=")[0] not in user_keys
    ]
    return kept + [("--set", assignment) for assignment in user_assignments]
