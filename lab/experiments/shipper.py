"""Selects the log shippers of a workload from `lab.shippers.table`."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Literal

from lab.core import paths
from lab.core.image_names import with_default_tag
from lab.shippers import table
from lab.shippers.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS

__all__ = ["DEFAULT_SHIPPER", "ComparedShipper", "Shipper", "select_shippers"]

if TYPE_CHECKING:
    Shipper = str
    ComparedShipper = str
else:
    Shipper = Literal[tuple(SHIPPERS)]
    ComparedShipper = Literal[tuple(name for name, shipper in SHIPPERS.items() if shipper.image and name != DEFAULT_SHIPPER)]


def select_shippers(name: str, config: str, image: str, command: Sequence[str], compared: Sequence[str]) -> tuple[table.Shipper, ...]:
    """Return the named shipper with the user's changes, followed by the compared ones, each with its own topic."""
    first = SHIPPERS[name]
    if config or image or command:
        first = replace(
            first,
            name=OWN_SHIPPER,
            config=str(Path(paths.resolve_in_project(config)).resolve()) if config else first.config,
            image=with_default_tag(image) if image else first.image,
            command=tuple(command) or first.command,
        )
    others = (other for other in dict.fromkeys(compared) if other != first.name)
    return first, *(replace(SHIPPERS[other], topic=f"{first.topic}-{other}") for other in others)
