"""Defines the errors of the agent's commands.

The agent cannot import `lab.core.errors`. A session sends the two parts of a `CommandFailed` in its
reply, and the client raises them again as `Unavailable`.
"""


class CommandFailed(Exception):
    """Reports what a command tried, such as "read the logs of a node", and why that failed."""

    def __init__(self, tried: str, cause: str) -> None:
        super().__init__(f"{tried}: {cause}")
        self.tried = tried
        self.cause = cause


class NodeGone(CommandFailed):
    """The node is not running, so nothing of a fault is left in it."""
