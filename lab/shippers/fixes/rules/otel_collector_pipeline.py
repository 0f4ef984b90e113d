"""Follows the pods' lines through the Collector's pipelines and connectors."""

from dataclasses import dataclass

from lab.logs.formats.tree import Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.pod_logs import pod_log_inputs


@dataclass(frozen=True, slots=True, repr=False)
class PodLogs:
    """Holds the whole config, the receivers that read the pods' logs, and the pipelines and exporters that get their lines."""

    root: Setting
    receivers: list[Setting]
    pipelines: list[Setting]
    exporters: dict[str, Setting]


def kind(name: str | int) -> str:
    """Return the type in the name of a component or a pipeline."""
    return str(name).partition("/")[0]


def read_pod_logs(config: ShipperConfig) -> PodLogs:
    """Return the components that handle the pods' lines."""
    root = config.root
    logs = [pipeline for name, pipeline in root["service"]["pipelines"].children.items() if kind(name) == "logs"]
    used = list(dict.fromkeys(name for pipeline in logs for name in pipeline["receivers"].texts()))
    creators = [name for name in used if kind(name) == "receiver_creator"]
    files = [name for name in used if kind(name) in ("filelog", "file_log")]
    # A receiver_creator comes first, so that an unrelated receiver does not stand in for it.
    names = pod_log_inputs(config.container, [*creators, *files], lambda name: root["receivers"][name]["include"].texts("logs"))
    pipelines = _pipelines_from({*names, *creators}, logs, root)
    receivers = [root["receivers"][name] for name in names if name in files]
    return PodLogs(root, receivers, pipelines, exporters_of(pipelines, root))


def exporters_of(pipelines: list[Setting], root: Setting) -> dict[str, Setting]:
    """Return the exporters that get the lines of these pipelines, also through connectors."""
    logs = [pipeline for name, pipeline in root["service"]["pipelines"].children.items() if kind(name) == "logs"]
    connectors = {name for pipeline in pipelines for name in pipeline["exporters"].texts() if name in root["connectors"].children}
    names = [name for pipeline in (*pipelines, *_pipelines_from(connectors, logs, root)) for name in pipeline["exporters"].texts()]
    return {name: root["exporters"][name] for name in names if name in root["exporters"].children}


def _pipelines_from(sources: set[str], logs: list[Setting], root: Setting) -> list[Setting]:
    reached: list[Setting] = []
    for _ in logs:  # Each round follows one more connector.
        reached = [pipeline for pipeline in logs if sources & set(pipeline["receivers"].texts())]
        sources = sources | {name for one in reached for name in one["exporters"].texts() if name in root["connectors"].children}
    return reached
