"""Groups the simulator's own commands as `lab sim`. Other modules define them."""

import typer

from lab.cli.help import LOADED_COMMANDS, help_epilog, register_command
from lab.cli.pool_commands import pool, validate
from lab.cli.sim_compare_command import compare_worlds

sim_app = typer.Typer(
    no_args_is_help=True,
    help="Check the simulator, or simulate a large gossip pool.\n\n"
    "To simulate an experiment, use lab run EXPERIMENT --world sim.",
    epilog=help_epilog(
        "lab sim pool --agents 200",
        "lab sim validate --quick",
        exits="",
        see=("lab run", "lab calibrate"),
    ),
)
LOADED_COMMANDS.add_typer(sim_app, name="sim")


register_command(
    "lab sim pool --agents 200",
    "lab sim pool --agents 1000 --out pool.html",
    see=("lab sim validate",),
    group=sim_app,
    verbose=True,
)(pool)

register_command(
    "lab sim compare runs/20260101T120000Z-cascade --out worlds.html",
    see=("lab calibrate", "lab sim validate", "lab run"),
    name="compare",
    group=sim_app,
    verbose=True,
)(compare_worlds)

register_command(
    "lab sim validate --quick",
    "lab sim validate --out validation.html",
    exits="0 every row passes or has a known deviation, 1 another row fails, 2 usage",
    see=("lab sim compare", "lab sim pool"),
    group=sim_app,
    verbose=True,
)(validate)
