"""Wraps a pool's arrays in a Numba *structref*, a structure that is passed as one pointer.

Numba would pass the tuple `PoolArrays` field by field, at every call of a compiled function.
"""

from typing import Any, cast

from numba.core import types
from numba.experimental import structref

from lab.sim.gossip.state import PoolArrays


@structref.register
class _HandleType(types.StructRef):
    """Represents the structref in compiled code."""


class _Handle(structref.StructRefProxy):
    """Represents the structref in Python."""


_untyped_structref: Any = structref  # mypy refuses to call Numba's untyped functions.
_untyped_structref.define_proxy(_Handle, _HandleType, list(PoolArrays._fields))


def create_handle(arrays: PoolArrays) -> PoolArrays:
    """Return the structref. It is typed as `PoolArrays`, whose fields it has in compiled code."""
    untyped_handle: Any = _Handle
    return cast("PoolArrays", untyped_handle(*arrays))
