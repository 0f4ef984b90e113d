"""Tests the fixes that a shipper test stores for its advice, and the printed advice for syslog-ng."""

import pytest

from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.inputs.sources.detect import read_input
from lab.experiments.shipper import ShipperInput
from lab.live.console import terminal
from lab.shippers.advice import PATCHED_PROGRAMS
from lab.shippers.advice.syslog_ng import manual_fixes
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.edit_lines import describe_edit
from lab.shippers.fixes.edits import AddArgument, AddVolume, Fix, SetSecurityContext
from lab.shippers.fixes.rules.table import RULES
from lab.shippers.planning import advice as shipper_advice
from lab.shippers.planning import plan as shipper_plan
from lab.shippers.planning.request import ShipperRequest
from tests.support.shipper_inputs import PASSWORD, fluent_bit, sasl, write

CLASSIC = """
[INPUT]
    Name systemd
[INPUT]
    Name tail
    Alias k8s-logs
    Path /var/log/containers/*.log
[OUTPUT]
    Name kafka
    Match *
    Brokers kafka.example:9092
    Topics logs
"""
COLLECTOR = """
receivers: {filelog/pods: {include: [/var/log/pods/*/*/*.log]}}
processors: {transform/cards: {}, batch/logs: {}}
exporters: {kafka/main: {brokers: [kafka.example:9092]}}
service:
  pipelines:
    logs: {receivers: [filelog/pods], processors: [transform/cards, batch/logs], exporters: [kafka/main]}
"""
FILEBEAT = """
filebeat.inputs:
  - {type: filestream, id: pods, paths: [/var/log/containers/*.log]}
output.kafka: {hosts: ["kafka.example:9092"], topic: logs}
"""


def planned(*inputs, **options):
    return (
        shipper_plan._read_request(ShipperRequest.of(*inputs, **options), terminal())
        .stored_plan()
        .shippers
    )


def file_with(folder, text):
    write(folder, {"agent": text})
    return str(folder / "agent")


@pytest.mark.parametrize(
    ("text", "edit", "expected"),
    [
        (
            CLASSIC,
            ("set", ("pipeline", "inputs", 1, "Read_from_Head"), True),
            ["input tail (k8s-logs): Read_from_Head true"],
        ),
        (CLASSIC, ("set", ("service", "storage.path"), "/state"), ["service: storage.path /state"]),
        (
            CLASSIC,
            ("remove", ("pipeline", "outputs", 0, "Retry_Limit")),
            ["output kafka: remove Retry_Limit"],
        ),
        (
            COLLECTOR,
            ("set", ("exporters", "kafka/main", "a"), {"b": 0, "c": [1]}),
            ["exporter kafka/main: a.b 0", "exporter kafka/main: a.c [1]"],
        ),
        (
            COLLECTOR,
            ("drop", ("service", "pipelines", "logs", "processors"), "batch"),
            ["pipeline logs: remove batch from processors"],
        ),
        (
            COLLECTOR,
            ("append", ("service", "extensions"), "file_storage"),
            ["service: add file_storage to extensions"],
        ),
        (
            FILEBEAT,
            ("set", ("filebeat.inputs", 0, "close", "removed"), False),
            ["input filestream (pods): close.removed false"],
        ),
        (FILEBEAT, ("set", ("queue.disk", "max_size"), "1GB"), ["config: queue.disk.max_size 1GB"]),
        (
            FILEBEAT,
            AddVolume("state", "/data", {"hostPath": {"path": "/var/a"}}),
            ["pod: hostPath volume at /data {path: /var/a}"],
        ),
        (FILEBEAT, AddArgument("-v"), ["pod: argument -v"]),
        (FILEBEAT, SetSecurityContext("runAsUser", 0), ["pod: securityContext.runAsUser 0"]),
    ],
)
def test_edit_is_described_under_the_users_own_names(tmp_path, text, edit, expected):
    source = ShipperInput(path=file_with(tmp_path, text))
    config = read_config(read_input(source, None, None), source)
    assert (
        describe_edit(
            config, ConfigEdit(config.files[0].path, *edit) if isinstance(edit, tuple) else edit
        )
        == expected
    )


@pytest.mark.parametrize(
    ("text", "component"),
    [
        (CLASSIC, "input tail (k8s-logs): "),
        (COLLECTOR, "exporter kafka/main: "),
        (FILEBEAT, "input filestream (pods): "),
    ],
)
def test_plan_stores_the_fixes_of_the_users_config(tmp_path, text, component):
    (shipper,) = planned(file_with(tmp_path, text), quick=True, all_nodes=True)
    lines = "".join(fix.lines for fix in shipper.advice.fixes)
    assert (component in lines, "systemd" in lines, "remove transform/cards" in lines) == (
        True,
        False,
        False,
    )
    assert shipper.advice.command == f"lab shipper fix {tmp_path}/agent --quick"


def test_every_program_with_rules_gets_advice():
    assert set(PATCHED_PROGRAMS) == set(RULES)


def test_stored_fix_has_no_secret(tmp_path, monkeypatch):
    def quoting_fix(config, **_):
        return [
            Fix(
                "a",
                ("outage",),
                PASSWORD,
                (ConfigEdit(config.files[0].path, "set", ("service", "a"), [PASSWORD]),),
                PASSWORD,
            )
        ]

    monkeypatch.setattr(shipper_advice, "find_fixes", quoting_fix)
    (shipper,) = planned(file_with(tmp_path, fluent_bit(sasl("me", PASSWORD))))
    assert (shipper.advice.fixes[0].lines, PASSWORD in shipper.model_dump_json()) == (
        "service: a [***]\n",
        False,
    )


def test_failure_in_finding_fixes_does_not_stop_the_test(tmp_path, monkeypatch):
    monkeypatch.setattr(shipper_advice, "find_fixes", lambda *_, **__: {}["missing"])
    (shipper,) = planned(file_with(tmp_path, CLASSIC))
    assert (shipper.advice.fixes, shipper.advice.command) == (
        None,
        f"lab shipper fix {tmp_path}/agent",
    )


def test_hardened_syslog_ng_has_every_printed_setting_and_the_default_has_none():
    default, hardened = planned("syslog-ng", "syslog-ng-lossless")
    assert (default.applied_fixes, default.advice) == ((), None)
    assert hardened.applied_fixes == tuple(fix.name for fix in manual_fixes()) != ()


def test_printed_advice_fits_the_output_and_limits_its_buffer():
    assert {"kafka" in fix.model_dump_json().lower() for fix in manual_fixes(kafka=False)} == {
        False
    }
    assert {
        "disk-buf-size" in fix.lines for fix in manual_fixes() if "disk-buffer" in fix.lines
    } == {True}
