"""Follows the pods' lines through the Collector's pipelines and connectors."""

from dataclasses import dataclass

from lab.logs.formats.settings import LogPath
from lab.logs.formats.tree import Setting
from lab.shippers.fixes.rules.scope import Scope, log_paths


@dataclass(frozen=True, slots=True, repr=False)
class PodLogs:
    """Holds the whole config, the receivers that read the pods' logs, and the pipelines and exporters that get their lines."""

    scope: Scope
    root: Setting
    receivers: list[Setting]
    pipelines: list[Setting]
    exporters: dict[str, Setting]


def kind(name: str | int) -> str:
    """Return the type in the name of a component or a pipeline."""
    return str(name).partition("/")[0]


def read_pod_logs(scope: Scope) -> PodLogs:
    """Return the components that handle the pods' lines."""
    root = scope.config.root
    logs = [pipeline for name, pipeline in root["service"]["pipelines"].children.items() if kind(name) == "logs"]
    used = list(dict.fromkeys(name for pipeline in logs for name in pipeline["receivers"].texts()))
    creators = [name for name in used if kind(name) == "receiver_creator"]
    files = [name for name in used if kind(name) in ("filelog", "file_log")]
    # A receiver_creator comes first, so that an unrelated receiver does not stand in for it.
    names = scope.inputs([*creators, *files], lambda name: _paths(root["receivers"][name]))
    pipelines = _pipelines_from({*names, *creators}, logs, root)
    receivers = [root["receivers"][name] for name in names if name in files]
    return PodLogs(scope, root, receivers, pipelines, exporters_of(pipelines, root))


def _paths(receiver: Setting) -> list[LogPath]:
    return log_paths(receiver["include"].texts("logs"), receiver["exclude"].texts())


def signals_of(root: Setting, exporter: str) -> list[str]:
    """Return the signals that an exporter sends. It has a queue for each."""
    pipelines = root["service"]["pipelines"].children
    return list(dict.fromkeys(kind(name) for name, pipeline in pipelines.items() if exporter in pipeline["exporters"].texts()))


def exporters_of(pipelines: list[Setting], root: Setting) -> dict[str, Setting]:
    """Return the exporters that get the lines of these pipelines, also through connectors."""
    logs = [pipeline for name, pipeline in root["service"]["pipelines"].children.items() if kind(name) == "logs"]
    connectors = {name for pipeline in pipelines for name in pipeline["exporters"].texts() if name in root["connectors"].children}
    names = [name for pipeline in (*pipelines, *_pipelines_from(connectors, logs, root)) for name in pipeline["exporters"].texts()]
    return {key: one for key, one in root["exporters"].children.items() if isinstance(key, str) and key in names}


def _pipelines_from(sources: set[str], logs: list[Setting], root: Setting) -> list[Setting]:
    reached: list[Setting] = []
    for _ in logs:  # Each round follows one more connector.
        reached = [pipeline for pipeline in logs if sources & set(pipeline["receivers"].texts())]
        sources = sources | {name for one in reached for name in one["exporters"].texts() if name in root["connectors"].children}
    return reached
