"""Follows the pods' lines through the pipelines of the OpenTelemetry Collector.

A pipeline carries one *signal*, such as logs or metrics, from receivers to exporters. A *connector*
is an exporter of one pipeline and a receiver of another, so lines can pass several pipelines.
"""

from dataclasses import dataclass

from lab.logs.formats.settings import LogPath
from lab.logs.formats.tree import Setting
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
    creators = [name for name in used_names if type_of(name) == "receiver_creator"]
    file_receivers = [name for name in used_names if type_of(name) in ("filelog", "file_log")]

    def paths_of(name: str) -> list[LogPath]:
        receiver = root["receivers"][name]
        return log_paths(receiver["include"].texts("logs"), receiver["exclude"].texts())

    # A `receiver_creator` starts its own receivers at run time. It comes first, because the first
    # entry is the fallback if no receiver reads pod logs, and an unrelated one must not be edited.
    tested_names = scope.tested_inputs([*creators, *file_receivers], paths_of)
    receivers = [root["receivers"][name] for name in tested_names if name in file_receivers]
    pipelines = _pipelines_fed_by({*tested_names, *creators}, root)
    return CollectorRoute(scope, root, receivers, pipelines, exporters_of(pipelines, root))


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
    pipelines = _log_pipelines(root)
    reached: list[Setting] = []
    for _ in pipelines:  # Each round follows one more connector.
        reached = [pipeline for pipeline in pipelines if _receives_from(pipeline, sources)]
        sources = sources | _connectors_of(reached, root)
    return reached


def _receives_from(pipeline: Setting, sources: set[str]) -> bool:
    return not sources.isdisjoint(pipeline["receivers"].texts())
