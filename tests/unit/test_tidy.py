"""Tests that functions are short enough to be read at once, and that docstrings name only things that exist."""

import ast
import re

import pytest

from lab.core.paths import project

FUNCTION_LINES_MAX = 70
PLACES = ("lab", "images", "loadtests", "tests")


@pytest.mark.slow
def test_no_function_is_too_long_to_read() -> None:
    for path in (path for place in PLACES for path in (project() / place).rglob("*.py")):
        functions = [
            node
            for node in ast.walk(ast.parse(path.read_bytes()))
            if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        ]
        assert [
            node.name for node in functions if node.end_lineno - node.lineno >= FUNCTION_LINES_MAX
        ] == [], path


QUOTED = re.compile(r"`([^`\n]+)`")
FOREIGN_NAMES = {"HandoffQueueDepth", "rpc_hold_timeout", "read_committed", "busybox", "cpu0"}
COMPOSED_NAMES = {"agent_read_ms_p99", "neighbour2_node", "neighbour_members_alive"}
"""The lab builds these from parts, so its code does not spell them."""


def test_names_in_backticks_occur_in_the_code() -> None:
    words, quoted = FOREIGN_NAMES | COMPOSED_NAMES, []
    for path in (
        path
        for place in ("lab", "loadtests", "manifests")
        for path in (project() / place).rglob("*")
    ):
        if path.suffix in {".py", ".yaml", ".conf", ".j2", ".js"}:
            text = path.read_text(encoding="utf-8")
            words |= {*re.findall(r"\w+", QUOTED.sub("", text)), path.stem, path.parent.name}
            quoted += [
                (path.name, name)
                for name in QUOTED.findall(text)
                if path.suffix == ".py" and re.fullmatch(r"[^\W\d][\w.]*", name)
            ]
    assert [
        (file, name) for file, name in quoted if not words.issuperset(re.findall(r"\w+", name))
    ] == []
