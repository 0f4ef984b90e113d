"""Writes edits into the values of a Helm chart, or into the templates of the user's own chart.

Each edit becomes a *goal*: a setting or a field of the pod that the rendered chart must have. The
search for values that meet all goals is repeated with other restrictions until:

- the changes alter nothing else in the rendered objects, and
- a change of the chart's own files also works with the team's other values files.

A *plain* chart is given directly, and not through a *wrapper* such as Flux's HelmRelease.
"""

import functools
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from lab.core.errors import Refused
from lab.deployments.formats.tree import KeyPath
from lab.deployments.inputs.sources.detect import is_plain_chart, read_input
from lab.deployments.inputs.sources.manifests import shown_path
from lab.deployments.inputs.sources.overlay import overlaid
from lab.deployments.inputs.sources.release import Release
from lab.deployments.inputs.wrappers.renderer import FindProgram
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import (
    Changes,
    FindDifferences,
    NotExpressible,
    read_exact,
    render_with,
)
from lab.shippers.fixes.charts.chart_values import read_chart_values
from lab.shippers.fixes.charts.hooks import find_map_hooks, find_text_hooks
from lab.shippers.fixes.charts.layers import Layer, ReleaseValues, ValueChange
from lab.shippers.fixes.charts.other_values import (
    check_branches,
    check_values_files,
    file_without_pod_edits,
    untested_values_files,
    values_files_in,
)
from lab.shippers.fixes.charts.search import Goal, make_goals, meet_goals
from lab.shippers.fixes.charts.tree_search import has_no_index, walk
from lab.shippers.fixes.charts.wrappers import find_layers, wrapper_files
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edits import AddVolume, Edit, only_pod_edits
from lab.shippers.fixes.text.trees import dotted
from lab.shippers.fixes.user_files import own_chart_folder


def edit_chart(
    source: ShipperInput,
    config: ShipperConfig,
    edits: Sequence[Edit],
    find_differences: FindDifferences,
    *,
    helm: FindProgram,
    kubectl: FindProgram,
) -> Changes:
    """Return the changes with which a chart, given directly or in a wrapper, renders the edits.

    Raises:
        NotExpressible: neither the values nor the user's own templates express an edit exactly.
    """
    with overlaid({}) as opened_files:  # An empty overlay only records which files are read.
        release = read_input(source, helm, kubectl).release
    if release is None:
        raise NotExpressible("the input has no Helm release")

    renderer = _ChartRenderer(source, helm, kubectl)
    values = _with_hooks(_read_values(source, release, opened_files, helm), config, renderer)
    own_chart = own_chart_folder(release)
    editor = _ChartEditor(
        renderer=renderer,
        release=release,
        own_chart=own_chart,
        values=values,
        config=config,
        edits=edits,
        find_differences=find_differences,
    )

    changes = editor.find_changes(pod_may_use_values=True)
    if own_chart and _changes_within(own_chart, changes):
        return editor.fit_to_other_values(changes, own_chart)
    return changes


@dataclass(frozen=True, slots=True, repr=False)
class _ChartRenderer:
    """Renders variants of the input. Each method returns the shipper, or raises `Refused`."""

    source: ShipperInput
    helm: FindProgram
    kubectl: FindProgram

    def render(self, changes: Changes) -> ShipperConfig:
        draft = render_with(self.source, changes, helm=self.helm, kubectl=self.kubectl)
        return read_config(draft, self.source)

    def render_with_texts(self, values: ReleaseValues, texts: dict[KeyPath, str]) -> ShipperConfig:
        proposal = [ValueChange("set", path, text) for path, text in texts.items()]
        return self.render(values.apply(proposal).changes)

    def render_with_set_options(self, entries: list[str]) -> ShipperConfig:
        source = self.source.model_copy(update={"set_values": [*self.source.set_values, *entries]})
        return read_config(read_input(source, self.helm, self.kubectl), source)

    def render_with_only_file(
        self, chart: Path, changes: Changes, values_file: Path
    ) -> ShipperConfig:
        source = ShipperInput(
            path=str(chart),
            values=[str(values_file)],
            release=self.source.release,
            namespace=self.source.namespace,
        )
        return replace(self, source=source).render(changes)


@dataclass(frozen=True, slots=True, repr=False)
class _ChartEditor:
    """Holds all that stays the same while the search is repeated.

    Args:
        own_chart: the chart's folder if it is the user's own, and None for a vendor's chart.
        values: the release's values before any change.
        config: the shipper before any change.
        find_differences: compares all rendered objects with the intended ones.
    """

    renderer: _ChartRenderer
    release: Release
    own_chart: Path | None
    values: ReleaseValues
    config: ShipperConfig
    edits: Sequence[Edit]
    find_differences: FindDifferences

    def find_changes(self, *, pod_may_use_values: bool) -> Changes:
        """Return changes that give exactly the intended objects with the tested values."""
        goals = make_goals(self.config, self.edits, pod_may_use_values=pod_may_use_values)
        result = self._search(self.values, goals)
        if not self.own_chart:
            return result.changes

        # If a template writes `exporters.kafka` only for some installations, a new default for
        # `exporters.kafka.timeout` would give that exporter to all. It must go into another file.
        defaults_file = self.own_chart / "values.yaml"
        if defaults_file in result.files_recreating_sections:
            values = self.values.with_read_only(defaults_file)
            values = _with_writable_layer(values, self.renderer.source, self.release)
            result = self._search(values, goals)
        return result.changes

    def _search(self, values: ReleaseValues, goals: list[Goal]) -> ReleaseValues:
        """Return values that meet the goals and have no side effect, or raise `NotExpressible`."""
        render = self.renderer.render

        # First, try the chart's own way to add a volume, such as `storage.enabled: true`.
        for switch in _storage_switches(values, self.edits):
            with suppress(NotExpressible, Refused):
                switched = values.apply([switch])
                rendered = render(switched.changes)
                open_goals = [goal for goal in goals if not goal.is_met(rendered)]
                result = meet_goals(switched, open_goals, render)
                if not self.find_differences(result.changes):
                    return result

        # Second, try any values.
        result = meet_goals(values, goals, render)
        differences = self.find_differences(result.changes)
        if not differences:
            return result

        # A value may also go into the config of another workload. To avoid that, try only the
        # mappings that the chart merges into this config.
        with suppress(NotExpressible):
            result = meet_goals(replace(values, only_map_hooks=True), goals, render)
            if not self.find_differences(result.changes):
                return result

        example = differences[0].removesuffix(".")
        raise NotExpressible(f"the changed values also change something else ({example})")

    def fit_to_other_values(self, changes: Changes, chart: Path) -> Changes:
        """Return these changes of the user's own chart, or others that fit all its values files."""
        source = self.renderer.source
        untested = untested_values_files(source, chart) if is_plain_chart(source) else []
        render = functools.partial(self.renderer.render_with_only_file, chart)

        def file_with_old_pod(candidate: Changes) -> Path | None:
            in_chart = _changes_within(chart, candidate)
            return file_without_pod_edits(untested, in_chart, only_pod_edits(self.edits), render)

        # If all values files get the new config, they must all get the new pod. An edit of the
        # pod's template reaches them all, whereas a value may reach only the tested one.
        if file_with_old_pod(changes):
            changes = self.find_changes(pod_may_use_values=False)
            if file := file_with_old_pod(changes):
                raise NotExpressible(
                    f"with {shown_path(file)}, "
                    "the edited chart has the new config without the changes of the pod"
                )

        in_chart = _changes_within(chart, changes)
        check_branches({path: text for path, text in in_chart.items() if path in self.values.files})
        values_files = list(dict.fromkeys([*values_files_in(chart), *untested]))
        check_values_files(values_files, in_chart, render)
        return changes


def _changes_within(chart: Path, changes: Changes) -> Changes:
    """Return the changes of a chart's existing files."""
    in_folder = [path for path in changes if path.is_relative_to(chart)]
    return {path: changes[path] for path in in_folder if path.exists()}


def _read_values(
    source: ShipperInput, release: Release, opened_files: Sequence[Path], helm: FindProgram
) -> ReleaseValues:
    try:
        chart = read_chart_values(release, str(helm()))
    except Refused as error:
        raise NotExpressible(f"the lab cannot {error.tried} to read its values") from None

    input_files = [] if is_plain_chart(source) else wrapper_files(source)
    layers = find_layers(release, input_files, opened_files)
    template_files = []
    if folder := own_chart_folder(release):
        template_files = _template_files(folder, chart.templates)
        if not layers and is_plain_chart(source):
            layers.append(Layer("values.yaml", folder / "values.yaml"))

    text_files = [file for file in input_files + template_files if _is_text(file)]
    values = ReleaseValues(chart, layers, release.settings, text_files, chart.effective)
    return _with_writable_layer(values, source, release)


def _with_hooks(
    values: ReleaseValues, config: ShipperConfig, renderer: _ChartRenderer
) -> ReleaseValues:
    """Attach the searches for the values through which the chart takes extra settings.

    They render the chart several times, so each runs at most once, and only if it is needed.
    """
    render_texts = functools.partial(renderer.render_with_texts, values)
    map_hooks = functools.partial(
        find_map_hooks, values.chart, config, renderer.render_with_set_options
    )
    text_hooks = functools.partial(find_text_hooks, values.chart, config, render_texts)
    return replace(
        values, map_hooks=functools.cache(map_hooks), text_hooks=functools.cache(text_hooks)
    )


def _with_writable_layer(
    values: ReleaseValues, source: ShipperInput, release: Release
) -> ReleaseValues:
    """Add a new values file if a chart without a wrapper has none that the lab may change."""
    if any(layer.file for layer in values.layers) or not is_plain_chart(source):
        return values

    name = f"{release.name}-values.yaml"
    number = 1
    while Path(name).exists():
        number += 1
        name = f"{release.name}-values-{number}.yaml"
    return replace(values, layers=[*values.layers, Layer(name, Path.cwd() / name)])


def _template_files(chart: Path, templates: str) -> list[Path]:
    """Return a chart's templates, and what they may read, as in `.Files.Get "conf/main.conf"`."""
    files = []
    for part in sorted(chart.iterdir()):
        if part.name == "templates" or re.search(rf'"{re.escape(part.name)}["/]', templates):
            files.extend(sorted(part.rglob("*")) if part.is_dir() else [part])
    return [file for file in files if file.name != "NOTES.txt"]


def _is_text(file: Path) -> bool:
    try:
        read_exact(file)
    except NotExpressible:
        return False
    return True


def _storage_switches(values: ReleaseValues, edits: Sequence[Edit]) -> list[ValueChange]:
    """Return a change that turns on each storage switch, if the templates name an edit's volume."""
    mount_paths = [edit.mount_path for edit in edits if isinstance(edit, AddVolume)]
    if not any(path in values.chart.templates for path in mount_paths):
        return []

    switches = []
    for path, value in walk(values.effective):
        is_off = value is False and has_no_index(path)
        if is_off and re.search(r"(?i)storage|checkpoint|persist", dotted(path)):
            switches.append(ValueChange("set", path, True))
    return switches
