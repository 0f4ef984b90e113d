"""Configs are edited in their own syntax and style, and Fluent Bit's keys and values compare as Fluent Bit reads them."""

import timeit

import numpy as np
import pytest

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit
from lab.shippers.fixes.text.config_text import edit_config, parse_config

INPUTS = ("pipeline", "inputs")
FIRST = (*INPUTS, 0)
TAIL = "[INPUT]\n  Name    tail\n"
TEMPLATE = "[INPUT]\n  Tag {{ .Values.tag }}\n  {{- if .Values.db }}\n  DB a\n  {{- else }}\n  DB b\n  {{- end }}\n"
YAML = "pipeline:\n  inputs:\n    - Name: tail # c\n      memBufLimit: 5\n      DB.Locking: On\n"
EDITS = {
    "letter case": (
        "[input]\n  NAME    tail\n",
        "set",
        (*FIRST, "Name"),
        "dummy",
        "[input]\n  NAME    dummy\n",
    ),
    "alignment": (
        f"{TAIL}\n# c\n@INCLUDE x\n",
        "set",
        (*FIRST, "DB"),
        True,
        f"{TAIL}  DB      on\n\n# c\n@INCLUDE x\n",
    ),
    "long key": (TAIL, "set", (*FIRST, "storage.type"), "memory", f"{TAIL}  storage.type memory\n"),
    "tabs": (
        "\ufeff[INPUT]\r\n\tName\ttail",
        "set",
        (*FIRST, "DB"),
        1,
        "\ufeff[INPUT]\r\n\tName\ttail\r\n\tDB\t1",
    ),
    "other word for on": (f"{TAIL}  A True\n", "set", (*FIRST, "a"), True, f"{TAIL}  A True\n"),
    "service": (
        f"@SET a=1\n# c\n{TAIL}",
        "set",
        ("service", "Flush"),
        1,
        f"@SET a=1\n[SERVICE]\n  Flush   1\n\n# c\n{TAIL}",
    ),
    "second service": (
        "[SERVICE]\n A 1\n[SERVICE]\n B 1\n",
        "set",
        ("service", "a"),
        2,
        "[SERVICE]\n A 2\n[SERVICE]\n B 1\n",
    ),
    "empty file": ("", "set", ("service", "Flush"), 1, "[SERVICE]\n    Flush 1\n"),
    "repeated key": (
        f"{TAIL}  A 1\n  # c\n  a 2\n",
        "set",
        (*FIRST, "A"),
        3,
        f"{TAIL}  A 3\n  # c\n",
    ),
    "append": (f"{TAIL}  A 1\n  B 1\n", "append", (*FIRST, "a"), 2, f"{TAIL}  A 1\n  A 2\n  B 1\n"),
    "drop": (f"{TAIL}  A 1\n  A 2\n", "drop", (*FIRST, "a"), 1, f"{TAIL}  A 2\n"),
    "remove": (f"{TAIL}  A 1\n  a 2\n", "remove", (*FIRST, "A"), None, TAIL),
    "remove without section": (TAIL, "remove", ("service", "A"), None, TAIL),
    "new section": (TAIL, "append", INPUTS, {"Name": "cpu"}, f"{TAIL}\n[INPUT]\n  Name    cpu\n"),
    "outside a template": (
        TEMPLATE,
        "set",
        (*FIRST, "A"),
        1,
        TEMPLATE.replace("tag }}\n", "tag }}\n  A 1\n"),
    ),
    "both branches": (
        TEMPLATE,
        "set",
        (*FIRST, "db"),
        "c",
        TEMPLATE.replace("DB a", "DB c").replace("DB b", "DB c"),
    ),
    "one branch": (
        f"{TEMPLATE}  DB d\n",
        "set",
        (*FIRST, "db"),
        "a",
        TEMPLATE.replace("DB b", "DB a") + "  DB a\n",
    ),
    "yaml camel case": (YAML, "set", (*FIRST, "Mem_Buf_Limit"), "9M", YAML.replace("5", '"9M"')),
    "yaml same text": (
        YAML,
        "set",
        FIRST,
        {"name": "tail", "mem_buf_limit": "5", "db.locking": True},
        YAML,
    ),
    "yaml boolean": (YAML, "set", (*FIRST, "db.locking"), False, YAML.replace("On", '"off"')),
    "yaml remove": (
        YAML,
        "remove",
        (*FIRST, "db.locking"),
        None,
        YAML.replace("      DB.Locking: On\n", ""),
    ),
    "yaml drop": ("service:\n  A: [1, 2]\n", "drop", ("service", "a"), "1", "service:\n  A: [2]\n"),
    "yaml append": (
        "service:\n  A: x\n",
        "append",
        ("service", "a"),
        "z",
        "service:\n  A:\n    - x\n    - z\n",
    ),
}


def edited(text, *edit, program="fluent-bit"):
    return edit_config(program, text, [ConfigEdit("/config/main", *edit)])


@pytest.mark.parametrize(("text", "action", "path", "value", "expected"), EDITS.values(), ids=EDITS)
def test_edit_of_fluent_bit_changes_only_what_it_must(text, action, path, value, expected):
    assert edited(text, action, path, value) == expected
    assert edited(expected, action, path, value) == expected


def test_both_syntaxes_of_fluent_bit_give_the_same_tree_of_texts():
    classic = "@SET a=1\n@INCLUDE x\n[SERVICE]\n  Flush 1.0\n  # Grace 5\n[OUTPUT]\n  tls On\n  Header a b\n  header c d\n"
    in_yaml = "env: {a: 1}\nincludes: [x]\nservice: {Flush: 1.0}\npipeline:\n  outputs:\n  - {tls: On, Header: [a b, c d]}\n"
    tree = {"env": {"a": "1"}, "includes": ["x"], "service": {"Flush": "1.0"}}
    tree["pipeline"] = {"outputs": [{"tls": "On", "Header": ["a b", "c d"]}]}
    assert parse_config("fluent-bit", classic) == parse_config("fluent-bit", in_yaml) == tree


def test_keys_of_filebeat_are_literal():
    text = edited(
        "queue.disk:\n  Max_Size: 1\n", "set", ("queue.disk", "max_size"), "1GB", program="filebeat"
    )
    assert parse_config("filebeat", text) == {"queue.disk": {"Max_Size": 1, "max_size": "1GB"}}


@pytest.mark.parametrize(
    ("path", "value", "cause"),
    [
        ((*INPUTS, 1, "DB"), "x", "no .INPUT. section number 2"),
        ((*FIRST, "DB"), "x\n[OUTPUT]", "one line"),
        ((*FIRST, "DB"), "", "one line"),
        ((*FIRST, "processors"), {"logs": []}, "plain values"),
        (("env", "A"), "x", "no such section"),
    ],
)
def test_edit_that_the_classic_syntax_cannot_express_is_refused(path, value, cause):
    with pytest.raises(Refused, match=cause):
        edited(TAIL, "set", path, value)


def random_classic(rng):
    """Return the lines of a config, each with the index of its section and its key."""
    indent, width, rows = str(rng.choice(["  ", "    ", "\t"])), rng.choice([0, 14]), []
    for index in range(3):
        rows.append((str(rng.choice(["[INPUT]", "[input]"])), index, ""))
        for key in map(str, rng.choice(["name", "db", "db.sync", "tag"], rng.integers(5))):
            rows.append(
                (
                    indent
                    + f"{key.upper() if rng.random() < 0.5 else key} ".ljust(width)
                    + f"v {len(rows)}",
                    index,
                    key,
                )
            )
            rows += [
                (
                    str(rng.choice(["", "# db x", f"{indent}# c", "@SET a=b", "{{/* c */}}"])),
                    index,
                    "",
                )
            ] * rng.integers(2)
    return rows


def values_by_key(text):
    sections = parse_config("fluent-bit", text)["pipeline"]["inputs"]
    return [
        {
            key.lower(): value if isinstance(value, list) else [value]
            for key, value in section.items()
        }
        for section in sections
    ]


@pytest.mark.slow
def test_random_edit_of_a_classic_config_gives_the_intended_tree_and_keeps_the_rest():
    rng = np.random.default_rng(0)
    for _ in range(400):
        rows, line_end, index = (
            random_classic(rng),
            str(rng.choice(["\n", "\r\n"])),
            int(rng.integers(3)),
        )
        text, key = (
            line_end.join(row[0] for row in rows) + line_end,
            str(rng.choice(["db", "tag", "new"])),
        )
        expected, action = values_by_key(text), str(rng.choice(["set", "remove", "append", "drop"]))
        old = expected[index].pop(key, [])
        value = old[-1] if old and action == "drop" else "new value"
        new = {"set": [value], "remove": [], "append": [*old, value], "drop": old[:-1]}[action]
        expected[index] |= {key: new} if new else {}
        result = edited(text, action, (*INPUTS, index, key.title()), value)
        assert values_by_key(result) == expected
        assert edited(result, action, (*INPUTS, index, key), value) == result
        lines = iter(result.split(line_end))
        assert all(row[0] in lines for row in rows if row[1:] != (index, key))


@pytest.mark.timing
def test_time_grows_linearly_with_the_size_of_a_classic_config():
    def seconds(count):
        return min(
            timeit.repeat(
                lambda: edited(f"{TAIL}  Tag a\n\n" * count, "set", ("service", "Flush"), 1),
                number=1,
                repeat=3,
            )
        )

    assert seconds(3000) < 25 * seconds(300)
