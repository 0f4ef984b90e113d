"""Implements `lab doctor`, `lab up`, `lab down` and `lab heal`."""

import shlex
import shutil
from dataclasses import asdict
from typing import Annotated

import typer

from lab.adapters.clock import SystemClock
from lab.backends.existing import remote
from lab.backends.kind import deployments, local_lab, prepare, release
from lab.backends.kind.registry_check import check_registry
from lab.cli.context_options import ContextOption, KubeconfigOption, resolve_context_options, with_context_options
from lab.cli.help import ABORT_EXIT_CODES, HEAL_EXIT_CODES, register_command
from lab.cli.image_commands import RegistryOption
from lab.cli.output import JsonOption
from lab.clusters.kind import bring_up, doctor, engine
from lab.clusters.kind.cluster import open_clusters
from lab.core import paths, screen
from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.core.ledger import Ledger
from lab.experiments.runtime import Runtime, runtime_for
from lab.experiments.shipper import DEFAULT_SHIPPER
from lab.images import auto, build
from lab.live import command_log
from lab.live.console import LabConsole, terminal
from lab.runner import heal as healing
from lab.runner.lock import run_lock

FINDING_LEVEL_LABELS = {"ok": ("ok", "green"), "warn": ("note", "yellow"), "missing": ("missing", "red")}
FINDING_INDENT = 23
RUNTIME_HELP = (
    "container runtime of the app nodes: containerd or dockerd; a running lab with the other one is recreated; "
    "default: keep the current one"
)
CACHE_FOLDERS = ("engine", "bin", "work", "logs", "simulator")
"""`lab down --all` removes these cache folders in addition to the build results."""


@register_command("lab doctor", "lab doctor --json", exits="0 nothing is missing, 2 something is missing", see=("lab up",), name="doctor")
def doctor_command(as_json: JsonOption = False) -> None:
    """Check this machine and show how to fix it.

    Checks processor, power mode, memory, disks, container engine, registry, build tools, kernel
    limits and ports. Changes nothing.
    """
    light = local_lab.is_light()
    host = local_lab.inspect_host(light=light)
    findings = [
        *doctor.check_host(host, light=light),
        *check_registry(host, light=light),
        _command_log_finding(),
    ]
    console = terminal()
    if as_json:
        console.rich.print_json(data=[asdict(finding) for finding in findings])
    else:
        _print_findings(findings, console)
    if any(finding.level == "missing" for finding in findings):
        raise typer.Exit(Refused.exit_code)


@register_command(
    "lab up",
    "lab up --images build",
    "lab up --context staging --pull-secret login.json",
    exits=ABORT_EXIT_CODES,
    see=("lab doctor", "lab run", "lab images", "lab down"),
    verbose=True,
)
@with_context_options
def up(  # one parameter an option; Typer reads them from the signature
    images: Annotated[auto.ImageMode, typer.Option(help="how to get missing images: auto, pull or build")] = "auto",
    registry: RegistryOption = "",
    runtime: Annotated[Runtime | None, typer.Option(help=RUNTIME_HELP)] = None,
    *,
    target: remote.RemoteTarget | None,
) -> None:
    """Start the lab: engine, images, cluster, platform.

    The platform is Kafka, Consul, Vault and the load balancer. This takes about a minute. The first time it also pulls the images, or
    builds them from package registries, which takes about 8 minutes on 2 cores. If the lab is already running, nothing changes.
    With `--context` it checks that cluster, shows its plan, and puts the platform into the namespace lab there.
    """
    console = terminal()
    if target:
        if runtime or images != "auto":
            raise Refused("use --runtime or --images with --context", "they are for the lab's own nodes", "leave them out")
        with remote.deployed(target, [], console):
            options = target.context.options
            console.text("The lab is running.")
            console.next_steps((f"lab run baseline {options}", "run the load without a fault"), (f"lab down {options}", "remove the lab"))
        return
    if not bring_up.is_up():
        console.text(f"Starting the lab ({local_lab.startup_time()}).")
    made = local_lab.bring_lab_up(console, images, registry, runtime_for(runtime, DEFAULT_SHIPPER) if runtime else None)
    console.text("The lab is running." if made else "The lab was already running.")
    for name, place in bring_up.ENDPOINTS.items():
        console.text(f"  {name:<22}{place}")
    console.next_steps(
        ("lab run cascade --stop-early", "cause the collapse"),
        ("lab run ordinary-day", "run the control, which must hold"),
        ("lab down", "remove the lab"),
    )


@register_command("lab down", "lab down --all", "lab down --context staging", exits=ABORT_EXIT_CODES, see=("lab status", "lab heal"))
def down(
    *,
    everything: Annotated[bool, typer.Option("--all", help="also remove the lab's images, downloads, logs and measurements")] = False,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
) -> None:
    """Heal all faults, then remove the lab.

    Removes the cluster, its network and routes, restores kernel settings, and stops the container engine if the lab started it. Keeps the
    images, the cache and your runs. With `--context` it removes everything with the lab's label from that cluster instead.
    """
    console = terminal()
    if there := resolve_context_options(context, kubeconfig):
        if everything:
            raise Refused("use --all with --context", "images and cache are on this machine", "run one after the other")
        remote.down(there, console)
        console.text("The lab is removed from that cluster.")
        return
    local_lab.take_lab_down(console, engine_too=not everything)
    if everything:
        _remove_images_and_cache(console)
    kept = "your runs" if everything else f"the images, {paths.cache()} (lab down --all removes both) and your runs"
    console.text(f"The lab is removed from this machine. Kept: {kept}.")


def _remove_images_and_cache(console: LabConsole) -> None:
    """Remove the images and the cache, except uv and a downloaded Python, which the checkout's .venv needs."""
    if (paths.cache() / "stamps").is_dir():
        engine.ensure_engine(console)
        build.remove_built_images(console)
    engine.stop_own_engine(console)
    for name in CACHE_FOLDERS:
        shutil.rmtree(paths.cache() / name, ignore_errors=True)
    for file in paths.cache().glob("*.json"):
        file.unlink()


@register_command("lab heal", "lab heal --context staging", exits=HEAL_EXIT_CODES, see=("lab status",))
def heal(context: ContextOption = None, kubeconfig: KubeconfigOption = None) -> None:
    """Heal the faults that a killed run left, and confirm it.

    Also lifts its CPU caps, removes the shippers, components and neighbour clusters that it left, and waits until the app answers. The
    command is refused while a run is active, because a run heals its own faults and those of earlier runs.
    """
    console = terminal()
    if there := resolve_context_options(context, kubeconfig):
        console.text(f"healed: {', '.join(healed)}" if (healed := remote.heal(there, console)) else "nothing to heal")
        return
    with run_lock(paths.LOCK, SystemClock()):
        clusters = open_clusters()
        ledger = Ledger(paths.FAULT_LEDGER_FILE)
        healed = healing.claim_and_heal(ledger, clusters[0]) if ledger.open_entries() or clusters[0].docker.has_agent() else []
        release.lift_caps(console, clusters[0])
        removed = deployments.uninstall_after_run(console, clusters[0])
        alone = not prepare.remove_temporary_clusters(console, clusters) and not removed
        release.await_app(console, clusters[0])
    console.text(f"healed: {', '.join(healed)}" if healed else "nothing to heal" if alone else "no fault was active")


def _print_findings(findings: list[doctor.Finding], console: LabConsole) -> None:
    for finding in findings:
        label, style = FINDING_LEVEL_LABELS[finding.level]
        first, *more = screen.wrap("\n".join(filter(None, [finding.saw, finding.fix])), 0, console.columns - FINDING_INDENT)
        console.styled_line([(f"{label:<10}", style), (f"{finding.subject:<13}{first}", "")])
        console.line(*(" " * FINDING_INDENT + line for line in more))
    if missing := [finding.subject for finding in findings if finding.level == "missing"]:
        console.text(f"This machine is not ready: fix {join_with_and(missing)} as shown above, then run lab doctor again.")
    else:
        console.line("This machine is ready.")
        console.next_steps(("lab up", "start the lab"))


def _command_log_finding() -> doctor.Finding:
    failed = command_log.last_failed_command_log()
    fix = f"last failed command: less {shlex.quote(str(failed))}" if failed else ""
    return doctor.Finding("logs", "ok", f"output of all commands: {command_log.log_folder()}", fix)
