"""Lists the commands of `lab`, and imports the module of a command only when it is called.

Importing all commands takes seconds, and would load the clients for containers and clusters, which
a simulated run must work without. So `lab --help` is written from a table in this file, and
`LazyCommandGroup` imports just the module that the user asks for. That module registers its
commands in `lab.cli.help.LOADED_COMMANDS`.
"""

from collections.abc import Mapping
from copy import copy
from importlib import import_module
from typing import Any, NamedTuple

from typer import BadParameter
from typer.core import TyperCommand, TyperGroup
from typer.main import get_group

from lab.cli.help import LOADED_COMMANDS, long_name_of


class CommandEntry(NamedTuple):
    """Describes a command without importing it.

    Args:
        module: the module in `lab.cli` that defines the command.
        summary: the first sentence of the command's own help.
        is_main: whether `lab --help` lists the command. `lab help` lists all commands.
    """

    module: str
    summary: str
    is_main: bool


def _main(module: str, summary: str) -> CommandEntry:
    return CommandEntry(module, summary, is_main=True)


def _extra(module: str, summary: str) -> CommandEntry:
    return CommandEntry(module, summary, is_main=False)


COMMANDS_BY_HELP_SECTION: Mapping[str, Mapping[str, CommandEntry]] = {
    "Get started": {
        "example": _main(
            "example_command", "Copy a recorded incident, shipper test or fix into runs/."
        ),
        "doctor": _main("doctor_command", "Check this machine and show how to fix it."),
        "help": _extra("help_command", "List all commands, or show the help of one."),
    },
    "Start and stop the lab": {
        "up": _main("cluster_commands", "Start the lab: engine, images, cluster, platform."),
        "down": _main("cluster_commands", "Heal all faults, then remove the lab."),
        "status": _main("status_command", "Show what the lab has on this machine."),
        "heal": _main(
            "cluster_commands", "Heal the faults that a killed run left, and confirm it."
        ),
        "calibrate": _extra(
            "calibrate_command", "Measure this machine, to adapt the experiments to it."
        ),
        "images": _extra("image_commands", "Get and list the lab's images."),
    },
    "Reproduce the cascade, or run your own experiment": {
        "run": _main("run_commands", "Run an experiment, judge it, and write its report."),
        "experiments": _main("experiment_commands", "List, show, create and check experiments."),
        "sweep": _main(
            "sweep_commands", "Run an experiment with several settings and compare them."
        ),
        "edge": _main("edge_commands", "Find where nodes are lost, or where a limit breaks."),
        "watch": _extra("watch_command", "Show a run live, or replay a stored one."),
        "act": _extra("act_command", "Take an operator's action in a run that is held."),
        "sim": _extra("sim_commands", "Check the simulator, or simulate a large gossip pool."),
    },
    "Test your own platform": {
        "margin": _main("margin_command", "Show which nodes of your cluster a burst could starve."),
        "alerts": _main(
            "alerts_command", "Show which of your Prometheus alerts would have warned."
        ),
        "shipper": _main(
            "shipper_commands", "Find out when a log shipper loses lines, and fix it."
        ),
    },
    "Read the results": {
        "report": _main(
            "report_commands", "Show the result of a stored run, and write its report."
        ),
        "judge": _extra("report_commands", "Judge a stored run again and write verdict.json."),
        "serve": _main("serve_command", "Show stored, live or replayed runs in the browser."),
        "why": _main("reading_commands", "Explain what caused an event of a stored run."),
        "diff": _main("reading_commands", "Compare two stored runs."),
        "export": _main("reading_commands", "Export a stored run to another format."),
    },
}
"""This table has the commands, grouped and ordered as in the help. Add a new command here."""


COMMANDS = {
    name: entry for section in COMMANDS_BY_HELP_SECTION.values() for name, entry in section.items()
}
MODULE_BY_COMMAND = {name: entry.module for name, entry in COMMANDS.items()}


class LazyCommandGroup(TyperGroup):
    """Offers all commands of `lab`, but imports only the one that is called."""

    def list_commands(self, ctx: Any) -> list[str]:  # noqa: ARG002  # The base class has `ctx`.
        return list(MODULE_BY_COMMAND)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Import and return a command, or return None if it does not exist."""
        if cmd_name in MODULE_BY_COMMAND and cmd_name not in self.commands:
            self.commands[cmd_name] = _load_command(cmd_name)
        return super().get_command(ctx, cmd_name)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the command that the first argument names."""
        if args and args[0] not in MODULE_BY_COMMAND:
            # Typer suggests a similar name from `commands`, and placeholders are enough for that.
            for name in MODULE_BY_COMMAND:
                self.commands.setdefault(name, TyperCommand(name))
        return super().resolve_command(ctx, args)

    def invoke(self, ctx: Any) -> Any:
        """Run the command. A wrong value gets a plainer message, a missing experiment a hint."""
        try:
            return super().invoke(ctx)
        except BadParameter as error:
            error.message = error.message.removeprefix("Value error, ")
            if not error.message and error.param and error.param.name == "experiment":
                error.message = "lab experiments list has their names."
            raise

    def format_options(self, ctx: Any, formatter: Any) -> None:
        """Write the main commands, and then the options in one line."""
        write_command_list(formatter, only_main=True)
        formatter.write_paragraph()
        formatter.write_text("lab help lists all commands, and lab help COMMAND explains one.")

        options = ", ".join(long_name_of(option) for option in self.get_params(ctx))
        formatter.write_text(f"Options: {options}.")

    def format_epilog(self, ctx: Any, formatter: Any) -> None:  # noqa: ARG002  # As above.
        """Write the epilog without empty lines, so that the help fits on one screen."""
        for paragraph in (self.epilog or "").split("\n\n"):
            formatter.write_text(paragraph)


def write_command_list(formatter: Any, *, only_main: bool) -> None:
    """Write the commands, grouped by task, into Typer's help formatter."""
    listed = set(COMMANDS)
    if only_main:
        listed = {name for name in listed if COMMANDS[name].is_main}

    # The formatter aligns each section on its own, so the names are padded to a common width.
    name_width = max(map(len, listed))

    for heading, section in COMMANDS_BY_HELP_SECTION.items():
        names = [name for name in section if name in listed]
        rows = [(name.ljust(name_width), section[name].summary) for name in names]
        if rows:
            with formatter.section(heading):
                formatter.write_dl(rows)


def _load_command(name: str) -> Any:
    import_module(f"lab.cli.{MODULE_BY_COMMAND[name]}")

    # Typer inspects every option of each command that it builds, so it gets only this command.
    app = copy(LOADED_COMMANDS)
    app.registered_commands = [info for info in app.registered_commands if info.name == name]
    app.registered_groups = [info for info in app.registered_groups if info.name == name]
    return get_group(app).commands[name]
