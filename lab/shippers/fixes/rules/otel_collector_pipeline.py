"""Follows the pods' lines through the pipelines of the OpenTelemetry Collector.

A pipeline carries one *signal*, such as logs or metrics, from receivers to exporters. A *connector*
is an exporter of one pipeline and a receiver of another, so lines can pass several pipelines.

The lab proves a fix by a test, in which some pods log numbered lines. A *route* is the part of a
config that these lines pass.
"""

from dataclasses import dataclass
from functools import partial

from lab.deployments.formats.settings import LogPath
from lab.deployments.formats.tree import Setting
from lab.shippers.fixes.rules.scope import EditScope, log_paths


@dataclass(frozen=True, slots=True, repr=False)
class CollectorRoute:
    """Holds the whole config (`root`), and those of its components that the test's lines pass."""

    scope: EditScope
    root: Setting
    receivers: list[Setting]
    pipelines: list[Setting]
    exporters: dict[str, Setting]

    def container_operators(self) -> list[Setting]:
        """Return the receivers' `container` operators, which join the pieces of a long line."""
        operators = [operator for receiver in self.receivers for operator in receiver["operators"]]
        return [operator for operator in operators if operator["type"].text() == "container"]


def type_of(name: str | int) -> str:
    """Return the type in the name of a component or a pipeline: "kafka" for "kafka/audit"."""
    return str(name).partition("/")[0]


def storage_folder(extension: Setting) -> str:
    """Return the folder of a `file_storage` extension."""
    return extension["directory"].state_path() or "/var/lib/otelcol/file_storage"


def find_route(scope: EditScope) -> CollectorRoute:
    """Follow the test's lines through a config."""
    root = scope.config.root
    used_names = dict.fromkeys(_component_names(_log_pipelines(root), "receivers"))
    # A `receiver_creator` starts receivers at run time. They may read pod logs, but get no edits.
    creators = [name for name in used_names if type_of(name) == "receiver_creator"]
    file_receivers = [name for name in used_names if type_of(name) in ("filelog", "file_log")]

    # If no receiver reads pod logs, `tested_inputs` returns the first. With a creator, that must
    # not be an unrelated file receiver.
    tested_names = scope.tested_inputs([*creators, *file_receivers], partial(_paths_of, root))
    receivers = [root["receivers"][name] for name in tested_names if name in file_receivers]
    pipelines = _pipelines_fed_by({*tested_names, *creators}, root)
    return CollectorRoute(scope, root, receivers, pipelines, exporters_of(pipelines, root))


def _paths_of(root: Setting, receiver_name: str) -> list[LogPath]:
    receiver = root["receivers"][receiver_name]
    return log_paths(receiver["include"].texts(role="logs"), receiver["exclude"].texts())


def signals_of(root: Setting, exporter: str) -> list[str]:
    """Return the signals that an exporter sends. It has a queue for each."""
    signals = [
        type_of(name)
        for name, pipeline in root["service"]["pipelines"].children.items()
        if exporter in pipeline["exporters"].texts()
    ]
    return list(dict.fromkeys(signals))


def exporters_of(pipelines: list[Setting], root: Setting) -> dict[str, Setting]:
    """Return the exporters that get the lines of these pipelines, also through connectors."""
    later_pipelines = _pipelines_fed_by(_connectors_of(pipelines, root), root)
    names = _component_names(pipelines + later_pipelines, "exporters")

    # The keys are numbers only if the config wrongly has a list here.
    defined_names = [name for name in root["exporters"].children if isinstance(name, str)]
    return {name: root["exporters"][name] for name in defined_names if name in names}


def _log_pipelines(root: Setting) -> list[Setting]:
    pipelines = root["service"]["pipelines"].children
    return [pipeline for name, pipeline in pipelines.items() if type_of(name) == "logs"]


def _component_names(pipelines: list[Setting], role: str) -> list[str]:
    return [name for pipeline in pipelines for name in pipeline[role].texts()]


def _connectors_of(pipelines: list[Setting], root: Setting) -> set[str]:
    names = _component_names(pipelines, "exporters")
    return {name for name in names if name in root["connectors"].children}


def _pipelines_fed_by(sources: set[str], root: Setting) -> list[Setting]:
    """Return the log pipelines that get the lines of these receivers or connectors."""
    reached = [pipeline for pipeline in _log_pipelines(root) if _receives_from(pipeline, sources)]
    if new_connectors := _connectors_of(reached, root) - sources:
        return _pipelines_fed_by(sources | new_connectors, root)
    return reached


def _receives_from(pipeline: Setting, sources: set[str]) -> bool:
    return not sources.isdisjoint(pipeline["receivers"].texts())
