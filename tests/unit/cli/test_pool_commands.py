"""Tests the tables, pages and exit codes of `lab sim pool` and `lab sim validate`."""

from pathlib import Path

import numpy as np
import pytest

from lab.sim import study, validate
from lab.sim.chain.parameters import Costs
from lab.sim.gossip import script
from lab.sim.validation_table import KNOWN_DEVIATIONS, ValidationRow
from tests.support.command_line import Lab

pytestmark = pytest.mark.slow

EXPLAINED, WHY = next(iter(KNOWN_DEVIATIONS.items()))


def test_every_arm_has_its_row_in_the_terminal_and_on_the_page(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(
        "lab.backends.parallel.results_as_completed",
        lambda jobs, *_: [(name, job()) for name, job in reversed(jobs.items())],
    )
    text = lab("sim", "pool", "--agents", "40", "--out", "pool.html", "--verbose").text
    heads, *rows = (line.split(" | ") for line in text.splitlines() if " | " in line)
    old, new, _, _, per_node, *_ = (dict(zip(heads[1:], row[1:], strict=True)) for row in rows)
    assert [row[0] for row in rows] == [arm.name for arm in study.POOL_VARIANTS]
    assert old == new, "versions differ only in large pools, and a seed gives the same figures"
    assert old["phantoms, peak"] != per_node["phantoms, peak"] == "0.0 %"
    assert (old["members per pool"], per_node["members per pool"]) == ("43", "13")
    assert all(
        words in text and words in Path("pool.html").read_text()
        for words in ("SIMULATED: 40 agents", "ten pools", "Not modelled")
    )


@pytest.mark.parametrize(
    ("target", "code", "why"), [("coverage", 1, "NOT EXPLAINED"), (EXPLAINED, 0, WHY)]
)
def test_a_row_that_does_not_pass_fails_unless_it_is_explained(
    target, code, why, lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    rows = [
        ValidationRow("periods", 2.0, "SWIM", 1.8, 2.2, (1.9, 2.0, 2.1)),
        ValidationRow(target, 2.0, "derived", 1.8, 2.2, (3.0, 3.0)),
    ]
    monkeypatch.setattr(validate, "QUICK_COMPARISONS", {"some rows": lambda _: rows})
    answer = lab("sim", "validate", "--quick", "--out", "page.html")
    assert answer.code == code
    assert (
        "periods | 2 | 2 | 1.752 .. 2.248 | 1.8 .. 2.2 | pass"
        in lab("sim", "validate", "--quick", "--verbose").text
    )
    for words in ("SIMULATED", "1 of 2 rows pass", "NOT passing, +50 %", f"{target}: {why}"):
        assert words in answer.text
    page = Path("page.html").read_text()
    assert "1 of 2 rows pass" in page
    assert page.count('<span class="against"') == 2


def test_the_key_goes_to_the_managed_agents_and_to_none_that_was_replaced() -> None:
    size, actions = study._build_churn_script(
        study.PoolVariant("cured", encrypted=True), 60, np.random.default_rng(1), Costs()
    )
    keyed, killed = (
        set(actions[actions[:, 1] == action, 2]) for action in (script.SET_KEY, script.KILL)
    )
    assert (len(keyed), keyed & killed) == (size.members, set())
