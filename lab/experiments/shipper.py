"""Selects the log shippers of a workload from `lab.logs.table`."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Literal

from pydantic import ConfigDict, Field, model_validator

from lab.core import paths
from lab.core.image_names import with_default_tag
from lab.logs import table
from lab.logs.deployment import ShipperInput
from lab.logs.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS

__all__ = ["DEFAULT_SHIPPER", "ComparedShipper", "Shipper", "ShipperDeployment", "changed_shipper", "with_compared"]

if TYPE_CHECKING:
    Shipper = str
    ComparedShipper = str
else:
    Shipper = Literal[tuple(SHIPPERS)]
    ComparedShipper = Literal[tuple(name for name, shipper in SHIPPERS.items() if shipper.image and name != DEFAULT_SHIPPER)]


class ShipperDeployment(ShipperInput):
    """Names a shipper as a team deploys it, like the arguments of `lab shipper test`. A text stands for the path."""

    model_config = ConfigDict(json_schema_extra={"type": ["object", "string"]})

    path: str = Field(
        "", description="your shipper as it is deployed, in place of workload.shipper: a Helm chart, manifests or a config file"
    )

    @model_validator(mode="before")
    @classmethod
    def _accept_path(cls, written: Any) -> Any:
        return {"path": written or ""} if written is None or isinstance(written, str) else written


def changed_shipper(name: str, config: str, image: str, command: Sequence[str]) -> table.Shipper:
    """Return the named shipper with the user's changes."""
    stock = SHIPPERS[name]
    if not (config or image or command):
        return stock
    return replace(
        stock,
        name=OWN_SHIPPER,
        config=str(Path(paths.resolve_in_project(config)).resolve()) if config else stock.config,
        image=with_default_tag(image) if image else stock.image,
        command=tuple(command) or stock.command,
    )


def with_compared(first: table.Shipper, compared: Sequence[str]) -> tuple[table.Shipper, ...]:
    """Return this shipper followed by the compared ones, each with its own topic."""
    others = (other for other in dict.fromkeys(compared) if other != first.name)
    return first, *(replace(SHIPPERS[other], topic=f"{first.topic}-{other}") for other in others)
