"""Puts a prefix before a shipper's Kafka topics, so that copies of it can be counted apart."""

from collections.abc import Iterator

from lab.core.errors import Refused
from lab.logs.formats.tree import ConfigEdit, Setting
from lab.shippers.fixes.config import ShipperConfig
from lab.shippers.fixes.rules.filebeat import enabled_output
from lab.shippers.fixes.rules.fluent_bit_pipeline import plugin, read_pipeline
from lab.shippers.fixes.rules.otel_collector_pipeline import kind

_COLLECTOR_TOPICS = {"logs": "otlp_logs", "metrics": "otlp_metrics", "traces": "otlp_spans", "profiles": "otlp_profiles"}


def prefix_topics(config: ShipperConfig, prefix: str) -> list[ConfigEdit]:
    """Return the edits after which the shipper writes only to topics that start with the prefix.

    Raises:
        Refused: a topic's whole name comes from the record or from the command line, or the lab cannot edit this program's config.
    """
    programs = {"fluent-bit": _fluent_bit, "otel-collector": _otel_collector, "filebeat": _filebeat}
    if config.program in programs:
        return list(dict.fromkeys(programs[config.program](config, prefix)))
    if config.settings.topics:
        raise _refusal(config, "the lab cannot edit this program's config", "test one deployment at a time")
    return []


def _refusal(config: ShipperConfig, cause: str, advice: str) -> Refused:
    return Refused(f"give each copy of {config.container.draft.label} its own topics", cause, advice)


def _from_record(config: ShipperConfig, key: str) -> Refused:
    return _refusal(config, f"with `{key}`, the whole name of a topic comes from the record", f"for the test, leave `{key}` out")


def _prefixed(topic: Setting, prefix: str, default: str = "") -> list[ConfigEdit]:
    return topic.set(f"{prefix}{topic.value or default}", unless=not (topic.value or default))


def _fluent_bit(config: ShipperConfig, prefix: str) -> Iterator[ConfigEdit]:
    """Prefix each listed topic. Fluent Bit then finds no match for `topic_key`, and uses the first topic."""
    for output in (output for output in read_pipeline(config).outputs if plugin(output) == "kafka"):
        if output["topic_key"].exists and output["dynamic_topic"].flag():
            raise _from_record(config, "dynamic_topic")
        topics = output["topics"]
        written, expanded = ",".join(str(entry.value) for entry in topics), ",".join(topics.texts("topic"))
        names = (written if written.count(",") == expanded.count(",") else expanded) or "fluent-bit"  # A variable may hold several.
        yield from topics.set(",".join(prefix + name.strip() for name in names.split(",")))


def _otel_collector(config: ShipperConfig, prefix: str) -> Iterator[ConfigEdit]:
    root = config.root
    for pipeline_name, pipeline in root["service"]["pipelines"].children.items():
        signal = kind(pipeline_name)
        for exporter in (root["exporters"][name] for name in pipeline["exporters"].texts() if kind(name) == "kafka"):
            for key, parent in (("topic_from_attribute", exporter), ("topic_from_metadata_key", exporter[signal])):
                if parent[key].text():
                    raise _from_record(config, key)
            topic = exporter["topic"] if exporter["topic"].exists and not exporter[signal]["topic"].exists else exporter[signal]["topic"]
            yield from _prefixed(topic, prefix, _COLLECTOR_TOPICS.get(signal, ""))


def _filebeat(config: ShipperConfig, prefix: str) -> Iterator[ConfigEdit]:
    root = config.root
    if any(option.startswith("output.kafka.topic") for option in root.syntax.reader.options("-E")):
        raise _refusal(config, "the option -E sets the topic", "set it in the config file")
    for output in enabled_output(root, "kafka"):
        yield from _prefixed(output["topic"], prefix)
        for rule in output["topics"]:  # With mappings, a rule's `topic` is only the key to look up.
            mapped = [setting for setting in rule["mappings"].walk() if isinstance(setting.value, str)]
            for topic in (*(mapped or [rule["topic"]]), rule["default"]):
                yield from _prefixed(topic, prefix)
