"""Plans the runs of a sweep: every combination of arms and field values, several times, in alternating order.

A sweep takes hours, and the machine changes in that time. To keep this drift from looking like an effect, each round runs every variant
once, and each even round reverses the round before it. The order depends only on the seed, so a sweep can be resumed or extended.
"""

import itertools
import re
import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

import numpy as np

from lab.core.errors import Refused
from lab.experiments.load import parse_location

SLUG_CHARACTERS_MAX = 200
"""File names can have 255 bytes, including the number of the round and an extension."""
RUN_ATTEMPTS_MAX = 3
"""A run whose verdict is unknown is tried this often. A cause that outlasts three runs needs the user's attention."""


@dataclass(frozen=True, slots=True)
class StudyPlan:
    """Holds the arguments of a sweep or an edge search. The field names are keys of sweep.json.

    Args:
        experiment: the name or path of the experiment.
        changes: `FIELD=VALUE` settings for all runs.
        varied: one `FIELD=VALUE,VALUE,...` for each varied field.
        seed: the seed of the random order, or of the first simulated round.
        world: `kind`, `sim`, or the address of an existing cluster's API server.
        arms: one `NAME: FIELD=VALUE FIELD=VALUE ...` for each arm.
    """

    experiment: str
    changes: tuple[str, ...]
    varied: tuple[str, ...]
    seed: int
    world: str = "kind"
    arms: tuple[str, ...] = ()

    @property
    def variant_columns(self) -> list[str]:
        """Return the titles of the table columns that identify a variant."""
        return [*(["arm"] if self.arms else []), *(text.partition("=")[0] for text in self.varied)]


@dataclass(frozen=True, slots=True)
class Variant:
    """Combines one arm with one value of each varied field.

    Args:
        varied: `FIELD=VALUE` for each varied field.
        arm: the name of the arm; it is empty if there are no arms.
        changes: `FIELD=VALUE` for each field that the arm changes.
    """

    varied: tuple[str, ...]
    arm: str = ""
    changes: tuple[str, ...] = ()

    @property
    def settings(self) -> tuple[str, ...]:
        """Return all changes that the variant makes to the experiment."""
        return (*self.changes, *self.varied)

    @property
    def values(self) -> tuple[str, ...]:
        """Return the name of the arm, followed by the varied values."""
        return (*((self.arm,) if self.arm else ()), *(setting.partition("=")[2] for setting in self.varied))

    @property
    def title(self) -> str:
        """Return the variant's name for tables and messages."""
        return ", ".join((*((self.arm,) if self.arm else ()), *self.varied))

    @property
    def slug(self) -> str:
        """Return the variant's name for folders."""
        return "+".join(re.sub(r"[^A-Za-z0-9.-]+", "-", value) for value in self.values)[:SLUG_CHARACTERS_MAX]


@dataclass(frozen=True, slots=True)
class PlannedRun:
    """Identifies the run of one variant in one round. Rounds are counted from 1. A search gives each run a `name` of its own."""

    round: int
    variant: Variant
    name: str = ""

    @property
    def title(self) -> str:
        """Return the name of the run for the terminal."""
        return self.name or ", ".join(filter(None, [self.variant.title, f"round {self.round}"]))

    @property
    def folder(self) -> str:
        """Return the name of the run's folder within the study's folder."""
        return f"{self.round:02d}-{self.variant.slug}" if self.variant.values else f"{self.round:02d}"


def parse_variants(varied: Sequence[str], arms: Sequence[str] = ()) -> list[Variant]:
    """Return every combination of arms and field values in the given order, or one unchanged variant if there are neither.

    Args:
        varied: one `FIELD=VALUE,VALUE,...` for each varied field.
        arms: one `NAME: FIELD=VALUE FIELD=VALUE ...` for each arm, quoted as in a shell. A name alone means the unchanged experiment.

    Raises:
        Refused: the syntax is wrong, a field is given twice, or two variants would share a folder.
    """
    parsed_arms = [_parse_arm(text) for text in arms] or [Variant(())]
    used_fields = {parse_location(setting.partition("=")[0]) for arm in parsed_arms for setting in arm.settings}
    axes: list[list[str]] = []
    for text in varied:
        field, equals, listed = text.partition("=")
        values = [value.strip() for value in _rejoin_bracketed_parts(listed.split(","), ",")]
        if not equals or not field.strip() or not all(values) or parse_location(field) in used_fields:
            raise Refused(f"use --vary {text}", "it is not FIELD=VALUE,VALUE with each field once", "--vary consul.version=1.2.2,1.2.3")
        used_fields.add(parse_location(field))
        axes.append([f"{field}={value}" for value in values])
    variants = [replace(arm, varied=settings) for arm in parsed_arms for settings in itertools.product(*axes)]
    slugs = Counter(variant.slug for variant in variants)
    if colliding := [variant.title for variant in variants if slugs[variant.slug] > 1]:
        raise Refused(
            "tell the variants apart",
            f"{colliding[0]!r} and {colliding[1]!r} would share a folder",
            "give each value once, and arm names that differ in a letter a to z or a digit",
        )
    return variants


def _parse_arm(text: str) -> Variant:
    name, _, rest = text.partition(":")
    action, example = f"use --arm '{text}'", "--arm 'no key: remedies.0.key=unchanged'"
    if not name.strip() or "=" in name:
        raise Refused(action, "it is not NAME: FIELD=VALUE FIELD=VALUE", example)
    try:
        settings = _rejoin_bracketed_parts(shlex.split(rest), " ")
    except ValueError as error:
        raise Refused(action, "a quote is not closed", example) from error
    if malformed := [setting for setting in settings if not re.match("[^=]+=", setting)]:
        raise Refused(action, f"{malformed[0]!r} is not FIELD=VALUE; a value that contains a space needs quotes", example)
    return Variant((), name.strip(), tuple(settings))


def _rejoin_bracketed_parts(parts: Iterable[str], separator: str) -> list[str]:
    """Undo the splits that fell inside a YAML list or mapping, such as `[a, b]`."""
    joined: list[str] = []
    for part in parts:
        last = joined[-1] if joined else ""
        if re.match(r"\s*([^=]+=)?[\[{]", last) and sum(map(last.count, "[{")) > sum(map(last.count, "]}")):
            joined[-1] += separator + part
        else:
            joined.append(part)
    return joined


def alternating_runs(variants: Sequence[Variant], rounds: int, seed: int) -> Iterator[PlannedRun]:
    """Yield all runs, round by round. An odd round has the first variant and then the others in random order; an even round reverses it."""
    generator = np.random.default_rng(seed)
    first, *others = variants
    order: list[Variant] = []
    for number in range(1, rounds + 1):
        order = [first, *(others[index] for index in generator.permutation(len(others)))] if number % 2 else order[::-1]
        yield from (PlannedRun(number, variant) for variant in order)
