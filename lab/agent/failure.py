"""Defines the errors of commands."""


class CommandFailed(Exception):
    """Reports what a command tried to do, and why it failed."""

    def __init__(self, tried: str, cause: str) -> None:
        super().__init__(f"{tried}: {cause}")
        self.tried = tried
        self.cause = cause


class NodeGone(CommandFailed):
    """The node is not running, so nothing of a fault is left in it."""
