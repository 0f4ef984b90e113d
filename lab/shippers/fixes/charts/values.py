"""Writes edits into the values of a chart, or into the templates of the user's own chart.

The lab does not interpret templates. It guesses a way for each edit, renders the chart, and tries the next way for each edit that is
missing from the result.
"""

import bisect
import contextlib
import functools
import itertools
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import Object, ShipperInput
from lab.logs.formats.tree import ConfigEdit, KeyPath
from lab.logs.inputs.detect import is_plain_chart, read_input
from lab.logs.inputs.manifests import shown_path
from lab.logs.inputs.overlay import overlaid
from lab.logs.inputs.release import Release
from lab.logs.inputs.wrappers.renderer import FindProgram
from lab.shippers.fixes.changes import FindDifferences, Changes, NotExpressible, read_exact, render_with
from lab.shippers.fixes.charts.chart_values import read_chart_values
from lab.shippers.fixes.charts.config_ways import ConfigChange
from lab.shippers.fixes.charts.layers import Layer, ValueChange, Values, Way
from lab.shippers.fixes.charts.other_values import (
    check_branches,
    check_values_files,
    file_without_pod_edits,
    untested_values_files,
    values_files_in,
)
from lab.shippers.fixes.charts.overrides import find_overrides
from lab.shippers.fixes.charts.pod_ways import PodChange
from lab.shippers.fixes.charts.text_hooks import find_text_hooks
from lab.shippers.fixes.charts.tree_search import as_texts, dotted, nodes
from lab.shippers.fixes.charts.wrappers import find_layers, wrapper_files
from lab.shippers.fixes.config import ShipperConfig, read_config
from lab.shippers.fixes.edits import AddVolume, Edit
from lab.shippers.fixes.objects import pod_changes
from lab.shippers.fixes.text.config_text import edit_config, parse_config
from lab.shippers.fixes.text.trees import edit_tree, value_at
from lab.shippers.fixes.user_files import own_chart_folder

_Render = Callable[[Changes], ShipperConfig]
_STATE_SWITCH = re.compile(r"(?i)storage|checkpoint|persist")


@dataclass(frozen=True, slots=True, repr=False)
class _Step:
    """Holds one change, its name in messages, and the test of whether a rendered shipper has it."""

    title: str
    change: ConfigChange | PodChange
    is_done: Callable[[ShipperConfig], bool]


def edit_chart(
    source: ShipperInput, config: ShipperConfig, edits: Sequence[Edit], accepts: FindDifferences, *, helm: FindProgram, kubectl: FindProgram
) -> Changes:
    """Return the changes with which a chart renders the edits. The chart may be given directly or through a wrapper.

    Raises:
        NotExpressible: neither the values nor the user's own templates can express one of the edits exactly.
    """

    def render(changes: Changes) -> ShipperConfig:
        return read_config(render_with(source, changes, helm=helm, kubectl=kubectl), source)

    def render_alone(changes: Changes, file: Path) -> ShipperConfig:
        alone = ShipperInput(path=str(chart), values=[str(file)], release=source.release, namespace=source.namespace)
        return read_config(render_with(alone, changes, helm=helm, kubectl=kubectl), alone)

    def render_setting(entries: list[str]) -> ShipperConfig:
        marked = source.model_copy(update={"set_values": [*source.set_values, *entries]})
        return read_config(read_input(marked, helm, kubectl), marked)

    def search(steps: Sequence[_Step]) -> Changes:
        found = _find_changes(values, steps, edits, accepts, render)
        if chart and chart / "values.yaml" in found.repeating_files:  # As a default, it would stay when a switch removes that part.
            found = _find_changes(
                _with_writable_layer(values.without_file(chart / "values.yaml"), source, release), steps, edits, accepts, render
            )
        return found.changes

    def own(changes: Changes) -> Changes:
        return {path: text for path, text in changes.items() if chart and path.is_relative_to(chart) and path.exists()}

    values, release = _read_values(source, helm, kubectl)
    values = replace(values, overrides=functools.cache(functools.partial(find_overrides, values.chart, config, render_setting)))
    render_texts = functools.partial(_render_with_texts, values, render)
    text_hooks = functools.partial(find_text_hooks, values.chart, config, render_texts)
    values = replace(values, text_hooks=functools.cache(text_hooks))
    chart, pod_edits = own_chart_folder(release), [edit for edit in edits if not isinstance(edit, ConfigEdit)]
    if not own(changes := search(_steps(config, edits))):
        return changes
    others = untested_values_files(source, chart) if is_plain_chart(source) else []
    if file_without_pod_edits(others, own(changes), pod_edits, render_alone):
        changes = search(_steps(config, edits, pod_may_use_values=False))
        if file := file_without_pod_edits(others, own(changes), pod_edits, render_alone):
            raise NotExpressible(f"with {shown_path(file)}, the edited chart has the new config without the changes of the pod")
    check_branches({path: text for path, text in own(changes).items() if path in values.files})
    check_values_files(list(dict.fromkeys([*values_files_in(chart), *others])), own(changes), render_alone)
    return changes


def _render_with_texts(values: Values, render: _Render, texts: dict[KeyPath, str]) -> ShipperConfig:
    way = [ValueChange("set", path, text) for path, text in texts.items()]
    return render(values.after(way).changes)


def _find_changes(values: Values, steps: Sequence[_Step], edits: Sequence[Edit], accepts: FindDifferences, render: _Render) -> Values:
    for switch in _state_switches(values, edits):
        with contextlib.suppress(NotExpressible, Refused):
            switched = values.after([switch])
            rendered = render(switched.changes)
            found = _search(switched, [step for step in steps if not step.is_done(rendered)], render)
            if not accepts(found.changes):
                return found
    found = _search(values, steps, render)
    if not (differences := accepts(found.changes)):
        return found
    with contextlib.suppress(NotExpressible):  # A chart's value for one setting may also go into the config of another workload.
        found = _search(replace(values, only_overrides=True), steps, render)
        if not accepts(found.changes):
            return found
    raise NotExpressible(f"the changed values also change something else ({differences[0].removesuffix('.')})")


def _read_values(source: ShipperInput, helm: FindProgram, kubectl: FindProgram) -> tuple[Values, Release]:
    with overlaid({}) as read:
        release = read_input(source, helm, kubectl).release
    if release is None:
        raise NotExpressible("the input has no Helm release")
    try:
        chart = read_chart_values(release, str(helm()))
    except Refused as error:
        raise NotExpressible(f"the lab cannot {error.tried} to read its values") from None
    folder = own_chart_folder(release)
    files = [] if is_plain_chart(source) else wrapper_files(source)
    layers = find_layers(release, files, read)
    if folder and not layers and is_plain_chart(source):
        layers.append(Layer("values.yaml", folder / "values.yaml"))
    files += _own_files(folder, chart.templates) if folder else []
    values = Values(chart, layers, release.settings, [file for file in files if _is_text(file)], chart.effective)
    return _with_writable_layer(values, source, release), release


def _with_writable_layer(values: Values, source: ShipperInput, release: Release) -> Values:
    """Add a new values file if a chart without a wrapper has none that the lab may change."""
    if any(layer.file for layer in values.layers) or not is_plain_chart(source):
        return values
    file = _new_values_file(release)
    return replace(values, layers=[*values.layers, Layer(file.name, file)])


def _new_values_file(release: Release) -> Path:
    names = (f"{release.name}-values{f'-{number}' if number > 1 else ''}.yaml" for number in itertools.count(1))
    return next(Path.cwd() / name for name in names if not Path(name).exists())


def _own_files(chart: Path, templates: str) -> list[Path]:
    """Return a chart's templates, and the files that they read."""
    parts = [part for part in sorted(chart.iterdir()) if part.name == "templates" or re.search(rf'"{re.escape(part.name)}["/]', templates)]
    return [file for part in parts for file in (sorted(part.rglob("*")) if part.is_dir() else [part]) if file.name != "NOTES.txt"]


def _is_text(file: Path) -> bool:
    try:
        read_exact(file)
    except NotExpressible:
        return False
    return True


def _state_switches(values: Values, edits: Sequence[Edit]) -> list[ValueChange]:
    """Return the values such as `storage.enabled` that may be the chart's own way to add the volume of an edit."""
    if not any(isinstance(edit, AddVolume) and edit.mount_path in values.chart.templates for edit in edits):
        return []
    turned_off = [path for path, value in nodes(values.effective) if value is False and all(isinstance(key, str) for key in path)]
    return [ValueChange("set", path, True) for path in turned_off if _STATE_SWITCH.search(dotted(path))]


def _steps(config: ShipperConfig, edits: Sequence[Edit], *, pod_may_use_values: bool = True) -> list[_Step]:
    texts, workload = {file.path: file.text for file in config.files}, config.container.workload
    config_changes, of_pod = [], []
    for edit in edits:
        if isinstance(edit, ConfigEdit):
            before, texts[edit.file] = texts[edit.file], edit_config(config.program, texts[edit.file], [edit])
            if parse_config(config.program, before) != parse_config(config.program, texts[edit.file]):
                config_changes.append(ConfigChange(config.program, edit, before, texts[edit.file]))
            continue
        for change in pod_changes(config, edit):
            of_pod.append(PodChange(change.action, change.path, change.value, pod_may_use_values))
            workload = edit_tree(workload, change.action, change.path, change.value)
    trees = {path: parse_config(config.program, texts[path]) for path in {change.edit.file for change in config_changes}}
    return [
        *(
            _Step(dotted(each.edit.path), each, functools.partial(_has_setting, each.edit, trees[each.edit.file]))
            for each in config_changes
        ),
        *(_Step(f"the pod's {dotted(each.path[3:])}", each, functools.partial(_has_field, each, workload)) for each in of_pod),
    ]


def _has_setting(edit: ConfigEdit, intended: Any, rendered: ShipperConfig) -> bool:
    tree = next((parse_config(rendered.program, file.text) for file in rendered.files if file.path == edit.file), None)
    path = tuple(key.lower() if isinstance(key, str) else key for key in edit.path)
    return bool(value_at(as_texts(tree), path) == value_at(as_texts(intended), path))


def _has_field(change: PodChange, intended: Object, rendered: ShipperConfig) -> bool:
    workload = rendered.container.workload
    actual, expected = value_at(workload, change.path), value_at(intended, change.path)
    if change.path[-1] in ("command", "args"):
        containers = [value_at(each, change.path[:-1]) for each in (workload, intended)]
        actual, expected = ([*each.get("command", ()), *each.get("args", ())] for each in containers)
    elif change.action == "append":  # The order does not count, and the names of generated ConfigMaps may have changed.
        return isinstance(actual, list) and change.value in actual and len(actual) == len(expected)
    return bool(actual == expected)


def _search(values: Values, steps: Sequence[_Step], render: _Render) -> Values:
    """Return the values with which the rendered shipper has all steps."""
    failures = [0] * len(steps)
    while True:  # Each round uses up a way, and `_take` raises after the last one.
        states = [values]
        for step, count in zip(steps, failures, strict=True):
            states.append(_take(states[-1], step, count))
        if rendered := _rendered(states[-1], render):
            failed = [index for index, step in enumerate(steps) if not step.is_done(rendered)]
        else:
            failed = [bisect.bisect_left(states[1:-1], True, key=lambda state: _rendered(state, render) is None)]
        if not (failed and steps):
            return states[-1]
        for index in failed:
            failures[index] += 1


def _rendered(values: Values, render: _Render) -> ShipperConfig | None:
    try:
        return render(values.changes)
    except Refused:
        return None


def _take(values: Values, step: _Step, failures: int) -> Values:
    """Return the values after the step's first way that has not failed yet."""
    reasons: list[str] = []
    if found := next(itertools.islice(_writable(values, step, reasons), failures, None), None):
        return found
    raise NotExpressible(next(iter(reasons), f"no value of the chart changes {step.title}"))


def _writable(values: Values, step: _Step, reasons: list[str]) -> Iterator[Values]:
    """Yield the values after each different way that can be written, and collect why the others cannot."""
    seen: list[Way] = []
    with contextlib.suppress(NotExpressible, Refused):  # The remaining texts do not have the lines, or are not plain YAML.
        for way in step.change.ways(values):
            if way not in seen:
                seen.append(way)
                try:
                    yield values.after(way)
                except NotExpressible as error:
                    reasons.append(error.reason)
                except Refused as error:
                    reasons.append(f"the lab cannot {error.tried} in the values ({error.cause})")
