"""Tests that the advice matches the hardened configs, whose runs are its evidence."""

import pytest
from ruamel.yaml import YAML

from lab.core import paths
from lab.shippers.advice.fixes import applied_fixes, fixes_for, lines_to_add
from lab.shippers.results import PlannedShipper

PROGRAMS = ("fluent-bit", "otel-collector", "filebeat", "syslog-ng")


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
        ("Name tail\r\n  Refresh_Interval 1\r\n  READ_FROM_HEAD True\r\n", ("read-from-head", "frequent-scan")),
        ("name tail\n  Refresh_Interval 10\n  # read_from_head true\n", ()),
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
    load = YAML(typ="safe").load
    for fix in fixes_for(program):
        values = load(lines_to_add(fix, PlannedShipper(name="x", program=program, kind="chart")) or "{}")
        assert is_part_of(values, load(config(program, "values-lossless"))), fix.name
