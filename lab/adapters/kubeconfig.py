"""Resolves a kubeconfig context by asking kubectl. The lab never falls back to the current context."""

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

KUBECTL_TIMEOUT_S = 30.0
"""kubectl starts within a second, or within ten on a busy machine."""
LISTED_CONTEXTS_MAX = 10


@dataclass(frozen=True, slots=True)
class Context:
    """Identifies a kubeconfig context.

    Args:
        name: the context's name.
        files: absolute paths of the kubeconfig files, joined as in KUBECONFIG.
        server: address of its API server.
    """

    name: str
    files: str
    server: str

    @property
    def state(self) -> Path:
        """Return the local folder that holds the ledger, the lock and the Vault keys for this cluster."""
        return paths.contexts_dir() / hashlib.sha256(self.server.encode()).hexdigest()[:12]

    @property
    def options(self) -> str:
        """Return the command-line options that select this context in `lab` or kubectl, for use in messages."""
        file = [] if self.files == _default_kubeconfig_files() else ["--kubeconfig", self.files]
        return shlex.join([*file, "--context", self.name])

    @property
    def env(self) -> dict[str, str]:
        """Return the environment variables that kubectl needs for this context."""
        return {"KUBECONFIG": self.files}

    def kubectl(self, *arguments: str) -> list[str]:
        """Return a kubectl command for this context. The caller must run it with `env`."""
        return [kubectl(), "--context", self.name, *arguments]


def kubectl() -> str:
    """Return the path of kubectl. The lab prefers its own copy, whose kustomize version is known to build the manifests.

    Raises:
        Refused: kubectl is not installed.
    """
    own = paths.cache() / "bin" / "kubectl"
    if found := own if own.is_file() else installed_kubectl():
        return str(found)
    raise Refused("find kubectl", "it is not installed", "install it, or let the lab get one: lab images ensure")


def installed_kubectl() -> Path | None:
    """Return the user's kubectl, or None.

    The kubectl of the Google Cloud SDK is a dispatcher: it logs in, asks the server for its version, and runs the matching `kubectl.1.N`
    in its folder. Even `config view` then contacts the current context, so this returns the newest of those programs instead.
    """
    if not (program := shell.which("kubectl")):
        return None
    versions = [path for path in program.resolve().parent.glob("kubectl.1.[0-9][0-9]") if os.access(path, os.X_OK)]
    return max(versions, default=program)


def resolve_context(name: str | None, kubeconfig: Path | None) -> Context:
    """Look up a context by name.

    Args:
        name: the context's name.
        kubeconfig: the file to read. None means the files in KUBECONFIG, or else ~/.kube/config.

    Raises:
        Refused: no name is given, the context does not exist, or its login plugin is not installed.
    """
    files = str(paths.expand_user(kubeconfig).absolute()) if kubeconfig else _default_kubeconfig_files()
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
    result = shell.run_unchecked([kubectl(), "config", "view", "--output=json"], timeout_s=KUBECTL_TIMEOUT_S, env={"KUBECONFIG": files})
    if result.code or not any(Path(file).is_file() for file in files.split(os.pathsep)):
        raise Refused(f"read the kubeconfig {files}", result.err.strip()[-300:] or "there is no such file", "--kubeconfig FILE")
    config = json.loads(result.out)
    contexts, clusters, users = (_entries_by_name(config, part) for part in ("context", "cluster", "user"))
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
    if plugin and os.sep not in plugin["command"] and not shell.which(plugin["command"]):
        raise Refused(
            f"log in to {server}", f"the login plugin {plugin['command']} is not installed", plugin.get("installHint", "install it")
        )
    return Context(name, files, server), plugin.get("command")


def _default_kubeconfig_files() -> str:
    named = filter(None, (os.environ.get("KUBECONFIG") or "~/.kube/config").split(os.pathsep))
    return os.pathsep.join(str(paths.expand_user(file).absolute()) for file in named)


def _entries_by_name(config: dict[str, Any], part: str) -> dict[str, dict[str, Any]]:
    return {entry["name"]: entry[part] for entry in config.get(f"{part}s") or ()}
