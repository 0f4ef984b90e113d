"""Makes the per-node agents of an existing cluster look like kind's single agent."""

import contextlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from lab.agent.commands import Handlers
from lab.agent.protocol import COMMAND_KEY, COMMANDS, REPLY_TIMEOUT_S, Request
from lab.core.errors import Unavailable


class Agents:
    """Fans a command out to the node agents that it concerns, and merges their replies. This is a `Transport`.

    Args:
        send_each: sends each node its request, and returns the replies within a time-out.
        core: the core node.
        nodes: all nodes that have an agent.
    """

    def __init__(self, send_each: Callable[[Mapping[str, Request], float], list[Any]], core: str, nodes: Sequence[str]) -> None:
        self._send_each = send_each
        self._core = core
        self._nodes = nodes

    def __call__(self, command: str, /, *, within_s: float = REPLY_TIMEOUT_S, **params: Any) -> Any:
        requests = self._split_by_node({COMMAND_KEY: command, **params})
        if command == Handlers.clear_undo.__name__:
            with contextlib.suppress(Unavailable):  # An agent that misses this command only undoes the fault once more.
                self._send_each(requests, within_s)
            return None
        replies = self._send_each(requests, within_s)
        merge = COMMANDS[command].merge
        return merge(replies) if merge else next(iter(replies), None)

    def _split_by_node(self, request: Request) -> dict[str, Request]:
        """Split a request into one for each node that it concerns."""
        if request[COMMAND_KEY] == Handlers.register_undo.__name__:
            steps = [self._split_by_node(step) for step in request["commands"]]
            concerned = dict.fromkeys(node for step in steps for node in step)
            return {node: {**request, "commands": [step[node] for step in steps if node in step]} for node in concerned}
        if "nodes" in request:
            return {node: {**request, "nodes": [node]} for node in request["nodes"]}
        if "node" in request:
            return {request["node"]: request}
        return dict.fromkeys([self._core] if COMMANDS[request[COMMAND_KEY]].core_only else self._nodes, request)
