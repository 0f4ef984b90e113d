"""Defines what `lab shipper fix` asks for.

A *fix* is a set of config edits against one cause of loss. Some fixes have a drawback that the user
must accept with `--allow`. Each such drawback is a *choice*.
"""

import shlex
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.errors import Command, Refused
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.edits import CHOICES, Choice, Fix
from lab.shippers.planning.request import ShipperRequest, parse_bytes

DEFAULT_RATE = "100KB"


@dataclass(frozen=True, slots=True)
class FixRequest:
    """Holds the arguments of `lab shipper fix`.

    Args:
        test: the one input, and the scenarios and limits of its tests.
        allow: the accepted choices. Each text has one name, several with commas, or `all`.
        stored: the folder of an earlier test of the same input, which says what has to be fixed.
        write: whether the user's files are changed.
        rate: the bytes that one node logs in a second.
        empty_dir: whether new state goes into an emptyDir, and never into a folder of the node.

    Raises:
        Refused: a choice is unknown, or the rate is no size.
    """

    test: ShipperRequest
    allow: Sequence[str] = ()
    stored: Path | None = None
    write: bool = False
    rate: str = DEFAULT_RATE
    empty_dir: bool = False

    def __post_init__(self) -> None:
        # Both calls refuse an invalid argument.
        self.choices()
        self.rate_bytes_per_s()

    @property
    def source(self) -> ShipperInput:
        return self.test.inputs[0]

    def choices(self) -> list[Choice]:
        """Parse `--allow`, and return the drawbacks that the user accepts."""
        names = []
        for text in self.allow:
            names += [name.strip().lower() for name in text.split(",")]

        for name in names:
            if name not in (*CHOICES, "all"):
                cause = f"the choices are {', '.join(CHOICES)} and all"
                raise Refused(f"allow {name!r}", cause, Command("lab shipper fix --help"))

        if "all" in names:
            return list(CHOICES)
        return [choice for choice in CHOICES if choice in names]

    def allows(self, fix: Fix) -> bool:
        return set(fix.choices) <= set(self.choices())

    def rate_bytes_per_s(self) -> int:
        return parse_bytes("--rate", self.rate.strip().removesuffix("/s"))

    def command(self) -> str:
        """Return the command that repeats the fix, without `--write` and the values of `--set`."""
        options = []
        for choice in self.choices():
            options += ["--allow", choice]
        if self.rate != DEFAULT_RATE:
            options += ["--rate", self.rate]
        if self.empty_dir:
            options.append("--empty-dir")
        if self.stored:
            options += ["--from", str(self.stored)]

        command = self.test.command("fix")
        return f"{command} {shlex.join(options)}".rstrip()
