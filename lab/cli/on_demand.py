"""Loads the module of a command when it is called, so that a simulated run needs no clients for containers or clusters."""

from collections.abc import Mapping
from copy import copy
from importlib import import_module
from typing import Any, NamedTuple

from typer import BadParameter
from typer.core import TyperCommand, TyperGroup
from typer.main import get_group

from lab.cli.help import LOADED_COMMANDS


class Command(NamedTuple):
    """Describes a command without importing it.

    Args:
        module: its module in `lab.cli`.
        summary: the first sentence of its own help.
        is_main: whether `lab --help` lists it. `lab help` lists all.
    """

    module: str
    summary: str
    is_main: bool = False


COMMANDS_BY_HELP_SECTION: Mapping[str, Mapping[str, Command]] = {
    "Get started": {
        "example": Command("example_command", "Copy a recorded cascade, shipper test or fix into runs/.", is_main=True),
        "doctor": Command("cluster_commands", "Check this machine and show how to fix it.", is_main=True),
        "help": Command("help_command", "List all commands, or show the help of one."),
    },
    "Start and stop the lab": {
        "up": Command("cluster_commands", "Start the lab: engine, images, cluster, platform.", is_main=True),
        "down": Command("cluster_commands", "Heal all faults, then remove the lab.", is_main=True),
        "status": Command("status_command", "Show what the lab has on this machine.", is_main=True),
        "heal": Command("cluster_commands", "Heal the faults that a killed run left, and confirm it.", is_main=True),
        "calibrate": Command("calibrate_commands", "Measure this machine, to adapt the experiments to it."),
        "images": Command("image_commands", "Get and list the lab's images."),
    },
    "Reproduce the cascade, or run your own experiment": {
        "run": Command("run_commands", "Run an experiment, judge it, and write its report.", is_main=True),
        "experiments": Command("experiment_commands", "List, show, create and check experiments.", is_main=True),
        "sweep": Command("sweep_commands", "Run an experiment with several settings and compare them.", is_main=True),
        "edge": Command("edge_commands", "Find where nodes are lost, or where a limit breaks.", is_main=True),
        "watch": Command("watch_command", "Show a run live, or replay a stored one."),
        "act": Command("act_command", "Take an operator's action in a run that is held."),
        "sim": Command("sim_commands", "Check the simulator, or simulate a large gossip pool."),
    },
    "Test your log shipper": {
        "shipper": Command("shipper_commands", "Find out when a log shipper loses lines, and fix it.", is_main=True),
    },
    "Read the results": {
        "report": Command("run_commands", "Show the result of a stored run, and write its report.", is_main=True),
        "judge": Command("run_commands", "Judge a stored run again and write verdict.json."),
        "serve": Command("reading_commands", "Show stored, live or replayed runs in the browser.", is_main=True),
        "why": Command("reading_commands", "Explain what caused an event of a stored run.", is_main=True),
        "diff": Command("reading_commands", "Compare two stored runs.", is_main=True),
        "export": Command("reading_commands", "Export a stored run to another format.", is_main=True),
    },
}
"""This table has the commands, grouped and ordered as in the help. To add a command, add a line here."""
OLDER_NAMES = {
    "compare-runbooks": ("runbook_commands", "sweep --runbook"),
    "pool": ("sim_commands", "sim pool"),
    "compare-worlds": ("sim_commands", "sim compare"),
    "validate": ("sim_commands", "sim validate"),
}
"""These commands keep working. Each has its module, and the command that does the same."""
COMMANDS = {name: command for group in COMMANDS_BY_HELP_SECTION.values() for name, command in group.items()}
MODULES = {name: command.module for name, command in COMMANDS.items()} | {name: module for name, (module, _) in OLDER_NAMES.items()}


def write_command_list(formatter: Any, *, only_main: bool) -> None:
    """Write the commands, grouped by task, into Typer's help formatter."""
    shown = {name: command for name, command in COMMANDS.items() if command.is_main or not only_main}
    width = max(map(len, shown))
    for title, group in COMMANDS_BY_HELP_SECTION.items():
        if rows := [(f"{name:<{width}}", command.summary) for name, command in group.items() if name in shown]:
            with formatter.section(title):
                formatter.write_dl(rows)


def _load_command(name: str) -> Any:
    """Build only this command, because Typer inspects every option of each one that it builds."""
    import_module(f"lab.cli.{MODULES[name]}")
    only = copy(LOADED_COMMANDS)
    only.registered_commands = [command for command in only.registered_commands if command.name == name]
    only.registered_groups = [group for group in only.registered_groups if group.name == name]
    return get_group(only).commands[name]


class LazyCommandGroup(TyperGroup):
    """Offers the commands of `MODULES` and imports only the one that is called, because importing all takes seconds."""

    def list_commands(self, ctx: Any) -> list[str]:  # noqa: ARG002  # signature of the base class
        """Return the names of all commands."""
        return list(MODULES)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Import and return a command, or return None if it does not exist."""
        if cmd_name in MODULES and cmd_name not in self.commands:
            self.commands[cmd_name] = _load_command(cmd_name)
        return super().get_command(ctx, cmd_name)

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the main commands, and then the options in one line."""
        write_command_list(formatter, only_main=True)
        formatter.write_paragraph()
        formatter.write_text("lab help lists all commands, and lab help COMMAND explains one.")
        formatter.write_text(f"Options: {', '.join(max(option.opts, key=len) for option in self.get_params(ctx))}.")

    def format_epilog(self, ctx: Any, formatter: Any) -> None:  # noqa: ARG002  # signature of the base class
        """Write the examples and the exit codes without empty lines, so that the help fits on one screen."""
        for paragraph in (self.epilog or "").split("\n\n"):
            formatter.write_text(paragraph)

    def invoke(self, ctx: Any) -> Any:
        """Run the command. A wrong value gets a plainer message, and a missing experiment gets a hint."""
        try:
            return super().invoke(ctx)
        except BadParameter as error:
            hint = "lab experiments list has their names." if error.param and error.param.name == "experiment" else ""
            error.message = error.message.removeprefix("Value error, ") or hint
            raise

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the command. For an unknown name, register all names first, so that Typer can suggest one."""
        if args and args[0] not in MODULES:
            self.commands.update({name: TyperCommand(name) for name in MODULES if name not in self.commands})
        return super().resolve_command(ctx, args)
