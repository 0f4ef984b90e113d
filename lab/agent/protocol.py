"""Defines how node agent commands are declared and sent. The commands themselves are in `commands.py`.

A request is one line of JSON with an `id`, the command's name and its parameters. The reply has the same `id`, and either `answer` or
`failed`.
"""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, is_dataclass
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, cast

P = ParamSpec("P")
R = TypeVar("R")
F = TypeVar("F", bound=Callable[..., Any])

Request = Mapping[str, Any]
COMMAND_KEY = "order"
"""A request holds its command's name under this key. Undo files and installed agents use the key, so it must not change."""
REPLY_TIMEOUT_S = 8.0
"""A program takes 0.1 s in an idle node and 2 s in a starved one, and healing a fault may take 10 s in all."""


class Transport(Protocol):
    """Delivers one command to the node agent and returns the reply. Call it through `send`, which mypy can check.

    Raises:
        Unavailable: the command failed, or there was no reply in time.
    """

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any: ...


@dataclass(frozen=True, slots=True)
class Command:
    """Describes a declared command. The `command` decorator explains the options."""

    params: tuple[str, ...]
    reply_type: Any
    on_existing: bool
    core_only: bool
    merge: Callable[[list[Any]], Any] | None
    wait_s: float
    skip_on_exit: bool


COMMANDS: dict[str, Command] = {}
"""The `command` decorator registers every command here by name."""


def command(
    *,
    on_existing: bool = False,
    core_only: bool = False,
    merge: Callable[[list[Any]], Any] | None = None,
    wait_s: float = REPLY_TIMEOUT_S,
    skip_on_exit: bool = False,
) -> Callable[[F], F]:
    """Declare a method of `Handlers` as a command. Its parameters must be JSON values, and its reply a JSON value or a flat dataclass.

    An existing cluster has one agent per node. There, a command goes to the nodes in its `node` or `nodes` parameter, or else to all.

    Args:
        on_existing: allows the command on the nodes of an existing cluster.
        core_only: sends a command that names no node to the core node only.
        merge: combines the replies of several nodes into one.
        wait_s: sets how long the client waits for the reply, in addition to the command's own `timeout_s` parameter, if any.
        skip_on_exit: marks a slow, read-only command, which a closing session does not wait for before it undoes its faults.

    Raises:
        TypeError: several nodes can reply with a value, and `merge` is missing.
    """

    def declare(handler: F) -> F:
        signature = inspect.signature(handler)
        params, reply_type = tuple(signature.parameters)[1:], signature.return_annotation
        if on_existing and not (core_only or "node" in params or reply_type is None or merge):
            raise TypeError(f"the command {handler.__name__} can go to several nodes, so it needs merge=")
        COMMANDS[handler.__name__] = Command(params, reply_type, on_existing, core_only, merge, wait_s, skip_on_exit)
        return handler

    return declare


def send(transport: Transport, handler: Callable[Concatenate[Any, P], R], /, *args: P.args, **kwargs: P.kwargs) -> R:
    """Send a command to the node agent and return its reply, for example `send(transport, Handlers.has_blackhole, cidr=RANGE)`."""
    declared = COMMANDS[handler.__name__]
    params: dict[str, Any] = {**dict(zip(declared.params, args, strict=False)), **kwargs}
    reply = transport(handler.__name__, within_s=declared.wait_s + params.get("timeout_s", 0.0), **params)
    return cast("R", declared.reply_type(**reply) if isinstance(reply, dict) and is_dataclass(declared.reply_type) else reply)  # type: ignore[operator]
