"""Loads the module of a command when it is called, so that a simulated run needs no clients for containers or clusters."""

from collections.abc import Mapping
from importlib import import_module
from typing import Any

from typer import BadParameter
from typer.core import TyperCommand, TyperGroup
from typer.main import get_group

from lab.cli.help import LOADED_COMMANDS

COMMANDS_BY_HELP_SECTION: Mapping[str, Mapping[str, tuple[str, str]]] = {
    "First steps": {
        "example": ("example_command", "Copy a recorded cascade or shipper test into runs/."),
        "doctor": ("cluster_commands", "Check this machine and show how to fix it."),
        "up": ("cluster_commands", "Start the lab: engine, images, cluster, platform."),
        "run": ("run_commands", "Run an experiment, judge it, and write its report."),
        "shipper": ("shipper_commands", "Find out when a log shipper loses lines, and fix it."),
        "down": ("cluster_commands", "Heal all faults, then remove the lab."),
    },
    "Runs": {
        "watch": ("watch_command", "Show a run live, or replay a stored one."),
        "act": ("act_command", "Take an operator's action in a run that is held."),
        "why": ("reading_commands", "Explain what caused an event of a stored run."),
        "diff": ("reading_commands", "Compare two stored runs."),
        "sweep": ("sweep_commands", "Run an experiment with several settings and compare them."),
        "compare-runbooks": ("runbook_commands", "Compare runbooks by the time until the platform recovers."),
        "edge": ("edge_commands", "Find how long Kafka may be away until nodes are lost."),
        "judge": ("run_commands", "Judge a stored run again and write verdict.json."),
        "report": ("run_commands", "Write report.html of a stored run again."),
        "export": ("reading_commands", "Export a stored run to another format."),
        "serve": ("reading_commands", "Show stored, live or replayed runs in the browser."),
        "experiments": ("experiment_commands", "List, show, create and check experiments."),
    },
    "Cluster": {
        "status": ("status_command", "Show what the lab has on this machine."),
        "heal": ("cluster_commands", "Heal the faults that a killed run left, and confirm it."),
        "calibrate": ("calibrate_commands", "Measure the CPU use of an app node without faults."),
        "images": ("image_commands", "Get and list the lab's images."),
    },
    "Simulator": {
        "pool": ("pool_commands", "Simulate a gossip pool during a cascade."),
        "compare-worlds": ("calibrate_commands", "Compare the simulator with runs on containers."),
        "validate": ("pool_commands", "Compare the simulated gossip pool with published results."),
    },
}
"""This table has the module and the summary of each command, grouped and ordered as in the help. The summary is also the first sentence of
the command's own help. To add a command, add a line here."""
COMMANDS = {name: command for group in COMMANDS_BY_HELP_SECTION.values() for name, command in group.items()}
COMMAND_NAME_WIDTH = max(map(len, COMMANDS))


class LazyCommandGroup(TyperGroup):
    """Offers the commands of `COMMANDS` and imports only the one that is called, because importing all takes seconds."""

    def list_commands(self, ctx: Any) -> list[str]:  # noqa: ARG002  # signature of the base class
        """Return the names of all commands."""
        return list(COMMANDS)

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Import and return a command, or return None if it does not exist."""
        if cmd_name in COMMANDS and cmd_name not in self.commands:
            import_module(f"lab.cli.{COMMANDS[cmd_name][0]}")
            self.commands.update(get_group(LOADED_COMMANDS).commands)
        return super().get_command(ctx, cmd_name)

    def format_commands(self, ctx: Any, formatter: Any) -> None:  # noqa: ARG002  # signature of the base class
        """Write the list of commands in the help."""
        for title, group in COMMANDS_BY_HELP_SECTION.items():
            with formatter.section(title):
                formatter.write_dl([(f"{name:<{COMMAND_NAME_WIDTH}}", sentence) for name, (_, sentence) in group.items()])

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
        if args and args[0] not in COMMANDS:
            self.commands.update({name: TyperCommand(name) for name in COMMANDS if name not in self.commands})
        return super().resolve_command(ctx, args)
