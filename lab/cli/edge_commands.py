"""`lab edge`: searches how far a setting can go before nodes are lost."""

import json
import re
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.backends.dispatch import refuse_unsupported
from lab.cli.context_options import with_context_options
from lab.cli.experiment_commands import Changes, Named
from lab.cli.help import command
from lab.cli.output import path_option
from lab.cli.run_commands import NOT_EXPECTED, UNKNOWN, Arms, World
from lab.core.errors import Refused
from lab.core.files import write_whole
from lab.experiments.load import read
from lab.live.console import terminal
from lab.studies.edge import page
from lab.studies.edge import search as searching
from lab.studies.sweep.plan import Sweep, keep

if TYPE_CHECKING:
    from lab.backends.existing.remote import RemoteTarget


@command(
    "lab edge cascade",
    "lab edge cascade --world sim",
    "lab edge cascade --arm 'as it is' --arm 'limit: components=[manifests/mitigations/sidecar-limit]' --out remedies",
    "lab edge cascade --vary workload.lines_per_request=50..500 --at-least 100 --out lines",
    "lab edge cascade --vary outage_s=60..900 --context staging",
    exits="0 done, 1 the edge is lower than --at-least, 2 usage or refused, 3 no run has a clear result, 4 failed or interrupted, 5 not healed",
    see=("lab run", "lab sweep", "lab experiments fields"),
)
@with_context_options
def edge(  # noqa: PLR0913, PLR0917  # one parameter an option; Typer reads them from the signature
    experiment: Named,
    varied: Annotated[
        str,
        typer.Option(
            "--vary",
            metavar="FIELD=FROM..TO",
            help="a number of the experiment, from harmless to harmful; a fault that lasts as long as the outage changes with it",
        ),
    ] = "outage_s=5..300",
    arms: Arms = None,
    changes: Changes = None,
    world: World = "kind",
    out: Annotated[Path | None, path_option("folder of the search; default: runs/edge-NAME, in the simulator runs/edge-NAME-sim")] = None,
    at_least: Annotated[
        float | None, typer.Option(metavar="VALUE", help="for CI: exit code 1 if nodes are lost before this value, with any --arm")
    ] = None,
    as_json: Annotated[bool, typer.Option("--json", help="print only the result, as JSON; everything else goes to standard error")] = False,
    *,
    target: "RemoteTarget | None",
) -> None:
    """Find how long Kafka may be away until nodes are lost.

    Or how far any other number of an experiment can go. The simulator shows where to begin; then each run on containers is where the
    earlier ones leave the most doubt. Writes edge.html, edge.json and junit.xml after each run. The same command continues an interrupted
    search.
    """
    place = target.context.server if target else world
    plan = Sweep(experiment, tuple(changes or ()), (varied,), 0, place, tuple(arms or ()))
    question = searching.SearchSpec.of(plan, read(experiment))
    if at_least is not None and not question.axis.has(at_least):
        raise Refused(f"see if nodes survive {question.field}={at_least:g}", f"it is not within --vary {varied}", "choose a wider range")
    chosen = {arm: question.base(arm) for arm in question.arms}
    name = next(iter(chosen.values())).name
    where = re.sub(r"\W+", "-", f"-{target.context.name}") if target else "-sim" * (world == "sim")
    folder = out or Path("runs") / f"edge-{name}{where}"
    console = terminal(on_stderr=as_json)

    def write(by_arm: searching.Searches) -> None:
        searches = list(by_arm.values())
        write_whole(folder / "edge.html", page.render_page(name, plan.changes, searches, simulated=world == "sim"))
        write_whole(folder / "edge.json", json.dumps(page.as_json(name, place, searches), indent=1, ensure_ascii=False) + "\n")
        write_whole(folder / "junit.xml", page.as_junit(name, place, searches, at_least))

    for variant in chosen.values():
        refuse_unsupported(variant, world, of_a_team=target is not None)
    keep(replace(plan, varied=(question.field,)), chosen, folder)  # another range may continue it
    search = partial(searching.on_existing, target) if target else searching.simulate if world == "sim" else searching.on_containers
    by_arm = search(question, folder, console, write)
    for result in by_arm.values():
        console.line(f"{result.arm}: {page.sentence(result)}" if result.arm else page.sentence(result))
        if hint := page.hint_sentence(result):
            console.line(f"  {hint}")
    console.line(f"page: {folder / 'edge.html'}")
    if as_json:
        typer.echo((folder / "edge.json").read_text(encoding="utf-8"), nl=False)
    survive = [result.survives(question.axis.harmless if at_least is None else at_least) for result in by_arm.values()]
    if None in survive:
        raise typer.Exit(UNKNOWN)
    if at_least is not None and not all(survive):
        raise typer.Exit(NOT_EXPECTED)
