"""Defines `lab shipper fix`, which patches a shipper's config so that it loses fewer lines.

A *fix* is one edit of the config. The *patch* has only the fixes that shipper tests have proven to
help; see `lab.shippers.proof`. `shipper_commands.py` registers the command.
"""

from pathlib import Path
from typing import Annotated

import typer

from lab.cli import shipper_options as options
from lab.cli.help import flag
from lab.cli.live_page import serve_and_announce_live_page
from lab.cli.output import OpenBrowserOption, path_option
from lab.live.console import terminal
from lab.shippers.fixes.edits import CHOICES
from lab.shippers.proof.request import DEFAULT_RATE, FixRequest

EXIT_CODES = (
    "0 fixed or nothing to fix, 1 partly fixed, 2 usage or refused, 3 unknown, "
    "4 aborted or interrupted, 5 not healed, 6 no fix"
)
EXAMPLES = (
    "lab shipper fix fluent/fluent-bit-collector -f values.yaml",
    "lab shipper fix helmrelease.yaml --from runs/my-test --write",
    "lab shipper fix collector.yaml --allow root --rate 2MB",
    "lab shipper fix fluent-bit.conf --dry-run",
)
CHOICES_HELP = " ".join(f"{choice}: {cost}" for choice, cost in CHOICES.items())

InputArgument = Annotated[
    str, typer.Argument(metavar="INPUT", help="what lab shipper test takes", show_default=False)
]
AllowOption = Annotated[
    list[str] | None,
    typer.Option(
        metavar="CHOICE", help=f"accept a cost; can be repeated, or be all. {CHOICES_HELP}"
    ),
]
EmptyDirOption = Annotated[
    bool,
    flag(
        "--empty-dir",
        "keep new offsets and buffers in an emptyDir, if your cluster forbids a hostPath; "
        "an update loses them",
    ),
]
EarlierTestOption = Annotated[
    Path | None,
    typer.Option(
        "--from",
        metavar="FOLDER",
        help="an earlier test of this input; only fixes for its losses are tried",
    ),
]
WriteOption = Annotated[bool, flag("--write", "apply the proven patch to your files")]
RateOption = Annotated[
    str,
    typer.Option(
        metavar="SIZE",
        help="what one node logs in a second, to say how long an outage fits into the buffer",
    ),
]
OutOption = Annotated[
    Path | None, path_option("folder of the result; default: runs/UTC-shipper-fix")
]


@options.with_shared_options
def fix_shipper(  # noqa: PLR0913, PLR0917  # Typer needs one parameter per option.
    path: InputArgument,
    shared: options.SharedOptions,
    allow: AllowOption = None,
    empty_dir: EmptyDirOption = False,
    stored: EarlierTestOption = None,
    write: WriteOption = False,
    rate: RateOption = DEFAULT_RATE,
    out: OutOption = None,
    dry_run: options.DryRun = False,
    open_page: OpenBrowserOption = False,
) -> None:
    """Make a patch against a shipper's losses, and prove it.

    The lab edits the config of Fluent Bit, the Collector or Filebeat where you keep it: in the
    values, the wrapper, the manifests or the config file. It runs the original, the patched
    deployment, and one version without each fix side by side. A fix stays in the patch only if more
    lines were lost without it, and no patch is offered if a scenario gets worse.

    It also tries to break the patch: with refused connections, status 503, a rejected line, a dead
    output, and a node with 40 busy pods. `--quick` and `--scenario` leave out the busy node, which
    takes about ten minutes. `--dry-run` shows the unproven diff.

    The result's folder has fix.patch for `git apply`, report.html and summary.md. Your files change
    only with `--write`.
    """
    # The clients take seconds to import, and the help needs none of them.
    from lab.shippers.proof.plan import plan_fix  # noqa: PLC0415
    from lab.shippers.proof.run import run_fix  # noqa: PLC0415
    from lab.shippers.proof.stored import JudgedFix  # noqa: PLC0415

    request = FixRequest(shared.to_request([path]), allow or (), stored, write, rate, empty_dir)
    console = terminal()
    plan = plan_fix(request, console, dry_run=dry_run)
    if dry_run:
        return

    with serve_and_announce_live_page(console, open_page=open_page):
        folder = run_fix(plan, out, console)
        exit_code = JudgedFix.read(folder).finish(console)
    raise typer.Exit(exit_code)
