"""Defines the options that make a command work on an existing cluster instead of the local kind cluster."""

import functools
import inspect
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, TypeAlias

import typer

from lab.cli.output import path_option
from lab.core.errors import Refused

if TYPE_CHECKING:
    from lab.adapters.kubeconfig import Context
    from lab.backends.existing.remote import RemoteTarget

OptionalRemoteTarget: TypeAlias = "RemoteTarget | None"
"""Commands use this alias, because importing `RemoteTarget` would load the Kubernetes client."""

ContextOption = Annotated[
    str | None,
    typer.Option("--context", metavar="NAME", help="use the cluster of this kubeconfig context; the current context is never the default"),
]
KubeconfigOption = Annotated[Path | None, path_option("with --context: the kubeconfig; default: as for kubectl")]
ImagesFromOption = Annotated[
    str, typer.Option(metavar="REGISTRY", help="with --context: the registry of `lab images push`; default: the one used last")
]
PullSecretOption = Annotated[Path | None, path_option("with --context: a file like Docker's config.json, with the login for that registry")]
YesOption = Annotated[bool, typer.Option("--yes", help="with --context: accept the plan without asking")]
AllowEgressOption = Annotated[
    bool, typer.Option("--allow-egress", help="with --context: run your shipper even if the cluster lets it reach real brokers")
]
CONTEXT_OPTION_GROUP = {"An existing cluster": "--context --kubeconfig --images-from --pull-secret --yes --allow-egress"}


def resolve_context_options(name: str | None, kubeconfig: Path | None) -> "Context | None":
    """Return the context that the options name, or None if neither option is given.

    Raises:
        Refused: the context does not exist, or only a kubeconfig is given.
    """
    if name is None and kubeconfig is None:
        return None
    from lab.adapters.kubeconfig import resolve_context  # noqa: PLC0415  # A simulated run must not load the Kubernetes client.

    return resolve_context(name, kubeconfig)


def _remote_target(
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
    images_from: ImagesFromOption = "",
    pull_secret: PullSecretOption = None,
    yes: YesOption = False,
    allow_egress: AllowEgressOption = False,
) -> "RemoteTarget | None":
    """Return the existing cluster that the options select, or None for this machine's lab.

    Raises:
        Refused: the context does not exist, or an option needs a context.
    """
    if (resolved := resolve_context_options(context, kubeconfig)) is None:
        if images_from or pull_secret:
            raise Refused("use --images-from or --pull-secret", "they are for an existing cluster", "add --context NAME")
        return None
    from lab.backends.existing.remote import RemoteTarget  # noqa: PLC0415  # A simulated run must not load the Kubernetes client.

    return RemoteTarget(
        resolved, images_from, pull_secret, lambda: yes or _ask("Continue?"), lambda: allow_egress or _ask("Start your shipper anyway?")
    )


def _ask(question: str) -> bool:
    """Ask a question in the terminal. Without a terminal, the answer is no."""
    return sys.stdin.isatty() and typer.confirm(question, err=True)


def with_context_options(function: Callable[..., None]) -> Callable[..., None]:
    """Give a command the options of `_remote_target`, and pass their result to it as the keyword argument `target`."""
    options = inspect.signature(_remote_target).parameters
    own = [parameter for parameter in inspect.signature(function).parameters.values() if parameter.name != "target"]
    parameters = [*own, *(option.replace(kind=option.KEYWORD_ONLY) for option in options.values())]

    @functools.wraps(function)
    def wrapper(**arguments: Any) -> None:
        target = _remote_target(**{name: arguments.pop(name) for name in options})
        function(**arguments, target=target)

    # Typer reads a command's options from its signature and its annotations.
    vars(wrapper)["__signature__"] = inspect.Signature(parameters)
    wrapper.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
    return wrapper
