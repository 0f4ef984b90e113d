"""The lab reads and changes the nodes' machine through the node agent alone."""

import ast
import re

import pytest

from lab.core.paths import project

ALLOWED = (
    "lab/agent/",
    "lab/adapters/local_processes.py",
    "lab/clusters/kind/engine.py",
    "lab/clusters/kind/firewall.py",
    "lab/clusters/kind/obstacles.py",
    "lab/clusters/kind/power.py",
)
"""These modules are the agent, the search for the lab's local processes, and the checks and start of the lab's own engine."""
KERNEL = re.compile(r"/(proc|sys)(/[^:]*)?")
"""A path in the kernel's file systems; one with a colon is a mount of a container."""


def reads_kernel(text: str) -> bool:
    nodes = list(ast.walk(ast.parse(text)))
    texts = [
        node.value
        for node in nodes
        if isinstance(node, ast.Constant) and isinstance(node.value, str)
    ]
    imported = [name.name for node in nodes if isinstance(node, ast.Import) for name in node.names]
    imported += [node.module or "" for node in nodes if isinstance(node, ast.ImportFrom)]
    return any(map(KERNEL.fullmatch, texts)) or "psutil" in imported


@pytest.mark.slow
def test_only_the_agent_and_the_engine_s_start_read_the_kernel_s_files() -> None:
    found = {
        str(path.relative_to(project()))
        for path in (project() / "lab").rglob("*.py")
        if reads_kernel(path.read_text(encoding="utf-8"))
    }
    assert {path for path in found if not path.startswith(ALLOWED)} == set()
    assert {"lab/agent/processes.py", *ALLOWED[1:]} <= found
    assert reads_kernel('open(f"/proc/{pid}/stat")')
    assert reads_kernel("import psutil")
