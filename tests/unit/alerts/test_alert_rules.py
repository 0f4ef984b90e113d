"""Tests the reading of rule files, and of the selectors in an expression."""

import json
from contextlib import suppress

import pytest
from hypothesis import given, settings, strategies

from lab.alerts.rules import load_rules
from lab.alerts.selectors import find_selectors
from lab.core.errors import Refused

RULES = """\
groups:
  - name: nodes
    labels: {team: platform}
    rules:
      - alert: Down
        expr: up == 0
        for: 1m30s
        labels: {page: true}
"""
GROUPS = {"groups": [{"name": "g", "interval": "5s", "rules": [{"alert": "Always", "expr": 1}]}]}
OBJECT = {"kind": "PrometheusRule", "spec": GROUPS}


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_rule_has_its_line_and_the_settings_of_its_group(tmp_path, encoding):
    file = tmp_path / "rules.yaml"
    file.write_text(RULES, encoding=encoding, newline="\r\n")

    (rule,) = load_rules([file])

    assert (rule.source, rule.for_s, rule.group.labels) == (f"{file}:5", 90, {"team": "platform"})
    assert rule.labels == {"page": "true"}


def test_a_folder_gives_the_rules_of_files_objects_and_lists_once_each(tmp_path):
    (tmp_path / "deep").mkdir()
    files = {
        "a.YML": RULES,
        "deep/list.json": json.dumps({"kind": "List", "items": [OBJECT, {"kind": "Pod"}]}),
        "objects.yaml": f"kind: Service\n---\n{json.dumps(OBJECT)}\n---\n",
        "template.yaml": "{{ not yaml",
        "README.md": "groups: [",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text, encoding="utf-8")

    rules = load_rules([tmp_path, tmp_path / "a.YML"])

    assert [(rule.alert, rule.group.interval) for rule in rules] == [
        ("Down", 0),
        ("Always", 5),
        ("Always", 5),
    ]


@pytest.mark.parametrize(
    ("right", "wrong", "expected"),
    [
        ("1m30s", "90", "rules.yaml:7: for: '90' is not a duration"),
        ("expr:", "exp:", "rules.yaml:6: exp: Prometheus has no such field"),
        ("alert: Down", "alert:", "rules.yaml:5: a rule needs either"),
        ("{page: true}", "[page]", "rules.yaml:8: labels"),
        ("        for", "       for", "rules.yaml:7: "),
        ("      - alert", "        alert", "rules.yaml:4: rules"),
        ("alert: Down", "record: down", "all are recording rules"),
        ("    rules:", "    rule:", "rules.yaml:4: rule: Prometheus has no"),
        ("groups:", "group:", "it has neither `groups`"),
    ],
)
def test_a_wrong_rule_is_named_with_its_file_and_line(tmp_path, right, wrong, expected):
    file = tmp_path / "rules.yaml"
    file.write_text(RULES.replace(right, wrong), encoding="utf-8")

    with pytest.raises(Refused) as refusal:
        load_rules([file])
    assert expected in refusal.value.cause


@pytest.mark.slow
@settings(max_examples=200, derandomize=True)
@given(
    start=strategies.integers(0, len(RULES)),
    length=strategies.integers(0, 30),
    text=strategies.text("{}[]:-&*!<'\"\n a1", max_size=6),
)
def test_a_damaged_file_is_read_or_refused(tmp_path_factory, start, length, text):
    file = tmp_path_factory.getbasetemp() / "damaged.yaml"
    file.write_text(RULES[:start] + text + RULES[start + length :], encoding="utf-8")

    with suppress(Refused):
        for rule in load_rules([file]):
            assert all(selector.name or selector.matchers for selector in find_selectors(rule.expr))


@pytest.mark.parametrize(
    ("expression", "selectors"),
    [
        ("sum by (job) (rate(a{x=\"}\", y!~'b',}[5m:1m] offset 1h))", ["a{x=\"}\",y!~'b'}"]),
        ("sum(a) WITHOUT (b) > bool 1e3 AND on(c) group_left d:e", ["a", "d:e"]),
        ('label_replace(a, "b", "$1", "c{d}", "(.*)") # or e{f="g"}', ["a"]),
        ('a or {__name__=~"b.*"} unless (online{} > Inf)', ["a", '{__name__=~"b.*"}', "online"]),
        ('a {\n # why "b"}\n c="d"} * ignoring (e) group_left () bytes', ['a{c="d"}', "bytes"]),
        ("vector(1) + time()", []),
    ],
)
def test_selectors_are_told_from_functions_labels_and_texts(expression, selectors):
    assert [str(selector) for selector in find_selectors(expression)] == selectors
