"""An edit of a YAML text changes the intended value and the lines that hold it, and nothing else."""

import json
import timeit

import pytest
import yaml
from ruamel.yaml import YAML

from lab.core.errors import Refused
from lab.shippers.fixes.text.yaml_text import edit_yaml, parse_yaml

EDITS = {
    "scalar": ("a:   1  # why\nb: 2\n", "set", ("a",), 5, "a:   5  # why\nb: 2\n"),
    "quotes stay": ("a: 'x'\n", "set", ("a",), "y z", "a: 'y z'\n"),
    "true is not 1": ("a: 1\n", "set", ("a",), True, "a: true\n"),
    "same value": ("a: 0x10\n", "set", ("a",), 16, "a: 0x10\n"),
    "new parents": (
        "a:\n    b: 1\n\n# c\nc: 2\n",
        "set",
        ("a", "d", "e"),
        1,
        "a:\n    b: 1\n    d:\n        e: 1\n\n# c\nc: 2\n",
    ),
    "deeper comment": ("a: {}\n  # b: 1\n", "set", ("c",), 1, "a: {}\n  # b: 1\nc: 1\n"),
    "null parent": ("a: # none\nb: 1\n", "set", ("a", "c"), 1, "a: # none\n  c: 1\nb: 1\n"),
    "empty mapping": ("a: {}  # none\n", "set", ("a", "c"), 1, "a:  # none\n  c: 1\n"),
    "empty list": (
        "a: []\nb:\n- x\n",
        "append",
        ("a",),
        {"k": 1, "l": 2},
        "a:\n- k: 1\n  l: 2\nb:\n- x\n",
    ),
    "wide dashes": (
        "a:\n-   x\n",
        "append",
        ("a",),
        {"k": 1, "l": 2},
        "a:\n-   x\n-   k: 1\n    l: 2\n",
    ),
    "index": ("a:\n  - x # c\n  - z\n", "set", ("a", 0), "w", "a:\n  - w # c\n  - z\n"),
    "first item": ("a:\n  - x # c\n", "set", ("a",), ["w", "x"], "a:\n  - w\n  - x # c\n"),
    "whole mapping": (
        "a:\n  b: 1 # c\n  d: 2\n",
        "set",
        ("a",),
        {"b": 1, "e": 3},
        "a:\n  b: 1 # c\n  e: 3\n",
    ),
    "flow append": ("a: [x, z] # c\n", "append", ("a",), "b:1", 'a: [x, z, "b:1"] # c\n'),
    "flow drop": ("a: [x, batch, z, batch]\n", "drop", ("a",), "batch", "a: [x, z]\n"),
    "flow null": ("a: {b: , c}\n", "set", ("a",), {"b": 1, "c": 2}, "a: {b: 1, c: 2}\n"),
    "flow lines": ("a: [\n  x  # c\n]\n", "append", ("a",), "z", "a: [\n  x,  # c\n  z\n]\n"),
    "flow last line": ("a: [\n  x,  # c\n  z\n]\n", "drop", ("a",), "z", "a: [\n  x  # c\n]\n"),
    "last key": (
        "a: # c\n  # d\n  b: 1\ne: 1\n",
        "remove",
        ("a", "b"),
        None,
        "a: {} # c\n  # d\ne: 1\n",
    ),
    "last item": ("a:\n- x\n", "drop", ("a",), "x", "a: []\n"),
    "key after a dash": ("- a: 1\n  b: 2\n", "remove", (0, "a"), None, "- b: 2\n"),
    "missing key": ("a: 1\n", "remove", ("b", "c"), None, "a: 1\n"),
    "empty file": ("", "set", ("a", "b"), 1, "a:\n  b: 1\n"),
    "only comments": ("# c", "append", ("a",), 1, "# c\na:\n  - 1"),
    "only a marker": ("---\n# c\n", "set", ("a",), 1, "---\n# c\na: 1\n"),
    "empty root": ("# c\n{}\n", "set", ("a",), 1, "# c\na: 1\n"),
    "windows": ("\ufeffä: 🙂\r\nb: 1", "set", ("c",), 2, "\ufeffä: 🙂\r\nb: 1\r\nc: 2"),
    "mixed line ends": ("a: 1\r\nb: 1\nc: 1\r\n", "set", ("a",), 2, "a: 2\r\nb: 1\nc: 1\r\n"),
    "new block": (
        'a: "" # c\nb: 1\n',
        "set",
        ("a",),
        "x\n\n  z\n",
        "a: | # c\n  x\n\n    z\nb: 1\n",
    ),
    "block above a comment": (
        'a: ""\n  # c\n',
        "set",
        ("a",),
        "x\nz",
        "a: |-\n   x\n   z\n  # c\n",
    ),
    "indented block": ("a: 1\n", "set", ("a",), " x\nz\n", "a: |2\n   x\n  z\n"),
    "block lines": (
        "a: |- # c\n    x\n  \n    z\n\nb: 1\n",
        "set",
        ("a",),
        "w\n\nz\nv",
        "a: |- # c\n    w\n  \n    z\n    v\n\nb: 1\n",
    ),
    "kept line breaks": (
        "a: |+\n  x\n\nb: 1\n",
        "set",
        ("a",),
        "x\nz\n\n",
        "a: |+\n  x\n  z\n\nb: 1\n",
    ),
    "block at an open end": ("a: |\n  x", "set", ("a",), "x\nz", "a: |\n  x\n  z"),
    "key after an open block": ("a: |\n  x", "set", ("b",), 1, "a: |-\n  x\nb: 1"),
    "template": (
        "a: '{{ .X }}'\n",
        "set",
        ("b",),
        '{{ include "n" . }}',
        "a: '{{ .X }}'\nb: '{{ include \"n\" . }}'\n",
    ),
    "unused anchor": ("a: &x 1\n", "set", ("a",), 2, "a: &x 2\n"),
    "alias": (
        "a: &x\n  m: 0644\nb: *x\n",
        "set",
        ("b", "c"),
        1,
        "a: &x\n  m: 0644\nb:\n  m: 0644\n  c: 1\n",
    ),
    "merged": (
        "a: &x\n  l: [on]\nb:\n  <<: *x\n",
        "append",
        ("b", "l"),
        1,
        "a: &x\n  l: [on]\nb:\n  <<: *x\n  l:\n    - on\n    - 1\n",
    ),
}
REFUSALS = {
    "anchor": ("a: &x\n  b: 1\nc: *x\n", "set", ("a", "b"), "the anchor &x"),
    "removed anchor": ("a:\n  b: &x 1\nc: *x\n", "remove", ("a",), "the anchor &x"),
    "merged anchor": ("a: &x\n  b: 1\nc:\n  <<: *x\n", "set", ("a", "d"), "the anchor &x"),
    "merged key": ("a: &x\n  b: 1\nc:\n  <<: *x\n  d: 1\n", "remove", ("c", "b"), "merge key"),
    "repeated key": ("a: 1\na: 3\n", "remove", ("a",), "appears twice"),
    "scalar parent": ("a: 1\n", "set", ("a", "b"), "not a mapping"),
    "scalar list": ("a: 1\n", "append", ("a",), "not a list"),
    "index": ("a: [1]\n", "set", ("a", 2), "index 2"),
    "syntax": ("a: [1\n", "set", ("a",), "not valid YAML"),
}
TEXTS = [
    "on",
    "N",
    "1G",
    "2.7.0",
    "*",
    "${X}",
    "1e3",
    "0o7",
    "1:30",
    "2001-01-01",
    "~",
    "",
    " a",
    "a ",
    "a: b",
    "a #b",
    "a:",
    "<<",
    "\x85\r",
]


@pytest.mark.parametrize(("text", "action", "path", "value", "expected"), EDITS.values(), ids=EDITS)
def test_edit_changes_only_what_it_must(text, action, path, value, expected):
    assert edit_yaml(text, action, path, value) == expected
    assert edit_yaml(expected, action, path, value) == expected


@pytest.mark.parametrize(("text", "action", "path", "cause"), REFUSALS.values(), ids=REFUSALS)
def test_edit_that_is_impossible_or_changes_another_value_is_refused(text, action, path, cause):
    with pytest.raises(Refused, match=cause):
        edit_yaml(text, action, path, 2)


@pytest.mark.parametrize("value", TEXTS)
def test_text_gets_quotes_and_stays_text_in_both_versions_of_yaml(value):
    edited = edit_yaml("a: 1\n", "set", ("a",), value)
    assert edited.startswith('a: "')
    assert yaml.safe_load(edited) == YAML(typ="safe", pure=True).load(edited) == {"a": value}


def test_documents_are_counted_without_the_empty_ones():
    text = "---\n# nothing\n---\na: 1\n---\na: 1\n...\n"
    edited = edit_yaml(text, "set", ("b",), 2, document=1)
    assert edited == text.replace("...", "b: 2\n...")
    assert [parse_yaml(edited, index) for index in range(3)] == [{"a": 1}, {"a": 1, "b": 2}, None]
    with pytest.raises(Refused, match="no document number 3"):
        edit_yaml(text, "set", ("b",), 2, document=2)


def test_json_stays_json():
    edited = edit_yaml(
        json.dumps({"a": {}, "b": ["x"]}, indent=2), "set", ("a", "c"), ["x\nz", None]
    )
    assert json.loads(edit_yaml(edited, "append", ("b",), "z")) == {
        "a": {"c": ["x\nz", None]},
        "b": ["x", "z"],
    }


@pytest.mark.timing
def test_time_grows_linearly_with_the_size_of_the_file():
    def seconds(count):
        config = "".join(f"[INPUT]\n  Tag t{index}\n\n" for index in range(count))
        tree = {f"key{index}": {"list": [1, {"a": "b"}]} for index in range(count)}
        text = edit_yaml(yaml.safe_dump(tree), "set", ("config",), config)
        return min(
            timeit.repeat(
                lambda: edit_yaml(text, "set", ("config",), f"# a\n{config}# b\n"),
                number=1,
                repeat=3,
            )
        )

    assert seconds(2000) < 25 * seconds(200)
