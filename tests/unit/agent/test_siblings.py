"""Tests the order in which nodes get their CPUs."""

import pytest

from lab.agent.nodes import siblings_last


@pytest.mark.parametrize(
    ("siblings", "allowed", "order"),
    [
        (["0-1", "0-1", "2-3", "2-3", "4"], range(5), [0, 2, 4, 1, 3]),
        (["0,2", "1,3", "0,2", "1,3"], range(4), [0, 1, 2, 3]),
        (["0-1", "0-1", "2-3", "2-3"], [1, 2, 3], [1, 2, 3]),
        (["0-1", "0-1"], range(2), [0, 1]),
        ([], range(3), [0, 1, 2]),
    ],
)
def test_each_physical_core_is_used_before_a_sibling(tmp_path, siblings, allowed, order):
    for cpu, text in enumerate(siblings):
        (folder := tmp_path / f"cpu{cpu}" / "topology").mkdir(parents=True)
        (folder / "thread_siblings_list").write_text(f"{text}\n")
    assert siblings_last(allowed, tmp_path) == order
