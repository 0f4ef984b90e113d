"""Implements `lab images`, which gets and lists the images."""

import sys
from functools import partial
from typing import Annotated

import typer

from lab.cli.help import ABORT_EXIT_CODES, LOADED_COMMANDS, help_epilog, register_command
from lab.clusters.kind import engine
from lab.core import screen
from lab.core.errors import Refused
from lab.experiments.consul import ConsulVersion
from lab.experiments.runtime import DEFAULT_RUNTIME, Runtime, runtime_for
from lab.experiments.shipper import DEFAULT_SHIPPER, Shipper
from lab.experiments.vault import DEFAULT_STORAGE, Storage
from lab.images import auto, build, shippers, state, versions
from lab.images.auto import REGISTRY_VARIABLE
from lab.live.console import terminal
from lab.logs.table import SHIPPERS

RegistryOption = Annotated[
    str,
    typer.Option(envvar=REGISTRY_VARIABLE, help="HOST:PORT of a registry with the official images; default: the engine's own"),
]

images_app = typer.Typer(
    no_args_is_help=True,
    help="Get and list the lab's images.",
    epilog=help_epilog("lab images list", "lab images ensure", exits="", see=("lab up",)),
)
LOADED_COMMANDS.add_typer(images_app, name="images")
register_subcommand = partial(register_command, group=images_app)


@register_subcommand("lab images ensure", "lab images ensure --mode pull", exits=ABORT_EXIT_CODES, see=("lab images list",), name="ensure")
def ensure_command(
    mode: Annotated[
        auto.ImageMode,
        typer.Option(
            help="auto: reuse existing images, pull missing ones, or build them if no registry answers; pull and build force one way"
        ),
    ] = "auto",
    registry: RegistryOption = "",
) -> None:
    """Get missing images.

    Pulls them if a registry answers, and builds the others from package registries. Does nothing if all images exist.
    """
    console = terminal()
    engine.ensure_engine(console)
    console.line(f"images: {auto.ensure_images(console, mode, registry)}")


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
    consul: Annotated[ConsulVersion | None, typer.Option(help="only this version of Consul, which is not part of the default set")] = None,
    shipper: Annotated[Shipper | None, typer.Option(help="only the image of this shipper, which is not part of the default set")] = None,
    vault: Annotated[Storage | None, typer.Option(help="only the Vault with this storage; the default set has the one on Consul")] = None,
    runtime: Annotated[
        Runtime | None, typer.Option(help="only the app node with this container runtime; the default set has containerd")
    ] = None,
) -> None:
    """Build all images from package registries.

    Continues an interrupted build. Takes about 8 minutes on 2 cores, and 15 where conda-forge does not answer.
    """
    single = any(wanted is not None for wanted in (consul, shipper, vault, runtime))
    if clean and single:
        raise typer.BadParameter("deletes everything, but the other options build only one image; use one of them", param_hint="--clean")
    console = terminal()
    engine.ensure_engine(console)
    if single:
        shipper = shipper or DEFAULT_SHIPPER
        node = runtime_for("dockerd" if shipper == "docker-fluentd" else runtime or DEFAULT_RUNTIME, shipper)
        build.build_missing(console, build.parts_on_request(console, consul or versions.CONSUL, vault or DEFAULT_STORAGE, node))
        shippers.ensure_shipper_images(console, [SHIPPERS[shipper]])
    else:
        build.build_all(console, from_scratch=clean)


@register_subcommand(
    "lab images pull", "lab images pull --registry 127.0.0.1:5000", exits=ABORT_EXIT_CODES, see=("lab images build",), name="pull"
)
def pull_command(registry: RegistryOption = "") -> None:
    """Pull the official images.

    Builds images that the registry does not have, and the lab's node images. Consul is always built, so that its versions can be compared.
    """
    console = terminal()
    engine.ensure_engine(console)
    auto.ensure_images(console, "pull", registry)


@register_subcommand("lab images push registry.example/team", exits=ABORT_EXIT_CODES, see=("lab up", "lab run"), name="push")
def push_command(
    registry: Annotated[str, typer.Argument(metavar="REGISTRY", help="HOST[:PORT][/PATH]; log in first with docker login")],
) -> None:
    """Push the images for a cluster that the lab did not make.

    Gets missing images first. Also pushes those that were built on request. Later commands with --context use this registry, and push an
    image again when it has changed.
    """
    from lab.backends.existing.remote import push_images  # noqa: PLC0415  # The import loads the cluster clients.

    console = terminal()
    push_images(console, registry)
    console.next_steps(("lab run cascade --context NAME", "add --pull-secret FILE if its nodes need a login"))


@register_subcommand("lab images list", see=("lab images ensure",), name="list", verbose=True)
def list_command() -> None:
    """List all images, with their state and origin."""
    if engine.find_running_engine() is None:
        raise Refused("list the images", "no container engine is running", "lab images ensure")
    console = terminal()
    rows = [("image", "exists", "source", "built from")]
    rows += [(row.image.tag, "yes" if row.present else "no", row.source, row.image.built_from) for row in state.image_states()]
    if console.verbose:
        console.line(*screen.table(rows, "", console.columns))
    else:
        lines = screen.table(rows, "", sys.maxsize)
        console.line(*screen.first_lines([screen.shorten(line, console.columns) for line in lines], screen.LINES, ""))


@register_subcommand("lab images times", see=("lab images list",), name="times", verbose=True)
def times_command() -> None:
    """Show how long each part took when it was last made."""
    console, times_s = terminal(), sorted(build.read_build_times_s().items(), key=lambda part: -part[1])
    lines = screen.table([("part", "seconds"), *((name, f"{took_s:.0f}") for name, took_s in times_s)], "", console.columns)
    console.line(*(lines if console.verbose else screen.first_lines(lines, screen.LINES, "")))
