"""Defines the options that make a command use an existing cluster instead of the lab's own.

`--context` names a context of the user's kubeconfig. The decorator `with_context_options` adds that
option and its companions to a command, and passes them on as a single `RemoteTarget`.

A simulated run must not load the Kubernetes client, so the modules that need it are imported only
when a context is given.
"""

import functools
import inspect
import sys
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, TypeAlias

import typer

from lab.cli.help import flag, with_parameters
from lab.cli.output import path_option
from lab.core.errors import Refused

if TYPE_CHECKING:
    from lab.adapters.kubeconfig import Context
    from lab.backends.existing.remote import RemoteTarget

OptionalRemoteTarget: TypeAlias = "RemoteTarget | None"
"""Commands annotate their `target` with this alias, so that they need not import `RemoteTarget`."""

CONTEXT_OPTION_GROUP = {
    "An existing cluster": "--context --kubeconfig --images-from --pull-secret --yes --allow-egress"
}

ContextOption = Annotated[
    str | None,
    typer.Option(
        "--context",
        metavar="NAME",
        help="use the cluster of this kubeconfig context; the current context is never the default",
    ),
]
KubeconfigOption = Annotated[
    Path | None, path_option("with --context: the kubeconfig; default: as for kubectl")
]
ImagesFromOption = Annotated[
    str,
    typer.Option(
        metavar="REGISTRY",
        help="with --context: the registry of `lab images push`; default: the one used last",
    ),
]
PullSecretOption = Annotated[
    Path | None,
    path_option(
        "with --context: a file like Docker's config.json, with the login for that registry"
    ),
]
YesOption = Annotated[bool, flag("--yes", "with --context: accept the plan without asking")]
AllowEgressOption = Annotated[
    bool,
    flag(
        "--allow-egress",
        "with --context: run your shipper even if the cluster lets it reach real brokers",
    ),
]


def with_context_options(command: Callable[..., None]) -> Callable[..., None]:
    """Replace a command's parameter `target` with the options of `_remote_target`."""
    context_options = inspect.signature(_remote_target).parameters

    @functools.wraps(command)
    def wrapper(**arguments: Any) -> None:
        context_arguments = {name: arguments.pop(name) for name in context_options}
        command(**arguments, target=_remote_target(**context_arguments))

    parameters = inspect.signature(command).parameters.values()
    kept = [parameter for parameter in parameters if parameter.name != "target"]
    return with_parameters(wrapper, [*kept, *context_options.values()])


def resolve_context_options(name: str | None, kubeconfig: Path | None) -> "Context | None":
    """Return the context that `--context` and `--kubeconfig` name, or None if neither is given.

    Raises:
        Refused: the context does not exist, or only a kubeconfig is given.
    """
    if name is None and kubeconfig is None:
        return None

    from lab.adapters.kubeconfig import resolve_context  # noqa: PLC0415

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
    kube_context = resolve_context_options(context, kubeconfig)
    if kube_context is None:
        if images_from or pull_secret:
            cause = "they are for an existing cluster"
            raise Refused("use --images-from or --pull-secret", cause, "add --context NAME")
        return None

    from lab.backends.existing.remote import RemoteTarget  # noqa: PLC0415

    def confirm_plan() -> bool:
        return yes or _user_confirms("Continue?")

    def confirm_egress() -> bool:
        return allow_egress or _user_confirms("Start your shipper anyway?")

    return RemoteTarget(kube_context, images_from, pull_secret, confirm_plan, confirm_egress)


def _user_confirms(question: str) -> bool:
    """Ask a question in the terminal. Without a terminal, the answer is no."""
    return sys.stdin.isatty() and typer.confirm(question, err=True)
