"""Runs a sweep on containers: every missing run, one after another, with the tables and the page after each."""

import itertools
import json
import shlex
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any
from urllib.parse import quote

from lab.adapters.clock import SystemClock
from lab.backends.kind import runner, world
from lab.checkers.verdict import Verdict
from lab.core.errors import Aborted, LabError, NotHealed, Refused
from lab.core.files import write_whole
from lab.core.stored import open_stored
from lab.experiments.experiment import Experiment
from lab.history.history import HISTORY_FILE
from lab.live.console import LabConsole
from lab.platform import calibrate
from lab.report.sweep.page import Shown, render_page
from lab.report.sweep.tables import as_csv, markdown
from lab.runner.interrupts import Interrupted
from lab.studies.sweep.plan import CSV_FILE, PAGE_FILE, TABLE_FILE, Planned, Sweep, Variant, order, results

Start = Callable[[Experiment, Path, str, LabConsole], object]
"""Makes a run, given its folder and the command that repeats it."""


def sweep(out: Path, plan: Sweep, chosen: Mapping[Variant, Experiment], repeat: int, console: LabConsole) -> None:
    """Make the missing runs of `repeat` rounds in the folder `out`; `chosen` has the experiment of each combination.

    Raises:
        Aborted: some runs failed; the others are made.
        LabError: a run was refused, interrupted or not healed, which ends the sweep.
    """
    world.build_ahead(console, chosen.values())
    clock, rounds = SystemClock(), list(order(list(chosen), repeat, plan.seed))
    waiting = [planned for planned in rounds if judged(out / planned.folder) is None]
    begun_s, failed = clock.now_s(), 0
    for number, planned in enumerate(waiting):
        if not number or planned.round != waiting[number - 1].round:  # not within a round: all of its arms need the same CPU caps
            calibrate.forget_stale(clock.utc())
        left = f", about {(clock.now_s() - begun_s) / number * (len(waiting) - number) / 60:.0f} min left" if number else ""
        console.line(f"run {len(rounds) - len(waiting) + number + 1} of {len(rounds)}: {planned.cell.title}{left}")
        try:
            run(plan, planned, chosen[planned.cell], out, console)
        except LabError as error:
            if isinstance(error, NotHealed | Refused) or isinstance(error.__cause__, Interrupted):
                raise
            console.error(error)
            failed += 1
        _write_tables(out, plan, rounds, list(chosen))
    _write_tables(out, plan, rounds, list(chosen))
    console.line(results(out))
    if failed:
        raise Aborted("finish the sweep", f"{failed} of {len(waiting)} runs failed", "run the same command again to retry them")


def run(plan: Sweep, planned: Planned, experiment: Experiment, out: Path, console: LabConsole, start: Start | None = None) -> None:
    """Run one of the planned runs in its folder, by default on this machine's cluster; what is left there of an incomplete one is put aside.

    Raises:
        LabError: the run was refused, aborted or not healed.
    """
    folder = out / planned.folder
    if folder.exists():
        names = (out / f"broken-{number}-{folder.name}" for number in itertools.count(1))
        folder.rename(next(name for name in names if not name.exists()))
    words = [setting for text in (*plan.changes, *planned.cell.settings) for setting in ("--set", text)]
    (start or partial(runner.run, in_sweep=True))(experiment, folder, shlex.join(["lab", "run", plan.experiment, *words]), console)


def _write_tables(out: Path, plan: Sweep, rounds: Sequence[Planned], cells: Sequence[Variant]) -> None:
    finished = {planned: verdict for planned in rounds if (verdict := judged(out / planned.folder)) is not None}
    shown: dict[tuple[str, ...], list[Shown]] = {cell.values: [] for cell in cells}
    for planned, verdict in finished.items():
        shown[planned.cell.values].append(Shown(f"round {planned.round}", verdict, f"{quote(planned.folder)}/report.html"))
    verdicts = {values: [result.verdict for result in row] for values, row in shown.items()}
    write_whole(out / TABLE_FILE, markdown(plan.columns, verdicts) + _describe_caps([out / planned.folder for planned in finished]))
    write_whole(out / CSV_FILE, as_csv(plan.columns, verdicts))
    write_whole(out / PAGE_FILE, render_page(plan.experiment, plan.changes, plan.columns, shown))


def _describe_caps(folders: Sequence[Path]) -> str:
    """A sentence on the CPU caps of the app nodes, which can change between rounds."""
    caps = sorted({found["caps"]["app_cap_cores"] for found in map(_settings, folders) if found})
    if not caps:
        return ""
    if len(caps) == 1:
        return f"\nEach app node had {caps[0]:g} cores in all runs.\n"
    return f"\nApp nodes had {caps[0]:g} to {caps[-1]:g} cores, depending on the run.\n"


def keep_caps_of(folder: Path) -> None:
    """Give the next runs of its workload the CPU caps of this run, whatever was measured since."""
    if measured := _settings(folder).get("calibration"):
        calibrate.remember(calibrate.Calibration(**measured))


def _settings(folder: Path) -> dict[str, Any]:
    """Read from the preparation phase, without reading the complete history."""
    with open_stored(folder / HISTORY_FILE) as lines:
        for event in map(json.loads, lines):
            if event["kind"] == "sample":
                break
            if event.get("phase") == "prepare" and event.get("settings"):
                return dict(event["settings"])
    return {}


def judged(folder: Path) -> Verdict | None:
    """The verdict of a completed run, or None."""
    try:
        verdict = Verdict.from_json((folder / "verdict.json").read_text(encoding="utf-8"))
    except (FileNotFoundError, NotADirectoryError, ValueError):  # missing or incomplete
        return None
    return verdict if verdict.status == "completed" else None
