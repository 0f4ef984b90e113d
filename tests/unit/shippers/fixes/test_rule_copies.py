"""Tests the edits that let copies of a shipper run side by side."""

import pytest

from lab.core.errors import Refused
from lab.shippers.fixes.rules.state import separate_state
from lab.shippers.fixes.rules.topics import prefix_topics
from tests.support.fix_rule_inputs import STATE, collector, deploy, filebeat, fluent_bit

KAFKA = {"name": "kafka", "brokers": "b.example:9092"}
BROKERS = {"brokers": ["b.example:9092"]}
RULES = {
    "hosts": ["b.example:9092"],
    "topic": "%{[fields.team]}",
    "topics": [{"topic": "errors", "when.contains.message": "ERR"}],
}


@pytest.mark.parametrize(
    ("program", "config", "topics"),
    [
        ("fluent-bit", fluent_bit(), ["v1-fluent-bit"]),
        (
            "fluent-bit",
            fluent_bit({}, KAFKA | {"Topics": "a, b"}, outputs=[KAFKA | {"topics": "c"}]),
            ["v1-a", "v1-b", "v1-c"],
        ),
        (
            "fluent-bit",
            fluent_bit({}, KAFKA | {"topics": "${TOPICS}"}, env={"TOPICS": "a,b"}),
            ["v1-a", "v1-b"],
        ),
        ("otel-collector", collector(), ["v1-otlp_logs"]),
        (
            "otel-collector",
            collector(
                {},
                {"kafka": BROKERS | {"topic": "a"}, "kafka/b": BROKERS | {"logs": {"topic": "b"}}},
            ),
            ["v1-a", "v1-b"],
        ),
        ("filebeat", filebeat(**{"output.kafka": RULES}), ["v1-*", "v1-errors"]),
    ],
)
def test_every_topic_gets_the_prefix(tmp_path, program, config, topics):
    original = deploy(tmp_path, program, config)
    assert original.edited(prefix_topics(original.config, "v1-")).config.settings.topics == topics


@pytest.mark.parametrize(
    ("program", "config"),
    [
        ("fluent-bit", fluent_bit({}, KAFKA | {"topic_key": "team", "dynamic_topic": "On"})),
        ("otel-collector", collector({}, {"kafka": BROKERS | {"topic_from_attribute": "team"}})),
    ],
)
def test_a_topic_from_the_record_is_refused(tmp_path, program, config):
    with pytest.raises(Refused, match="comes from the record"):
        prefix_topics(deploy(tmp_path, program, config).config, "v1-")


@pytest.mark.parametrize(
    ("program", "config"),
    [
        (
            "fluent-bit",
            lambda folder: fluent_bit(
                {"db": f"{folder}/flb.db"}, service={"storage.path": f"{folder}/flb/"}
            ),
        ),
        ("filebeat", lambda folder: filebeat(**{"path.data": f"{folder}/beat"})),
        (
            "otel-collector",
            lambda folder: collector(
                extensions={"file_storage": {"directory": f"{folder}/otel"}},
                service={"extensions": ["file_storage"]},
            ),
        ),
    ],
)
def test_only_state_in_a_shared_folder_is_renamed(tmp_path, program, config):
    def state(suffix):
        settings = shared.edited(separate_state(shared.config, suffix)).config.settings
        return {*settings.state_files, *settings.state_folders}

    shared = deploy(tmp_path, program, config("/var/log"))
    assert state("a")
    assert not state("a") & state("b")
    assert separate_state(deploy(tmp_path, program, config("/data"), **STATE).config, "a") == []
