"""Defines `lab images`, whose subcommands get, list and push the lab's container images.

The lab pulls an official image if a registry answers, and otherwise builds it from packages. The
*default set* is what `lab up` needs; other versions of Consul, Vault, the shippers and the nodes
are built on request. `lab.images` does the work.
"""

import sys
from functools import partial
from typing import Annotated

import typer

from lab.cli.help import ABORT_EXIT_CODES, LOADED_COMMANDS, help_epilog, register_command
from lab.clusters.kind import engine
from lab.core import screen
from lab.core.errors import Command, Refused
from lab.experiments.consul import ConsulVersion
from lab.experiments.runtime import DEFAULT_RUNTIME, Runtime, runtime_for
from lab.experiments.shipper import DEFAULT_SHIPPER, Shipper
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.images import auto, build, shippers, state, versions
from lab.live.console import terminal
from lab.logs.table import SHIPPERS

RegistryOption = Annotated[
    str,
    typer.Option(
        envvar=auto.REGISTRY_VARIABLE,
        help="HOST:PORT of a registry with the official images; default: the engine's own",
    ),
]
ModeOption = Annotated[
    auto.ImageMode,
    typer.Option(
        help="auto: reuse existing images, pull missing ones, or build them if no registry "
        "answers; pull and build force one way"
    ),
]
ConsulOption = Annotated[
    ConsulVersion | None,
    typer.Option(help="only this version of Consul, which is not part of the default set"),
]
ShipperOption = Annotated[
    Shipper | None,
    typer.Option(help="only the image of this shipper, which is not part of the default set"),
]
VaultOption = Annotated[
    Storage | None,
    typer.Option(help="only the Vault with this storage; the default set has the one on Consul"),
]
RuntimeOption = Annotated[
    Runtime | None,
    typer.Option(
        help="only the app node with this container runtime; the default set has containerd"
    ),
]
RegistryArgument = Annotated[
    str,
    typer.Argument(metavar="REGISTRY", help="HOST[:PORT][/PATH]; log in first with docker login"),
]

images_app = typer.Typer(
    no_args_is_help=True,
    help="Get and list the lab's images.",
    epilog=help_epilog("lab images list", "lab images ensure", exits="", see=("lab up",)),
)
LOADED_COMMANDS.add_typer(images_app, name="images")
register_subcommand = partial(register_command, group=images_app)


@register_subcommand(
    "lab images ensure",
    "lab images ensure --mode pull",
    exits=ABORT_EXIT_CODES,
    see=("lab images list",),
    name="ensure",
)
def ensure_command(mode: ModeOption = "auto", registry: RegistryOption = "") -> None:
    """Get missing images.

    Pulls them if a registry answers, and builds the others from package registries. Does nothing if
    all images exist.
    """
    console = terminal()
    engine.ensure_engine(console)
    summary = auto.ensure_images(console, mode, registry)
    console.line(f"images: {summary}")


@register_subcommand(
    "lab images build",
    "lab images build --clean",
    "lab images build --consul 1.2.3",
    "lab images build --shipper rsyslog",
    "lab images build --vault raft",
    "lab images build --runtime dockerd",
    exits=ABORT_EXIT_CODES,
    see=("lab images list",),
    name="build",
)
def build_command(
    clean: Annotated[bool, typer.Option(help="delete all built images and files first")] = False,
    consul: ConsulOption = None,
    shipper: ShipperOption = None,
    vault: VaultOption = None,
    runtime: RuntimeOption = None,
) -> None:
    """Build all images from package registries.

    Continues an interrupted build. Where conda-forge does not answer, Kubernetes is compiled too,
    which adds about 7 minutes on 2 cores.
    """
    is_on_request = any(option is not None for option in (consul, shipper, vault, runtime))
    if clean and is_on_request:
        problem = "deletes everything, but the other options build only one image; use one of them"
        raise typer.BadParameter(problem, param_hint="--clean")

    console = terminal()
    engine.ensure_engine(console)
    if not is_on_request:
        build.build_all(console, from_scratch=clean)
        return

    shipper = shipper or DEFAULT_SHIPPER
    if shipper == "docker-fluentd":
        runtime = "dockerd"  # This shipper is a log driver of dockerd.
    node_runtime = runtime_for(runtime or DEFAULT_RUNTIME, shipper)

    consul_version = consul or versions.CONSUL
    parts = build.parts_on_request(console, consul_version, vault or DEFAULT_STORAGE, node_runtime)
    build.build_missing(console, parts)
    shippers.ensure_shipper_images(console, [SHIPPERS[shipper]])


@register_subcommand(
    "lab images pull",
    "lab images pull --registry 127.0.0.1:5000",
    exits=ABORT_EXIT_CODES,
    see=("lab images build",),
    name="pull",
)
def pull_command(registry: RegistryOption = "") -> None:
    """Pull the official images.

    Builds images that the registry does not have, and the lab's node images. Consul is always
    built, so that its versions can be compared.
    """
    console = terminal()
    engine.ensure_engine(console)
    auto.ensure_images(console, "pull", registry)


@register_subcommand(
    "lab images push registry.example/team",
    exits=ABORT_EXIT_CODES,
    see=("lab up", "lab run"),
    name="push",
)
def push_command(registry: RegistryArgument) -> None:
    """Push the images for a cluster that the lab did not make.

    Gets missing images first. Also pushes those that were built on request. Later commands with
    --context use this registry, and push an image again when it has changed.
    """
    # This import loads the cluster clients, which the other subcommands do not need.
    from lab.backends.existing.remote import push_images  # noqa: PLC0415

    console = terminal()
    push_images(console, registry)
    console.next_steps(
        ("lab run cascade --context NAME", "add --pull-secret FILE if its nodes need a login")
    )


@register_subcommand("lab images list", see=("lab images ensure",), name="list", verbose=True)
def list_command() -> None:
    """List all images, with their state and origin."""
    if engine.find_running_engine() is None:
        advice = Command("lab images ensure")
        raise Refused("list the images", "no container engine is running", advice)

    rows = [("image", "exists", "source", "built from")]
    for image_state in state.image_states():
        image = image_state.image
        exists = "yes" if image_state.present else "no"
        rows.append((image.tag, exists, image_state.source, image.built_from))

    console = terminal()
    if console.verbose:
        console.line(*screen.table(rows, "", console.columns))
        return

    # To fit on one screen, long rows are cut instead of wrapped.
    unwrapped = screen.table(rows, "", sys.maxsize)
    lines = [screen.shorten(line, console.columns) for line in unwrapped]
    console.line(*screen.first_lines(lines, screen.LINES, ""))


@register_subcommand("lab images times", see=("lab images list",), name="times", verbose=True)
def times_command() -> None:
    """Show how long each part took when it was last made."""
    times_s = build.read_build_times_s()
    slowest_first = sorted(times_s, key=lambda part: -times_s[part])
    rows = [(part, f"{times_s[part]:.0f}") for part in slowest_first]

    console = terminal()
    lines = screen.table([("part", "seconds"), *rows], "", console.columns)
    if not console.verbose:
        lines = screen.first_lines(lines, screen.LINES, "")
    console.line(*lines)
