"""Turns the shipper fields of a workload into the log shippers of a run.

A *stock* shipper is one that comes with the lab (`lab.logs.table`). An experiment can use one as it
is, or replace its config, image or command. It can also name a *deployment*, such as the user's
Helm chart, instead. *Compared* shippers run beside the first one, and ship the same lines.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Literal

from pydantic import ConfigDict, Field, model_validator

from lab.core import paths
from lab.core.image_names import with_default_tag
from lab.core.strict import Strict
from lab.logs import table
from lab.logs.table import DEFAULT_SHIPPER, OWN_SHIPPER, SHIPPERS

__all__ = [
    "DEFAULT_SHIPPER",
    "ComparedShipper",
    "Shipper",
    "ShipperDeployment",
    "ShipperInput",
    "changed_shipper",
    "with_compared",
]

_NAMES_WITH_IMAGE = [name for name, shipper in SHIPPERS.items() if shipper.image]
_COMPARABLE_NAMES = tuple(name for name in _NAMES_WITH_IMAGE if name != DEFAULT_SHIPPER)

# Pydantic needs the names as a Literal, but a type checker cannot read one that is computed.
if TYPE_CHECKING:
    Shipper = str
    ComparedShipper = str
else:
    Shipper = Literal[tuple(SHIPPERS)]
    ComparedShipper = Literal[_COMPARABLE_NAMES]


class ShipperInput(Strict):
    """Names a shipper as a team keeps it in git."""

    path: str = Field(
        description="a Helm chart, manifests (file, folder or kustomization), a config file, "
        "or a stock shipper's name"
    )
    values: list[str] = Field(
        default_factory=list, description="values files of a chart, as for helm --values"
    )
    set_values: list[str] = Field(
        default_factory=list,
        description="single values of a chart, as for helm --set; "
        "for other inputs, variables as NAME=VALUE",
    )
    version: str = Field(
        "", description="version of a chart in a repository, as for helm --version"
    )
    namespace: str = Field("", description="namespace of the objects that name none")
    program: str = Field(
        "",
        description="program that reads the config, if the lab does not recognise it; "
        "`other` leaves the config unread",
    )
    image: str = Field(
        "", description="image to run instead of the input's own, or of the program's stock image"
    )
    release: str = Field(
        "",
        description="name of a chart's release, or of the release to test if a wrapper has several",
    )
    skip_init_containers: list[str] = Field(
        default_factory=list, description="init containers to leave out, by name"
    )
    destination: list[str] = Field(
        default_factory=list,
        repr=False,
        description="destinations as KIND=URL of a program whose config is unread; "
        "only in a shipper test",
    )


class ShipperDeployment(ShipperInput):
    """Names a shipper as a team deploys it, like the arguments of `lab shipper test`.
    A text stands for the path.
    """

    model_config = ConfigDict(json_schema_extra={"type": ["object", "string"]})

    path: str = Field(
        "",
        description="your shipper as it is deployed, in place of workload.shipper: "
        "a Helm chart, manifests or a config file",
    )

    @model_validator(mode="before")
    @classmethod
    def _expand_short_form(cls, written: Any) -> Any:
        """Read `deployment: ./chart` as `deployment: {path: ./chart}`."""
        if written is None:
            return {"path": ""}
        if isinstance(written, str):
            return {"path": written}
        return written


def changed_shipper(name: str, config: str, image: str, command: Sequence[str]) -> table.Shipper:
    """Return a stock shipper with the user's config, image and command, where those are not empty.

    With any such change, the shipper is no longer the stock one, and is named `own`.
    """
    stock = SHIPPERS[name]
    if not (config or image or command):
        return stock

    shipper = replace(stock, name=OWN_SHIPPER)
    if config:
        shipper = replace(shipper, config=str(paths.resolve_in_project(config).resolve()))
    if image:
        shipper = replace(shipper, image=with_default_tag(image))
    if command:
        shipper = replace(shipper, command=tuple(command))
    return shipper


def with_compared(first: table.Shipper, compared: Sequence[str]) -> tuple[table.Shipper, ...]:
    """Return the first shipper and then the compared ones, each once and with its own topic."""
    names = [name for name in dict.fromkeys(compared) if name != first.name]
    others = [replace(SHIPPERS[name], topic=f"{first.topic}-{name}") for name in names]
    return (first, *others)
