"""Adds and removes the iptables rules with which faults disturb a node's network.

Each fault keeps its rules in a chain of its own, which the built-in chains jump to. The fault is
active as long as its chain exists, and healing it touches no other rule.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from lab.core.cluster import Cluster


@dataclass(frozen=True, slots=True)
class Chain:
    """Describes the iptables chain of one fault.

    Args:
        name: a name that no other fault uses.
        hooks: the built-in chains that jump to this one, such as FORWARD.
        table: the iptables table, or "" for the default one.
    """

    name: str
    hooks: Sequence[str]
    table: str = ""

    @property
    def iptables(self) -> str:
        """Return the start of each command. With -w, it waits for other users of iptables."""
        return f"iptables -w -t {self.table}" if self.table else "iptables -w"

    def install(self, cluster: Cluster, node: str, rules: Sequence[str]) -> None:
        """Create the chain with rules such as "-p tcp -j DROP", unless it exists already."""
        lines = [f"{self._exists_command} && exit 0", f"{self.iptables} -N {self.name}"]
        lines += [f"{self.iptables} -A {self.name} {rule}" for rule in rules]
        lines.append(self._for_each_hook(f"{self.iptables} -I $hook -j {self.name}"))
        cluster.nodes.shell(node, "\n".join(lines))

    def remove(self, cluster: Cluster, node: str, before: Sequence[str] = ()) -> None:
        """Delete the chain if it exists. Only then do the shell commands in `before` run first."""
        delete_jumps = f"while {self.iptables} -D $hook -j {self.name} 2>/dev/null; do :; done"
        lines = [
            f"{self._exists_command} || exit 0",
            *before,
            self._for_each_hook(delete_jumps),
            f"{self.iptables} -F {self.name}",
            f"{self.iptables} -X {self.name}",
        ]
        cluster.nodes.shell(node, "\n".join(lines))

    def exists(self, cluster: Cluster, node: str) -> bool:
        """Return whether the node has this chain."""
        return cluster.nodes.run(node, [*self.iptables.split(), "-S", self.name]).code == 0

    @property
    def _exists_command(self) -> str:
        return f"{self.iptables} -S {self.name} >/dev/null 2>&1"

    def _for_each_hook(self, command: str) -> str:
        """Return shell code that runs `command` with each hook in place of $hook."""
        if len(self.hooks) == 1:
            return command.replace("$hook", self.hooks[0])
        return f"for hook in {' '.join(self.hooks)}; do {command}; done"
