"""Puts a prefix before a shipper's Kafka topics, so that `logs` becomes `patched.logs`.

To prove a patch, the lab runs several copies of a shipper side by side, and all of them send the
same lines. Only the topic tells which copy has delivered a line.
"""

from collections.abc import Iterator

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.filebeat import enabled_outputs
from lab.shippers.fixes.rules.fluent_bit_pipeline import plugin_of, read_pipeline
from lab.shippers.fixes.rules.otel_collector_pipeline import type_of

_FLUENT_BIT_DEFAULT_TOPIC = "fluent-bit"
_COLLECTOR_DEFAULT_TOPICS = {
    "logs": "otlp_logs",
    "metrics": "otlp_metrics",
    "traces": "otlp_spans",
    "profiles": "otlp_profiles",
}


def prefix_topics(config: ShipperConfig, prefix: str) -> list[ConfigEdit]:
    """Return the edits after which the shipper writes only to topics that start with the prefix.

    Raises:
        Refused: a topic's whole name comes from the record or from the command line, or the lab
            cannot edit this program's config.
    """
    match config.program:
        case "fluent-bit":
            edits = _fluent_bit_edits(config, prefix)
        case "otel-collector":
            edits = _collector_edits(config, prefix)
        case "filebeat":
            edits = _filebeat_edits(config, prefix)
        case _ if config.settings.topics:
            cause = "the lab cannot edit this program's config"
            raise _refusal(config, cause, "test one deployment at a time")
        case _:
            return []
    return list(dict.fromkeys(edits))  # Several pipelines may share an exporter.


def _refusal(config: ShipperConfig, cause: str, advice: str) -> Refused:
    label = config.container.draft.label
    return Refused(f"give each copy of {label} its own topics", cause, advice)


def _topic_from_record(config: ShipperConfig, key: str) -> Refused:
    cause = f"with `{key}`, the whole name of a topic comes from the record"
    return _refusal(config, cause, f"for the test, leave `{key}` out")


def _add_prefix(topic: Setting, prefix: str, default: str = "") -> list[ConfigEdit]:
    name = topic.value or default
    return topic.set(f"{prefix}{name}") if name else []


def _fluent_bit_edits(config: ShipperConfig, prefix: str) -> Iterator[ConfigEdit]:
    """Prefix each listed topic.

    A record's `topic_key` then matches none of them, so all lines go to the first. That is enough
    to tell the copies apart.
    """
    for output in read_pipeline(config).outputs:
        if plugin_of(output) != "kafka":
            continue
        if output["topic_key"].exists and output["dynamic_topic"].flag():
            raise _topic_from_record(config, "dynamic_topic")

        prefixed = [prefix + name for name in _topic_names(output["topics"])]
        yield from output["topics"].set(",".join(prefixed))


def _topic_names(topics: Setting) -> list[str]:
    """Return Fluent Bit's topics as written, such as `${TOPIC}`, or else expanded.

    A variable that holds several topics, such as `a,b`, is expanded, because each needs the prefix.
    """
    written = ",".join(str(entry.value) for entry in topics).split(",")
    expanded = ",".join(topics.texts(role="topic")).split(",")
    names = written if len(written) == len(expanded) else expanded
    return [_FLUENT_BIT_DEFAULT_TOPIC] if names == [""] else [name.strip() for name in names]


def _collector_edits(config: ShipperConfig, prefix: str) -> Iterator[ConfigEdit]:
    for pipeline_name, pipeline in config.root["service"]["pipelines"].children.items():
        signal = type_of(pipeline_name)
        for name in pipeline["exporters"].texts():
            if type_of(name) == "kafka":
                topic = _collector_topic(config, config.root["exporters"][name], signal)
                yield from _add_prefix(topic, prefix, _COLLECTOR_DEFAULT_TOPICS.get(signal, ""))


def _collector_topic(config: ShipperConfig, exporter: Setting, signal: str) -> Setting:
    """Return the setting that names a signal's topic: `logs.topic`, or else the general `topic`."""
    if exporter["topic_from_attribute"].text():
        raise _topic_from_record(config, "topic_from_attribute")
    if exporter[signal]["topic_from_metadata_key"].text():
        raise _topic_from_record(config, "topic_from_metadata_key")

    if exporter["topic"].exists and not exporter[signal]["topic"].exists:
        return exporter["topic"]
    return exporter[signal]["topic"]


def _filebeat_edits(config: ShipperConfig, prefix: str) -> Iterator[ConfigEdit]:
    overrides = config.root.syntax.reader.argument_values("-E")
    if any(option.startswith("output.kafka.topic") for option in overrides):
        raise _refusal(config, "the option -E sets the topic", "set it in the config file")

    for output in enabled_outputs(config.root, "kafka"):
        yield from _add_prefix(output["topic"], prefix)
        for rule in output["topics"]:
            for topic in _topics_of_rule(rule):
                yield from _add_prefix(topic, prefix)


def _topics_of_rule(rule: Setting) -> list[Setting]:
    """Return the settings of a rule that name topics. With mappings, `topic` is only their key.

    For example: `{topic: "%{[level]}", mappings: {error: alerts}, default: logs}`.
    """
    mapped = [entry for entry in rule["mappings"].walk() if isinstance(entry.value, str)]
    return [*(mapped or [rule["topic"]]), rule["default"]]
