"""Defines how the node agent's commands are declared and sent. `commands` has the commands.

A request is one line of JSON with an `id`, the command's name and its parameters. The reply has the
same `id`, and either `answer` or `failed`:

    {"id": 7, "order": "has_blackhole", "cidr": "198.18.0.0/15"}
    {"id": 7, "answer": true}
    {"id": 7, "failed": ["what the command tried", "why that failed"]}
"""

import inspect
from collections.abc import Callable, Mapping
from dataclasses import dataclass, is_dataclass
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, cast

Params = ParamSpec("Params")
Reply = TypeVar("Reply")
Handler = TypeVar("Handler", bound=Callable[..., Any])

Request = Mapping[str, Any]
MergeReplies = Callable[[list[Any]], Any]

COMMAND_KEY = "order"
"""A request has the name of its command under this key. Undo files and installed agents use the
key, so it must not change."""
REPLY_TIMEOUT_S = 8.0
"""A program takes 0.1 s in an idle node and 2 s in a starved one, and healing a fault may take 10 s
in all."""


class Transport(Protocol):
    """Delivers one command to the node agent, and returns the answer. `send` adds type checks.

    Raises:
        Unavailable: the command failed, or there was no reply in time.
    """

    def __call__(
        self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any
    ) -> Any: ...


@dataclass(frozen=True, slots=True)
class Command:
    """Describes a declared command: its handler's signature, and the options of `command`."""

    params: tuple[str, ...]
    reply_type: Any
    on_existing: bool
    core_only: bool
    merge: MergeReplies | None
    wait_s: float
    skip_on_exit: bool


COMMANDS: dict[str, Command] = {}
"""The `command` decorator registers every command here by name."""


def command(
    *,
    on_existing: bool = False,
    core_only: bool = False,
    merge: MergeReplies | None = None,
    wait_s: float = REPLY_TIMEOUT_S,
    skip_on_exit: bool = False,
) -> Callable[[Handler], Handler]:
    """Declare a method of `Handlers` as a command.

    The method's parameters must be JSON values, and its reply a JSON value or a flat dataclass.

    An existing cluster has one agent per node. There, a command goes to the nodes in its `node` or
    `nodes` parameter, or else to all nodes.

    Args:
        on_existing: allows the command on the nodes of an existing cluster.
        core_only: sends a command that names no node only to the *core* node, which runs Kafka.
        merge: combines the replies of several nodes into one.
        wait_s: sets how long the client waits for the reply, in addition to the command's own
            `timeout_s` parameter, if any.
        skip_on_exit: marks a slow, read-only command. When the client has gone, the agent undoes
            its faults without waiting for such a command.

    Raises:
        TypeError: several nodes can reply with a value, and `merge` is missing.
    """

    def declare(handler: Handler) -> Handler:
        name = handler.__name__
        signature = inspect.signature(handler)
        params = tuple(signature.parameters)[1:]  # The first parameter is `self`.
        reply_type = signature.return_annotation

        goes_to_several_nodes = on_existing and not core_only and "node" not in params
        if goes_to_several_nodes and reply_type is not None and merge is None:
            raise TypeError(f"the command {name} can go to several nodes, so it needs merge=")

        COMMANDS[name] = Command(
            params, reply_type, on_existing, core_only, merge, wait_s, skip_on_exit
        )
        return handler

    return declare


def send(
    transport: Transport,
    handler: Callable[Concatenate[Any, Params], Reply],
    /,
    *args: Params.args,
    **kwargs: Params.kwargs,
) -> Reply:
    """Send a command to the node agent, and return its reply.

    For example: `send(transport, Handlers.has_blackhole, cidr="198.18.0.0/15")`.
    """
    declaration = COMMANDS[handler.__name__]
    params: dict[str, Any] = dict(zip(declaration.params, args, strict=False))
    params.update(kwargs)

    within_s = declaration.wait_s + params.get("timeout_s", 0.0)
    reply = transport(handler.__name__, within_s=within_s, **params)

    # A dataclass has travelled as a JSON object.
    if isinstance(reply, dict) and is_dataclass(declaration.reply_type):
        reply = declaration.reply_type(**reply)  # type: ignore[operator]
    return cast("Reply", reply)
