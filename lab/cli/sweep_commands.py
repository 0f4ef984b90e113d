"""`lab sweep`: runs an experiment several times with every combination of arms and values, and writes comparison tables."""

import shlex
from pathlib import Path
from typing import Annotated

import typer

from lab.backends.dispatch import refuse_unsupported
from lab.cli.experiment_commands import Changes, Named
from lab.cli.help import command
from lab.cli.output import path_option
from lab.cli.run_commands import Arms, World
from lab.core.errors import Refused
from lab.experiments.load import load_experiment, location, read
from lab.live.console import terminal
from lab.studies.sweep.plan import Sweep, cells, keep


@command(
    "lab sweep gossip-poison --vary consul.version=1.2.2,1.2.3 --vary consul.encryption=off,on --out versions",
    "lab sweep gossip-cure --arm 'nothing: remedies=[]' --arm 'no key: remedies.0.key=unchanged' --arm 'new key' --out cure",
    "lab sweep cascade --world sim --vary workload.pods=30,50 --repeat 100 --out seeds",
    exits="0 all runs are finished, 2 usage or refused, 4 some runs failed or the sweep was interrupted, 5 not healed",
    see=("lab run", "lab experiments fields", "lab diff"),
)
def sweep(  # noqa: PLR0913  # one parameter an option; Typer reads them from the signature
    experiment: Named,
    out: Annotated[Path, path_option("folder of the sweep; the same command with the same folder continues an interrupted sweep")],
    varied: Annotated[
        list[str] | None, typer.Option("--vary", metavar="FIELD=VALUE,VALUE", help="a field and its values; can be repeated")
    ] = None,
    *,
    arms: Arms = None,
    changes: Changes = None,
    world: World = "kind",
    repeat: Annotated[int, typer.Option(min=1, max=1000, help="runs of each combination; use at least five for a reliable result")] = 5,
    seed: Annotated[
        int,
        typer.Option(
            min=0, help="kind: random seed for the order of the runs; sim: seed of the first round, increased by one in each round"
        ),
    ] = 20190115,
    scheduler: Annotated[
        str | None,
        typer.Option(
            metavar="ADDRESS",
            help="sim: address of your Dask scheduler, such as tcp://10.0.0.5:8786, to use instead of this machine's cores",
        ),
    ] = None,
) -> None:
    """Run an experiment with several settings and compare them.

    Writes sweep.html, table.md and runs.csv. On containers the runs follow each other in random order, and the files are updated after each
    run. A failed run is reported; run the command again to retry. Ctrl-C heals all faults, then stops. `--world sim` uses all cores, or a
    Dask cluster.
    """
    plan = Sweep(experiment, tuple(changes or ()), tuple(varied or ()), seed, world, tuple(arms or ()))
    source = read(experiment)
    chosen = {cell: load_experiment(source, [*plan.changes, *cell.settings]) for cell in cells(plan.varied, plan.arms)}
    if world == "kind" and scheduler is not None:
        raise Refused(
            f"run on containers at {scheduler}", "--scheduler only works with --world sim", "add --world sim, or remove --scheduler"
        )
    if world == "sim" and any(location(text.partition("=")[0]) == ("seed",) for cell in chosen for text in (*plan.changes, *cell.settings)):
        instead = f"lab sweep {shlex.quote(experiment)} --world sim --seed 1"
        raise Refused("set the seed of simulated runs with --set or --vary", "each round has its own", instead)
    for variant in chosen.values():
        refuse_unsupported(variant, world)
    keep(plan, chosen, out)
    # Imported here, because each world needs packages that the other must not depend on.
    if world == "sim":
        from lab.studies.sweep import in_simulator  # noqa: PLC0415

        in_simulator.sweep(out, plan, chosen, repeat, terminal(), scheduler)
    else:
        from lab.studies.sweep import on_containers  # noqa: PLC0415

        on_containers.sweep(out, plan, chosen, repeat, terminal())
