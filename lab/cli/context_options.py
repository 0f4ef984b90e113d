"""The options with which commands work on a team's cluster instead of this machine's."""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli.output import path_option
from lab.core.errors import Refused

if TYPE_CHECKING:
    from lab.adapters.kubeconfig import Context
    from lab.backends.existing.remote import RemoteTarget

ContextName = Annotated[
    str | None,
    typer.Option("--context", metavar="NAME", help="use the cluster of this kubeconfig context; the current one is never taken by itself"),
]
Kubeconfig = Annotated[Path | None, path_option("with --context: the kubeconfig; default: as for kubectl")]
ImagesFrom = Annotated[
    str, typer.Option(metavar="REGISTRY", help="with --context: the registry of `lab images push`; default: the one used last")
]
PullSecret = Annotated[Path | None, path_option("with --context: a file like Docker's config.json, with the login for that registry")]
Yes = Annotated[bool, typer.Option("--yes", help="with --context: do not ask whether to go on with the plan")]


def context_of(name: str | None, kubeconfig: Path | None) -> "Context | None":
    """The context that the options name; None if there are none.

    Raises:
        Refused: it does not exist, or only a kubeconfig is given.
    """
    if name is None and kubeconfig is None:
        return None
    from lab.adapters.kubeconfig import resolve  # noqa: PLC0415  # a simulated run needs no clients

    return resolve(name, kubeconfig)


def visit_of(name: str | None, kubeconfig: Path | None, registry: str, pull_secret: Path | None, *, yes: bool) -> "RemoteTarget | None":
    """What the options ask for; None for this machine's lab.

    Raises:
        Refused: as for `context_of`, or an option needs a context.
    """
    if (context := context_of(name, kubeconfig)) is None:
        if registry or pull_secret:
            raise Refused("use --images-from or --pull-secret", "they are for a cluster that the lab did not make", "add --context NAME")
        return None
    from lab.backends.existing.remote import RemoteTarget  # noqa: PLC0415  # as above

    return RemoteTarget(context, registry, pull_secret, lambda: yes or (sys.stdin.isatty() and typer.confirm("Go on?", err=True)))


def changes_there(experiment: str, changes: Sequence[str]) -> list[str]:
    """The changes to an experiment on a team's cluster: there the lab's own are expected to hold."""
    from lab.experiments.load import EXPERIMENTS  # noqa: PLC0415  # `lab status` needs no experiments

    return [*(("expected.verdict=held", "expected.links=[]") if experiment in EXPERIMENTS else ()), *changes]
