"""Makes the agents on all nodes look like the one agent of kind: sends each order to those that it concerns, and joins their answers."""

import contextlib
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from lab.core.errors import Unavailable
from lab.core.nodes import ANSWERS_WITHIN_S

Order = Mapping[str, Any]
AskEach = Callable[[Mapping[str, Order], float], list[Any]]
"""See `lab.adapters.coordinator.Coordinator.ask`."""

OF_CORE = frozenset({"claim", "utc_s", "machine_cpu", "family"})
"""Commands that name no node and need one answer. Others that name none go to all."""
JOINED: Mapping[str, Callable[[list[Any]], Any]] = {
    "send_signal": sum,
    "loop": lambda answers: {name: sum(answer[name] for answer in answers) for name in ("running", "used_s")},
    "counters": lambda answers: {name: text for answer in answers for name, text in answer.items()},
    **dict.fromkeys(("states", "pods", "consul_agents", "undo_all"), lambda answers: [item for answer in answers for item in answer]),
}
"""How the answers of several agents become one; for other orders the first one counts."""


class Agents:
    """An `Call`.

    Args:
        ask_each: reaches the agents.
        core: the core node.
        nodes: all nodes with an agent.
    """

    def __init__(self, ask_each: AskEach, core: str, nodes: Sequence[str]) -> None:
        self._ask_each = ask_each
        self._core = core
        self._nodes = nodes

    def __call__(self, order: str, *, within_s: float = ANSWERS_WITHIN_S, **words: Any) -> Any:
        """See `lab.core.nodes.Call`."""
        orders = self._split({"order": order, **words})
        if order == "release":
            with contextlib.suppress(Unavailable):  # an agent that misses it only undoes the fault once more
                self._ask_each(orders, within_s)
            return None
        answers = self._ask_each(orders, within_s)
        return JOINED[order](answers) if order in JOINED else next(iter(answers), None)

    def _split(self, order: Order) -> dict[str, Order]:
        """The order of each node that it concerns."""
        if order["order"] == "hold":
            undoing = [self._split(step) for step in order["orders"]]
            concerned = dict.fromkeys(node for step in undoing for node in step)
            return {node: {**order, "orders": [step[node] for step in undoing if node in step]} for node in concerned}
        if "nodes" in order:
            return {node: {**order, "nodes": [node]} for node in order["nodes"]}
        if "node" in order:
            return {order["node"]: order}
        return dict.fromkeys([self._core] if order["order"] in OF_CORE else self._nodes, order)
