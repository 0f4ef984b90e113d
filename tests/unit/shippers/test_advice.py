"""Tests that the advice matches the hardened configs, whose runs are its evidence."""

from dataclasses import replace

import pytest
from ruamel.yaml import YAML

from lab.core import paths
from lab.shippers.advice.fixes import applied_fixes, describe_config, fixes_for, instruction, lines_to_add
from lab.shippers.results import PlannedShipper
from tests.shipper_inputs import load, manifests

PROGRAMS = ("fluent-bit", "otel-collector", "filebeat", "syslog-ng")
SMALL_QUEUE = "name kafka\n  Retry_Limit no_limits\n  rdkafka.queue.buffering.max.messages 10000\n"


def config(program, name):
    (file,) = (paths.project() / "manifests/shippers" / program).glob(f"{name}.*")
    return file.read_text()


@pytest.mark.parametrize(("program", "name"), [*((program, "lossless") for program in PROGRAMS), ("fluent-bit", "values-lossless")])
def test_hardened_config_has_every_advised_setting(program, name):
    assert applied_fixes(program, config(program, name)) == tuple(fix.name for fix in fixes_for(program) if fix.config) != ()


@pytest.mark.parametrize("program", ["otel-collector", "filebeat", "syslog-ng"])
def test_default_config_has_no_fix(program):
    assert applied_fixes(program, config(program, "default")) == ()


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Name tail\r\n  Refresh_Interval 1\r\n  READ_FROM_HEAD True\r\n" + SMALL_QUEUE, ("read-from-head", "frequent-scan")),
        ("name tail\n  Refresh_Interval 10\n  # read_from_head true\n" + SMALL_QUEUE, ()),
        ("name tail\n  read_from_head true\n  DB /var/log/flb.db\n" + SMALL_QUEUE, ("read-from-head",)),
        ("name tail\n  read_from_head true\n  DB /var/log/flb.db\n", ()),
    ],
)
def test_settings_are_recognised_in_any_letter_case_but_not_in_comments(text, expected):
    assert applied_fixes("fluent-bit", text) == expected


def is_part_of(part, whole):
    if isinstance(part, dict):
        return all(key in whole and is_part_of(value, whole[key]) for key, value in part.items())
    if isinstance(part, str) and "\n" in part:
        return set(part.lower().splitlines()) <= set(whole.lower().splitlines())
    return part == whole


@pytest.mark.parametrize("program", ["fluent-bit", "otel-collector"])
def test_advised_chart_values_are_those_of_the_hardened_values_file(program):
    """The one exception is Fluent Bit's `db`, which the hardened values leave out at a cost that the advice states."""
    parse = YAML(typ="safe").load
    for fix in fixes_for(program):
        lines = lines_to_add(fix, PlannedShipper(name="x", program=program, kind="chart"))
        values = parse(lines.replace("        db /var/lib/fluent-bit/tail.db\n", "") or "{}")
        assert is_part_of(values, parse(config(program, "values-lossless"))), fix.name


COLLECTOR = """
receivers: {filelog: {include: [/var/log/pods/*/*/*.log]}}
processors: {memory_limiter: {}, transform/cards: {}, batch/logs: {}, batch: {}}
exporters: {kafka: {brokers: [kafka.example:9092]}, debug: {}}
service:
  pipelines:
    logs: {receivers: [filelog], processors: [memory_limiter, transform/cards, batch/logs], exporters: [kafka]}
    logs/debug: {receivers: [filelog], processors: [transform/cards], exporters: [debug]}
    traces: {receivers: [filelog], processors: [batch], exporters: [debug]}
"""


@pytest.mark.parametrize("kind", ["chart", "config"])
def test_advice_keeps_the_processor_that_masks_card_numbers(tmp_path, kind):
    described = describe_config(load(tmp_path, {"collector.yaml": COLLECTOR}))
    shipper = PlannedShipper(name="x", program="otel-collector", kind=kind, **described)
    (fix,) = (fix for fix in fixes_for("otel-collector") if "backlog" in fix.scenarios)
    advised = YAML(typ="safe").load(lines_to_add(fix, shipper))
    assert advised.get("config", advised)["service"]["pipelines"] == {"logs": {"processors": ["memory_limiter", "transform/cards"]}}
    assert "keep its entries" in instruction(fix, shipper)
    assert "processors" not in lines_to_add(fix, shipper.model_copy(update={"log_processors": {}}))


@pytest.mark.parametrize(
    ("label", "start"), [("fluent-bit-0.58.1", "config:"), ("fluent-bit-collector-1.1.1", "pipeline:"), (None, "pipeline:")]
)
def test_values_are_printed_only_for_the_chart_that_has_these_keys(tmp_path, label, start):
    objects = manifests()
    objects[1]["metadata"]["labels"] = {"helm.sh/chart": label} if label else {}
    described = describe_config(replace(load(tmp_path, {"agent.yaml": objects}), kind="chart"))
    assert lines_to_add(fixes_for("fluent-bit")[0], PlannedShipper(name="x", program="fluent-bit", kind="chart", **described)).startswith(
        start
    )


@pytest.mark.parametrize(
    ("program", "buffer", "limit"),
    [
        ("fluent-bit", "storage.type", "storage.total_limit_size"),
        ("otel-collector", "queue_size", "sizer: bytes"),
        ("filebeat", "queue.disk", "max_size"),
        ("syslog-ng", "disk-buffer", "disk-buf-size"),
    ],
)
def test_every_advised_buffer_has_a_limit_in_bytes(program, buffer, limit):
    texts = [text for fix in fixes_for(program) for text in (fix.config, fix.values) if buffer in text]
    assert {limit in text for text in texts} == {True}
