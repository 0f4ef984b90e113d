"""A context of the user's kubeconfig, resolved once and as `kubectl` does it. The current context is never taken by itself."""

import hashlib
import json
import os
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.core import paths
from lab.core.errors import Refused

KUBECTL_TIMEOUT_S = READS_WITHIN_S = 30.0
"""kubectl starts within a second, or within ten on a busy machine."""
LISTED_CONTEXTS_MAX = 10


@dataclass(frozen=True, slots=True)
class Context:
    """One context.

    Args:
        name: as in the kubeconfig.
        files: absolute paths of the kubeconfig, joined as in KUBECONFIG.
        server: address of its API server.
    """

    name: str
    files: str
    server: str

    @property
    def state(self) -> Path:
        """Folder for ledger, lock and Vault's keys of the lab on this cluster."""
        return paths.contexts() / hashlib.sha256(self.server.encode()).hexdigest()[:12]

    @property
    def options(self) -> str:
        """What a command of the lab or of kubectl needs to name it, for a message."""
        file = [] if self.files == _default_files() else ["--kubeconfig", self.files]
        return shlex.join([*file, "--context", self.name])

    @property
    def env(self) -> dict[str, str]:
        """The variables for `kubectl`."""
        return {"KUBECONFIG": self.files}

    def kubectl(self, *words: str) -> list[str]:
        """A kubectl command for this context; run it with `env`."""
        return [kubectl(), "--context", self.name, *words]


def kubectl() -> str:
    """The lab's kubectl, whose kustomize is known to read the manifests; otherwise the user's.

    Raises:
        Refused: there is none.
    """
    own = paths.cache() / "bin" / "kubectl"
    if found := own if own.is_file() else shell.found("kubectl"):
        return str(found)
    raise Refused("find kubectl", "it is not installed", "install it, or let the lab get one: lab images ensure")


def resolve(name: str | None, kubeconfig: Path | None) -> Context:
    """Find a context.

    Args:
        name: of the context.
        kubeconfig: the file; None for those of KUBECONFIG, or ~/.kube/config.

    Raises:
        Refused: none is named, it does not exist, or its login plugin is not installed.
    """
    files = str(paths.given(kubeconfig).absolute()) if kubeconfig else _default_files()
    return _read_context(name, files)[0]


def login_plugin(context: Context) -> str | None:
    """Read the kubeconfig again, and return the command of the context's login plugin, if any.

    Raises:
        Refused: the context is no longer usable, or it now names another server.
    """
    current, plugin = _read_context(context.name, context.files)
    if current.server != context.server:
        raise Refused(f"use the context {context.name}", f"its server changed from {context.server} to {current.server}", "run it again")
    return plugin


def _read_context(name: str | None, files: str) -> tuple[Context, str | None]:
    shown = shell.attempt([kubectl(), "config", "view", "--output=json"], timeout_s=KUBECTL_TIMEOUT_S, env={"KUBECONFIG": files})
    if shown.code or not any(Path(file).is_file() for file in files.split(os.pathsep)):
        raise Refused(f"read the kubeconfig {files}", shown.err.strip()[-300:] or "there is no such file", "--kubeconfig FILE")
    config = json.loads(shown.out)
    contexts, clusters, users = (_by_name(config, part) for part in ("context", "cluster", "user"))
    available = f"{files} has {', '.join(list(contexts)[:LISTED_CONTEXTS_MAX]) or 'no context'}"
    if not name:
        raise Refused(
            "choose a cluster", f"no context is named, and the lab never takes the current one; {available}", "add --context NAME"
        )
    if name not in contexts:
        raise Refused(f"use the context {name}", f"there is none of this name; {available}", "kubectl config get-contexts")
    if not (server := clusters.get(contexts[name].get("cluster", ""), {}).get("server")):
        raise Refused(f"use the context {name}", "its cluster has no server", "kubectl config view")
    plugin = users.get(contexts[name].get("user", ""), {}).get("exec") or {}
    if plugin and os.sep not in plugin["command"] and not shell.found(plugin["command"]):
        raise Refused(
            f"log in to {server}", f"the login plugin {plugin['command']} is not installed", plugin.get("installHint", "install it")
        )
    return Context(name, files, server), plugin.get("command")


def _default_files() -> str:
    named = filter(None, (os.environ.get("KUBECONFIG") or "~/.kube/config").split(os.pathsep))
    return os.pathsep.join(str(paths.given(file).absolute()) for file in named)


def _by_name(config: dict[str, Any], part: str) -> dict[str, dict[str, Any]]:
    return {entry["name"]: entry[part] for entry in config.get(f"{part}s") or ()}
