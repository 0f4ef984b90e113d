"""Random edits of YAML documents in random styles give the intended tree, and keep the other lines and the comments."""

import copy
import json
import re

import numpy as np
import pytest
import yaml

from lab.shippers.fixes.text.yaml_text import edit_yaml

SCALARS = [
    None,
    True,
    7,
    0.5,
    "word",
    "two words",
    "on",
    "1G",
    "*",
    "${X}",
    "é: #",
    "{{ .X }}",
    "it's",
    "a\nb\n",
    "a\n\n  # b",
    " a\nb\n",
]
KEYS = ["a", "b", "c.d", "e/f", "on"]


def pick(rng, options):
    return options[rng.integers(len(options))]


def random_value(rng, depth):
    kind = rng.integers(3) if depth else 0
    if kind == 1:
        return {
            KEYS[index]: random_value(rng, depth - 1)
            for index in rng.permutation(len(KEYS))[: rng.integers(4)]
        }
    return (
        [random_value(rng, depth - 1) for _ in range(rng.integers(4))]
        if kind
        else pick(rng, SCALARS)
    )


class Writer:
    """Writes a tree as rows of a line, the path of its value, and whether that value is a collection on the following lines."""

    def __init__(self, rng):
        self.rng, self.indent, self.list_indent, self.comments = (
            rng,
            pick(rng, [2, 4]),
            pick(rng, [0, 2]),
            0,
        )

    def comment(self):
        self.comments += 1
        return f"  # note {self.comments};" if self.rng.random() < 0.3 else ""

    def collection(self, tree, path, at):
        rows = []
        for key in tree if isinstance(tree, dict) else range(len(tree)):
            if rows and self.rng.random() < 0.3:
                rows.append((" " * at + self.comment().strip(), path, True))
            rows += self.entry(
                " " * at + ("-" if isinstance(key, int) else '"on":' if key == "on" else f"{key}:"),
                tree[key],
                (*path, key),
                at,
            )
        return rows

    def entry(self, lead, value, path, at):
        is_collection, chance = isinstance(value, dict | list) and bool(value), self.rng.random()
        if is_collection and chance < 0.4 and lead.endswith("-"):
            (first, *owner), *rest = self.collection(value, path, at + 2)
            return [(lead + first[at + 1 :], *owner), *rest]
        if is_collection and chance < 0.7:
            step = (
                self.list_indent if isinstance(value, list) and lead.endswith(":") else self.indent
            )
            return [(lead + self.comment(), path, True), *self.collection(value, path, at + step)]
        if is_collection and chance < 0.8:
            first, *rest = json.dumps(value, indent=2).split("\n")
            return [
                (line, path, False)
                for line in [
                    f"{lead} {first}{self.comment()}",
                    *(" " * (at + 1) + line for line in rest),
                ]
            ]
        if isinstance(value, str) and "\n" in value and chance < 0.8:
            header = f"{lead} |{self.indent if value[0] == ' ' else ''}{'' if value[-1] == chr(10) else '-'}{self.comment()}"
            return [
                (line, path, False)
                for line in [
                    header,
                    *(line and " " * (at + self.indent) + line for line in value.splitlines()),
                ]
            ]
        written = yaml.safe_dump(
            [value], default_flow_style=True, width=9999, allow_unicode=True
        ).strip()[1:-1]
        written = (
            json.dumps(value)
            if "\n" in written
            else ""
            if value is None and chance < 0.5
            else written
        )
        return [(f"{lead} {written}".rstrip() + self.comment(), path, False)]


def random_edit(rng, tree):
    """Return an edit, the tree after it, and the paths below which lines may change."""
    expected = parent = copy.deepcopy(tree)
    path, value = (), random_value(rng, 2)
    while parent and rng.random() < 0.7:
        key = pick(rng, list(parent) if isinstance(parent, dict) else range(len(parent)))
        if not isinstance(parent[key], dict | list):
            break
        path, parent = (*path, key), parent[key]
    if isinstance(parent, dict):
        key = pick(rng, KEYS)
        if rng.random() < 0.3:
            parent.pop(key, None)
            return ("remove", (*path, key), None), expected, [(*path, key)]
        parent[key] = value
        return ("set", (*path, key), value), expected, [(*path, key)]
    index = int(rng.integers(len(parent) + 1))
    if index == len(parent):
        parent += [] if value in parent else [value]
        return ("append", path, value), expected, [(*path, index)]
    if rng.random() < 0.5:
        parent[index] = value
        return ("set", (*path, index), value), expected, [(*path, index)]
    value = parent[index]
    scopes = [(*path, at) for at, item in enumerate(parent) if item == value]
    parent[:] = [item for item in parent if item != value]
    return ("drop", path, value), expected, scopes


def check_one_edit(rng):
    tree = {key: random_value(rng, 3) for key in KEYS[:3]}
    rows = [*Writer(rng).collection(tree, (), 0), ("last: 1", ("last",), False)]
    tree["last"], line_end = 1, pick(rng, ["\n", "\r\n"])
    text = (
        pick(rng, ["", "\ufeff"])
        + line_end.join(["# top", *(row[0] for row in rows)])
        + pick(rng, ["", line_end])
    )
    assert yaml.safe_load(text) == tree
    edit, expected, scopes = random_edit(rng, tree)
    edited = edit_yaml(text, *edit)
    assert yaml.safe_load(edited) == expected, (text, edit)
    assert edit_yaml(edited, *edit) == edited, (text, edit)
    assert edited.startswith(text[:6])
    outside = [row for row in rows if not any(row[1][: len(scope)] == scope for scope in scopes)]
    assert all(note in edited for row in outside for note in re.findall(r"# note \d+;", row[0])), (
        text,
        edit,
        edited,
    )
    lines, changed = edited.split(line_end), 0
    for line, path, is_block in outside:
        if is_block or scopes[0][: len(path)] != path:
            changed += line not in lines
            lines = lines[lines.index(line) + 1 :] if line in lines and line.strip(" -") else lines
    # A removal can move a dash to the next line, or add brackets to the line of a parent that became empty.
    assert changed <= (edit[0] in ("remove", "drop")), (text, edit, edited)


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(8))
def test_random_edit_gives_the_intended_tree_and_keeps_the_rest(seed):
    rng = np.random.default_rng(seed)
    for _ in range(40):
        check_one_edit(rng)
