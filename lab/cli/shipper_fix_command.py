"""Defines `lab shipper fix`."""

from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from lab.cli import shipper_options as options
from lab.cli.output import path_option
from lab.cli.run_commands import OpenBrowserOption, serve_and_announce_live_page
from lab.live.console import terminal
from lab.logs.deployment import ShipperInput
from lab.logs.writer_pods import LAB_NAMESPACE, WriterPods, parse_pairs
from lab.shippers.fixes.edits import CHOICES
from lab.shippers.planning.request import ShipperRequest
from lab.shippers.proof.request import DEFAULT_RATE, FixRequest

EXIT_CODES = "0 fixed or nothing to fix, 1 partly fixed, 2 usage or refused, 3 unknown, 4 aborted or interrupted, 5 not healed, 6 no fix"
EXAMPLES = (
    "lab shipper fix fluent/fluent-bit-collector -f values.yaml",
    "lab shipper fix helmrelease.yaml --from runs/my-test --write",
    "lab shipper fix collector.yaml --allow root --rate 2MB",
    "lab shipper fix fluent-bit.conf --dry-run",
)

Input = Annotated[str, typer.Argument(metavar="INPUT", help="what lab shipper test takes", show_default=False)]
Allow = Annotated[
    list[str] | None,
    typer.Option(metavar="CHOICE", help="accept a cost; can be repeated, or be all. " + " ".join(f"{k}: {v}" for k, v in CHOICES.items())),
]
Stored = Annotated[
    Path | None, typer.Option("--from", metavar="FOLDER", help="an earlier test of this input; only fixes for its losses are tried")
]
Write = Annotated[bool, typer.Option("--write", help="apply the proven patch to your files")]
Rate = Annotated[str, typer.Option(metavar="SIZE", help="what one node logs in a second, to say how long an outage fits into the buffer")]


def fix_shipper(  # noqa: PLR0913, PLR0917  # Typer needs one parameter per option.
    path: Input,
    values: options.Values = None,
    set_values: options.SetValues = None,
    version: options.Version = "",
    namespace: options.Namespace = "",
    program: options.Program = "",
    image: options.Image = "",
    release: options.Release = "",
    skip_init_containers: options.SkipInitContainers = None,
    allow: Allow = None,
    stored: Stored = None,
    write: Write = False,
    rate: Rate = DEFAULT_RATE,
    scenarios: options.Scenarios = None,
    quick: options.Quick = False,
    thorough: options.Thorough = False,
    accept: options.Accept = None,
    wait_s: options.Wait = None,
    max_duplicates: options.MaxDuplicates = None,
    max_memory: options.MaxMemory = None,
    max_disk: options.MaxDisk = None,
    max_burst: options.MaxBurst = None,
    writer_namespace: options.WriterNamespace = LAB_NAMESPACE,
    writer_labels: options.WriterLabels = None,
    writer_annotations: options.WriterAnnotations = None,
    out: Annotated[Path | None, path_option("folder of the result; default: runs/UTC-shipper-fix")] = None,
    dry_run: options.DryRun = False,
    open_page: OpenBrowserOption = False,
) -> None:
    """Make a patch against a shipper's losses, and prove it.

    The lab edits the config of Fluent Bit, the Collector or Filebeat where you keep it: in the values, the wrapper, the manifests or the
    config file. It runs the original, the patched deployment, and one version without each fix side by side. A fix stays in the patch only
    if more lines were lost without it, and no patch is offered if a scenario gets worse. This takes one or two shipper tests.

    The result's folder has fix.patch for `git apply`, report.html and summary.md. Your files change only with `--write`.
    """
    from lab.shippers.proof.plan import plan_fix  # noqa: PLC0415  # The clients take seconds to import, and the help needs none.
    from lab.shippers.proof.run import run_fix  # noqa: PLC0415
    from lab.shippers.proof.stored import JudgedFix  # noqa: PLC0415

    console = terminal()
    fields = {"path": path, "values": values or [], "set_values": set_values or [], "version": version, "namespace": namespace}
    fields |= {"program": program, "image": image, "release": release, "skip_init_containers": skip_init_containers or []}
    labels, annotations = parse_pairs("--writer-label", writer_labels or ()), parse_pairs("--writer-annotation", writer_annotations or ())
    writers = WriterPods(writer_namespace, labels, annotations)
    test = ShipperRequest([ShipperInput.model_validate(fields)], scenarios or (), quick, accept or (), wait_s, max_duplicates, writers)
    test = replace(test, thorough=thorough, max_memory=max_memory, max_disk=max_disk, max_burst=max_burst)
    plan = plan_fix(FixRequest(test, allow or (), stored, write, rate), console, dry_run=dry_run)
    if dry_run:
        return
    with serve_and_announce_live_page(console, open_page=open_page):
        exit_code = JudgedFix.read(run_fix(plan, out, console)).finish(console)
    raise typer.Exit(exit_code)
