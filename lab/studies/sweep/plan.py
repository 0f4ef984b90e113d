"""Plans the runs of a sweep: every combination of arms and field values, several times, in a random order.

A sweep takes hours, and the machine changes in that time. To keep this from looking like an effect, each round runs every combination once,
in a new random order. The order depends only on the seed, so an interrupted sweep can continue, and one with more rounds keeps its runs.
The plan is stored in the sweep's folder; a later command continues there only if its runs would be the same.
"""

import itertools
import json
import re
import shlex
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import numpy as np
from pydantic import ValidationError

from lab.core.errors import Refused
from lab.core.files import write_whole
from lab.experiments.experiment import Experiment
from lab.experiments.load import location

TABLE_FILE, CSV_FILE, PAGE_FILE = "table.md", "runs.csv", "sweep.html"
"""Files that a sweep writes into its folder, real or simulated."""
SLUG_MAX = 200
"""File names can have 255 bytes, including the number of the round and an extension."""
PLAN_FILE = "sweep.json"
FORMAT = 2
"""Format 1 has no experiments, so an edited experiment file cannot be noticed there."""
SHOWN_MAX = 5
"""Chosen: a message with more changed fields is hard to read."""
_DEFAULTS = {"world": "kind", "arms": []}
"""Defaults for plans of format 1 that lack these fields."""


@dataclass(frozen=True, slots=True)
class Sweep:
    """The plan of a sweep, stored in its folder. Only the same sweep can continue there; `repeat` may be increased.

    Args:
        experiment: name or path.
        changes: `FIELD=VALUE` for all runs.
        varied: `FIELD=VALUE,VALUE,...` each.
        seed: for the random order, or for the first simulated run.
        world: cluster or simulator.
        arms: `NAME: FIELD=VALUE FIELD=VALUE ...` each.
    """

    experiment: str
    changes: tuple[str, ...]
    varied: tuple[str, ...]
    seed: int
    world: str = "kind"
    arms: tuple[str, ...] = ()

    @property
    def columns(self) -> list[str]:
        """Column titles of what is varied."""
        return [*(["arm"] if self.arms else []), *(text.partition("=")[0] for text in self.varied)]


@dataclass(frozen=True, slots=True)
class Variant:
    """One combination.

    Args:
        varied: `FIELD=VALUE` for each varied field.
        arm: name of its arm, for tables and folders; empty if there are no arms.
        changes: `FIELD=VALUE` for each field that the arm changes.
    """

    varied: tuple[str, ...]
    arm: str = ""
    changes: tuple[str, ...] = ()

    @property
    def settings(self) -> tuple[str, ...]:
        """All changes to the experiment."""
        return (*self.changes, *self.varied)

    @property
    def values(self) -> tuple[str, ...]:
        """The name of its arm, then the varied values."""
        return (*((self.arm,) if self.arm else ()), *(setting.partition("=")[2] for setting in self.varied))

    @property
    def title(self) -> str:
        """Name for tables and messages."""
        return ", ".join((*((self.arm,) if self.arm else ()), *self.varied))

    @property
    def slug(self) -> str:
        """Name for folders."""
        return "+".join(re.sub(r"[^A-Za-z0-9.-]+", "-", value) for value in self.values)[:SLUG_MAX]


@dataclass(frozen=True, slots=True)
class Planned:
    """One run.

    Args:
        round: number, from 1.
        cell: its combination.
    """

    round: int
    cell: Variant

    @property
    def folder(self) -> str:
        """Its folder name within the sweep's folder."""
        return f"{self.round:02d}-{self.cell.slug}" if self.cell.values else f"{self.round:02d}"


def cells(varied: Sequence[str], arms: Sequence[str] = ()) -> list[Variant]:
    """Every combination of arms and field values, in the given order; a single one without changes if there are none.

    Args:
        varied: `FIELD=VALUE,VALUE,...` each.
        arms: `NAME: FIELD=VALUE FIELD=VALUE ...` each, quoted as in a shell; a name alone means the unchanged experiment.

    Raises:
        Refused: the syntax is wrong, a field is given twice, or two combinations would share a folder.
    """
    compared = [_arm(text) for text in arms] or [Variant(())]
    taken = {location(setting.partition("=")[0]) for arm in compared for setting in arm.settings}
    axes: list[list[str]] = []
    for text in varied:
        field, equals, values = text.partition("=")
        listed = [value.strip() for value in values.split(",")]
        if not equals or not field.strip() or not all(listed) or location(field) in taken:
            raise Refused(f"use --vary {text}", "it is not FIELD=VALUE,VALUE with each field once", "--vary consul.version=1.2.2,1.2.3")
        taken.add(location(field))
        axes.append([f"{field}={value}" for value in listed])
    combinations = [replace(arm, varied=settings) for arm in compared for settings in itertools.product(*axes)]
    slugs = Counter(cell.slug for cell in combinations)
    if alike := [cell.title for cell in combinations if slugs[cell.slug] > 1]:
        raise Refused(
            "tell the runs of the sweep apart",
            f"{alike[0]!r} and {alike[1]!r} would share a folder",
            "give each value once, and arm names that differ in a letter a to z or a digit",
        )
    return combinations


def _arm(text: str) -> Variant:
    name, _, settings = text.partition(":")
    try:
        words = shlex.split(settings)
    except ValueError:  # a quote is not closed
        words = None
    if not name.strip() or "=" in name or words is None or not all(re.match("[^=]+=", word) for word in words):
        raise Refused(f"use --arm '{text}'", "it is not NAME: FIELD=VALUE FIELD=VALUE", "--arm 'no key: remedies.0.key=unchanged'")
    return Variant((), name.strip(), tuple(words))


def order(combinations: Sequence[Variant], rounds: int, seed: int) -> Iterator[Planned]:
    """All runs, round by round. The first rounds do not depend on the number of rounds."""
    chance = np.random.default_rng(seed)
    for number in range(1, rounds + 1):
        for index in chance.permutation(len(combinations)):
            yield Planned(number, combinations[index])


def results(out: Path) -> str:
    """The table of the sweep in this folder, and where its files are."""
    return f"{(out / TABLE_FILE).read_text(encoding='utf-8')}\npage: {out / PAGE_FILE}, table: {out / TABLE_FILE}, runs: {out / CSV_FILE}"


def keep(plan: Sweep, chosen: Mapping[Variant, Experiment], out: Path) -> None:
    """Store the plan, or check that the folder has the same one.

    Args:
        plan: from the command line.
        chosen: the experiment of each combination.
        out: folder of the sweep; created if missing.

    Raises:
        Refused: the folder has another sweep, the experiment has changed since, or the folder cannot be used.
    """
    place = out / PLAN_FILE
    now = {
        "format": FORMAT,
        **json.loads(json.dumps(asdict(plan))),
        "experiments": {cell.title: experiment.model_dump(mode="json") for cell, experiment in chosen.items()},
    }
    try:
        if place.is_file() and _has_runs(out):
            _see_that_it_is_the_same(json.loads(place.read_text(encoding="utf-8")), now, out)
        elif not place.is_file() and out.is_dir() and any(out.iterdir()):
            raise Refused(f"store a sweep in {out}", "the folder is not empty and contains no sweep", "choose another folder with --out")
        out.mkdir(parents=True, exist_ok=True)
        write_whole(place, json.dumps(now, indent=1) + "\n")
    except OSError as error:
        raise Refused(
            f"store a sweep in {out}", error.strerror or str(error), "choose a folder that you can write to with --out"
        ) from error
    except (ValueError, TypeError, LookupError, AttributeError) as error:
        raise Refused(f"continue the sweep in {out}", f"{place} cannot be read: {error}", "choose another folder with --out") from error


def _has_runs(out: Path) -> bool:
    """A sweep without runs may still be changed."""
    return any(path.name not in {PLAN_FILE, TABLE_FILE, CSV_FILE, PAGE_FILE} for path in out.iterdir())


def _see_that_it_is_the_same(there: dict[str, Any], now: dict[str, Any], out: Path) -> None:
    what, another = f"continue the sweep in {out}", "choose another folder with --out"
    keys = ["varied", "seed", "world", "arms"] if "experiments" in there else ["experiment", "changes", "varied", "seed", "world", "arms"]
    then = {**_DEFAULTS, **there}
    if changed := list(_changes({name: then.get(name) for name in keys}, {name: now[name] for name in keys})):
        raise Refused(what, f"the folder has a different sweep: {_shown(changed)}", another)
    stored, today = there.get("experiments", now["experiments"]), now["experiments"]
    if changed := list(dict.fromkeys(change for cell in today for change in _changes(_today(stored[cell]), today[cell]))):
        raise Refused(what, f"the experiment has changed since the sweep started: {_shown(changed)}", f"undo the change, or {another}")


def _today(stored: dict[str, Any]) -> dict[str, Any]:
    """The stored plan, with defaults for newer fields."""
    try:
        return Experiment.model_validate_json(json.dumps(stored)).model_dump(mode="json")
    except ValidationError:
        return stored


def _changes(then: Any, now: Any, path: str = "") -> Iterator[str]:
    """Each changed field, with both values."""
    if isinstance(then, dict) and isinstance(now, dict):
        for name in dict.fromkeys([*then, *now]):
            yield from _changes(then.get(name), now.get(name), f"{path}.{name}" if path else name)
    elif then != now:
        yield f"{path} was {json.dumps(then)}, is {json.dumps(now)}"


def _shown(changed: list[str]) -> str:
    more = len(changed) - SHOWN_MAX
    return "; ".join([*changed[:SHOWN_MAX], *([f"and {more} more"] if more > 0 else [])])
