"""Plans the runs of a sweep: every variant, several times, in alternating order.

A *setting* is a text `FIELD=VALUE`, and an *arm* is a named list of settings. A *variant* combines
one arm with one value of each varied field. A *round* runs every variant once.

A sweep takes hours, and the machine changes in that time. To keep this drift from looking like an
effect, each even round reverses the round before it. The order depends only on the seed, so a sweep
can be resumed or extended.
"""

import itertools
import re
import shlex
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace

import numpy as np

from lab.core.errors import Refused
from lab.core.redaction import redact_argument
from lab.experiments.locations import Location, parse_location

SLUG_CHARACTERS_MAX = 200
"""File names can have 255 bytes, including the number of the round and an extension."""


@dataclass(frozen=True, slots=True)
class StudyPlan:
    """Holds the unparsed arguments of a sweep or an edge search, as sweep.json stores them.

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
    def is_simulated(self) -> bool:
        return self.world == "sim"

    @property
    def is_on_kind(self) -> bool:
        return self.world == "kind"

    @property
    def variant_columns(self) -> list[str]:
        """Return the titles of the table columns that identify a variant."""
        fields = [field_of(text) for text in self.varied]
        return ["arm", *fields] if self.arms else fields


@dataclass(frozen=True, slots=True)
class Variant:
    """Combines one arm with one value of each varied field.

    Args:
        varied_settings: one setting for each varied field.
        arm: the name of the arm; it is empty if there are no arms.
        arm_settings: one setting for each field that the arm changes.
    """

    varied_settings: tuple[str, ...] = ()
    arm: str = ""
    arm_settings: tuple[str, ...] = ()

    @property
    def settings(self) -> tuple[str, ...]:
        return (*self.arm_settings, *self.varied_settings)

    @property
    def values(self) -> tuple[str, ...]:
        """Return the variant's cells in a table, such as `("new key", "40")`."""
        values = tuple(map(value_of, self.varied_settings))
        return (self.arm, *values) if self.arm else values

    @property
    def title(self) -> str:
        """Return the variant's name for messages, such as `new key, workload.pods=40`."""
        parts = (self.arm, *self.varied_settings) if self.arm else self.varied_settings
        return ", ".join(parts)

    @property
    def slug(self) -> str:
        """Return the variant's name for folders, such as `new-key+40`."""
        safe_values = [re.sub(r"[^A-Za-z0-9.-]+", "-", value) for value in self.values]
        return "+".join(safe_values)[:SLUG_CHARACTERS_MAX]


@dataclass(frozen=True, slots=True)
class PlannedRun:
    """Identifies the run of one variant in one round. Rounds are counted from 1."""

    round: int
    variant: Variant

    @property
    def title(self) -> str:
        """Return the name of the run for the terminal, such as `new key, round 2`."""
        if self.variant.title:
            return f"{self.variant.title}, round {self.round}"
        return f"round {self.round}"

    @property
    def folder_name(self) -> str:
        """Return the name of the run's folder within the study's, such as `02-new-key`."""
        if self.variant.values:
            return f"{self.round:02d}-{self.variant.slug}"
        return f"{self.round:02d}"


def field_of(setting: str) -> str:
    """Return the `FIELD` of `FIELD=VALUE`, as the user wrote it."""
    return setting.partition("=")[0]


def value_of(setting: str) -> str:
    """Return the `VALUE` of `FIELD=VALUE`."""
    return setting.partition("=")[2]


def location_of(setting: str) -> Location:
    """Return the field of `FIELD=VALUE` in a form that is equal for all its spellings."""
    return parse_location(field_of(setting))


def as_arm_name(text: str) -> str:
    """Replace the two characters that would end the name in `NAME: FIELD=VALUE`."""
    return text.replace(":", "-").replace("=", "-")


def alternating_runs(variants: Sequence[Variant], rounds: int, seed: int) -> Iterator[PlannedRun]:
    """Yield all runs, round by round.

    An odd round has the first variant, and then the others in random order.
    """
    generator = np.random.default_rng(seed)
    first, *others = variants

    order: list[Variant] = []
    for number in range(1, rounds + 1):
        if number % 2 == 1:
            shuffled = [others[index] for index in generator.permutation(len(others))]
            order = [first, *shuffled]
        else:
            order = order[::-1]
        for variant in order:
            yield PlannedRun(number, variant)


def parse_variants(varied: Sequence[str], arms: Sequence[str] = ()) -> list[Variant]:
    """Return every combination of arms and field values, in the given order.

    For example, `["seed=1,2"]` and `["old", "new: workload.pods=40"]` give four variants. An arm's
    settings are quoted as in a shell, and a name alone means the unchanged experiment. Without arms
    and varied fields, the result is one variant that changes nothing.

    Raises:
        Refused: the syntax is wrong, a field is given twice, or two variants would share a folder.
    """
    parsed_arms = [_parse_arm(text) for text in arms] or [Variant()]
    used_fields = {location_of(setting) for arm in parsed_arms for setting in arm.settings}

    settings_per_field = []
    for text in varied:
        settings_per_field.append(_parse_varied_field(text, used_fields))
        used_fields.add(location_of(text))

    combinations = list(itertools.product(*settings_per_field))
    variants = [
        replace(arm, varied_settings=settings) for arm in parsed_arms for settings in combinations
    ]
    _refuse_shared_folders(variants)
    return variants


def _parse_varied_field(text: str, used_fields: set[Location]) -> list[str]:
    """Turn `seed=1,2` into `["seed=1", "seed=2"]`."""
    field, equals, listed = text.partition("=")
    values = [value.strip() for value in _rejoin_bracketed_parts(listed.split(","), ",")]

    is_well_formed = equals and field.strip() and all(values)
    if not is_well_formed or parse_location(field) in used_fields:
        cause = "it is not FIELD=VALUE,VALUE with each field once"
        raise Refused(
            f"use --vary {redact_argument(text)}", cause, "--vary consul.version=1.2.2,1.2.3"
        )
    return [f"{field}={value}" for value in values]


def _parse_arm(text: str) -> Variant:
    """Turn `NAME: FIELD=VALUE ...` into a variant that has no varied field yet."""
    tried = f"use --arm '{redact_argument(text)}'"
    example = "--arm 'no key: runbook.0.key=unchanged'"

    name, _, settings_text = text.partition(":")
    if not name.strip() or "=" in name:
        raise Refused(tried, "it is not NAME: FIELD=VALUE FIELD=VALUE", example)

    try:
        settings = _rejoin_bracketed_parts(shlex.split(settings_text), " ")
    except ValueError as error:
        raise Refused(tried, "a quote is not closed", example) from error

    for setting in settings:
        if not re.match("[^=]+=", setting):
            # A space in a password would make its end look like a setting.
            shown = repr(setting) if redact_argument(text) == text else "a word"
            cause = f"{shown} is not FIELD=VALUE; a value that contains a space needs quotes"
            raise Refused(tried, cause, example)
    return Variant(arm=name.strip(), arm_settings=tuple(settings))


def _refuse_shared_folders(variants: Sequence[Variant]) -> None:
    slug_counts = Counter(variant.slug for variant in variants)
    colliding = [
        redact_argument(variant.title) for variant in variants if slug_counts[variant.slug] > 1
    ]
    if colliding:
        raise Refused(
            "tell the variants apart",
            f"{colliding[0]!r} and {colliding[1]!r} would share a folder",
            "give each value once, and arm names that differ in a letter a to z or a digit",
        )


def _rejoin_bracketed_parts(parts: Iterable[str], separator: str) -> list[str]:
    """Undo the splits that fell inside a YAML list or mapping, such as `[a, b]`."""
    joined: list[str] = []
    for part in parts:
        if joined and _is_unclosed_collection(joined[-1]):
            joined[-1] += separator + part
        else:
            joined.append(part)
    return joined


def _is_unclosed_collection(text: str) -> bool:
    """Return True for `[a` and `faults=[{at_s: 5}`, but False for `[a]` and `name=a[`."""
    begins_with_bracket = re.match(r"\s*([^=]+=)?[\[{]", text) is not None
    opened = text.count("[") + text.count("{")
    closed = text.count("]") + text.count("}")
    return begins_with_bracket and opened > closed
