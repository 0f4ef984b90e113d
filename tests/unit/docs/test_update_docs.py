"""Checks that the generated parts of the manual match the code."""

import re
from pathlib import Path

import pytest

from lab.core.paths import project
from lab.experiments.fixes import BEST_FIXES, FIXES
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.tables import render_csv
from scripts.manual.commands import SHARED_OPTIONS, all_commands
from scripts.manual.stored_sweeps import count_failures, stored_sweep
from scripts.manual.sweep_table import SWEEP_COLUMNS
from scripts.update_docs import generate_part, manual_pages, regenerate_parts
from tests.support.fix_runs import COLLAPSE, NODES_LOST, QUIET, with_failures, with_users_p99


@pytest.mark.slow
@pytest.mark.parametrize("page", manual_pages(), ids=lambda page: str(page.relative_to(project())))
def test_a_page_is_up_to_date(page: Path) -> None:
    text = page.read_text(encoding="utf-8")
    assert regenerate_parts(text) == text, "run .venv/bin/python scripts/update_docs.py"


@pytest.mark.slow
def test_a_shared_option_has_the_same_help_in_every_command() -> None:
    helps = {
        (option.opts[0], option.help)
        for _, command in all_commands()
        for option in command.params
        if option.opts[0] in SHARED_OPTIONS
    }
    assert sorted(name for name, _ in helps) == sorted(SHARED_OPTIONS)


def test_a_lesson_shows_every_run_and_counts_only_collapses_as_recoveries(
    tmp_path, monkeypatch
) -> None:
    head = ",".join(["arm,verdict,link_7,pods_evicted_share,recovered_after_s", *SWEEP_COLUMNS])
    runs = [
        "deviated,quiet,0.6,65,4,0",
        "deviated,quiet,0.2,0,1,0",
        "deviated,fired,0.2,inf,5,0.57",
        "unknown,quiet,1,9,5,0",
    ]
    (tmp_path / "docs" / "sweeps").mkdir(parents=True)
    (tmp_path / "docs" / "sweeps" / "made-up.csv").write_text(
        "\n".join([head, *(f"cpu,{run}" for run in runs)])
    )
    monkeypatch.setattr("scripts.manual.stored_sweeps.project", lambda: tmp_path)
    *table, _, notes = generate_part("sweep", "made-up").splitlines()
    assert table[2:] == [
        "| held | 0 of 3 |",
        "| collapsed | 2 of 3 |",
        "| recovered | 1 of 2 collapses |",
        "| recovered after | 65 s, no collapse, never |",
        "| nodes NotReady | 4, 1, 5 |",
        "| failed requests | 0 %, 0 %, 57 % |",
    ]
    assert notes.startswith("Not decided")
    assert "left out: 1." in notes


def test_a_lesson_has_only_the_rows_in_which_its_variants_differ(tmp_path, monkeypatch) -> None:
    head = ",".join(["arm,verdict,link_7,pods_evicted_share,recovered_after_s", *SWEEP_COLUMNS])
    runs = [
        "old,deviated,fired,1,,5,0.57",
        "new,deviated,fired,1,,5,0.57",
        "newer,deviated,fired,1,,5,0",
    ]
    (tmp_path / "docs" / "sweeps").mkdir(parents=True)
    (tmp_path / "docs" / "sweeps" / "made-up.csv").write_text("\n".join([head, *runs]))
    monkeypatch.setattr("scripts.manual.stored_sweeps.project", lambda: tmp_path)
    assert generate_part("sweep", "made-up").splitlines()[2:] == [
        "| failed requests | 57 % | 57 % | 0 % |"
    ]


def test_the_table_of_fixes_joins_only_runs_that_cut_the_chain_at_the_same_links(
    tmp_path, monkeypatch
) -> None:
    runs = {
        ("vault-raft",): [with_failures(COLLAPSE, 7, 0)],
        ("no-eviction",): [with_users_p99(NODES_LOST, 5, 1800), QUIET],
        ("unchanged",): [COLLAPSE, with_failures(COLLAPSE, 600, 9)],
        ("broker-quota",): [None, QUIET],
    }
    attempts = {
        arm: [Attempt("round 1", verdict) for verdict in verdicts] for arm, verdicts in runs.items()
    }
    (tmp_path / "docs" / "sweeps").mkdir(parents=True)
    (tmp_path / "docs" / "sweeps" / "made-up.csv").write_text(render_csv(["arm"], attempts))
    monkeypatch.setattr("scripts.manual.stored_sweeps.project", lambda: tmp_path)
    *table, _, key = generate_part("fixes", "made-up").splitlines()
    rows = [line.strip("| ").split(" | ") for line in table[2:]]
    assert [(*row[:2], "".join(row[2:11]), row[11]) for row in rows] == [
        ("**no fix**", "2", "■■■■■■■■■", "23 % to 60 %"),
        ("`broker-quota`", "1", "·········", "0 %"),
        ("`no-eviction`", "1", "·········", "0 %"),
        ("`no-eviction`", "1", "■■·······", "0 %"),
        ("`vault-raft`", "1", "■■■■■■■■■", "0.7 %"),
    ]
    assert rows[3][12] == "1.8 s"
    assert FIXES["no-eviction"].drawback not in "".join(table)
    assert key.endswith("Attempts without a verdict: 1 of `broker-quota`.")


@pytest.mark.slow
def test_the_suggested_fixes_spared_the_users_in_all_their_stored_runs() -> None:
    names = " ".join(
        re.findall(
            r"<!-- lab:fixes (.*?) -->",
            (project() / "docs/cascade/evidence.md").read_text(encoding="utf-8"),
        )
    ).split()
    if not names:
        pytest.skip("the lessons have no table of the fixes")
    sweeps = [stored_sweep(name) for name in names]
    for fix in BEST_FIXES:
        assert {count_failures(run) for sweep in sweeps for run in sweep.get(fix, [])} == {0}, (
            f"replace {fix} in BEST_FIXES"
        )
