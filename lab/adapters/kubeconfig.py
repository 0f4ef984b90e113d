"""Finds kubectl, and asks it for the kubeconfig context of an existing cluster.

The user must name the context, because the lab never falls back to the current one. A context may
have a *login plugin*, which is a program that kubectl runs to get credentials.
"""

import hashlib
import json
import os
import shlex
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.adapters import shell
from lab.core import paths
from lab.core.errors import Command, Refused

KUBECTL_TIMEOUT_S = 30.0
"""kubectl starts within a second, or within ten on a busy machine."""
LISTED_CONTEXTS_MAX = 10


@dataclass(frozen=True, slots=True)
class Context:
    """Identifies a kubeconfig context.

    Args:
        name: the context's name.
        files: the absolute paths of the kubeconfig files, joined as in KUBECONFIG.
        server: the address of the context's API server.
    """

    name: str
    files: str
    server: str

    @property
    def state(self) -> Path:
        """Return the local folder with the ledger, the lock and the Vault keys of this cluster."""
        server_hash = hashlib.sha256(self.server.encode()).hexdigest()
        return paths.contexts_dir() / server_hash[:12]

    @property
    def options(self) -> str:
        """Return the options that select this context in `lab` or kubectl, for use in messages."""
        if self.files == _default_kubeconfig_files():
            return shlex.join(["--context", self.name])
        return shlex.join(["--kubeconfig", self.files, "--context", self.name])

    @property
    def env(self) -> dict[str, str]:
        """Return the environment variables that kubectl needs for this context."""
        return {"KUBECONFIG": self.files}

    def kubectl(self, *arguments: str) -> list[str]:
        """Return a kubectl command for this context. The caller must run it with `env`."""
        return [kubectl(), "--context", self.name, *arguments]


def kubectl() -> str:
    """Return the path of kubectl.

    Raises:
        Refused: kubectl is not installed.
    """
    # The kustomize version in the lab's own copy is known to build the manifests.
    lab_copy = paths.cache() / "bin" / "kubectl"
    program = lab_copy if lab_copy.is_file() else installed_kubectl()
    if program is None:
        advice = "install it, or let the lab get one: " + Command("lab images ensure")
        raise Refused("find kubectl", "it is not installed", advice)
    return str(program)


def installed_kubectl() -> Path | None:
    """Return the user's kubectl, or None.

    The kubectl of the Google Cloud SDK is a dispatcher: it logs in, asks the server for its
    version, and runs the matching `kubectl.1.N` in its folder. Even `config view` then contacts the
    current context, so this function returns the newest of those programs instead.
    """
    program = shell.which("kubectl")
    if program is None:
        return None

    candidates = program.resolve().parent.glob("kubectl.1.[0-9][0-9]")
    versions = [path for path in candidates if os.access(path, os.X_OK)]
    return max(versions, default=program)


def resolve_context(name: str | None, kubeconfig: Path | None) -> Context:
    """Look up a context by name.

    Args:
        name: the context's name.
        kubeconfig: the file to read. None means the files in KUBECONFIG, or else ~/.kube/config.

    Raises:
        Refused: no name is given, the context does not exist, or its login plugin is not installed.
    """
    files = _absolute_path(kubeconfig) if kubeconfig else _default_kubeconfig_files()
    context, _plugin = _read_context(name, files)
    return context


def login_plugin(context: Context) -> str | None:
    """Read the kubeconfig again, and return the command of the context's login plugin, if any.

    Raises:
        Refused: the context is no longer usable, or it now names another server.
    """
    current, plugin = _read_context(context.name, context.files)
    if current.server != context.server:
        cause = f"its server changed from {context.server} to {current.server}"
        raise Refused(f"use the context {context.name}", cause, "run it again")
    return plugin


def _read_context(name: str | None, files: str) -> tuple[Context, str | None]:
    """Return a usable context, and the command of its login plugin, if any."""
    config = _read_kubeconfig(files)
    contexts = _entries_by_name(config, "context")
    clusters = _entries_by_name(config, "cluster")
    users = _entries_by_name(config, "user")

    listed_names = ", ".join(list(contexts)[:LISTED_CONTEXTS_MAX]) or "no context"
    choices = f"{files} has {listed_names}"
    if not name:
        cause = f"no context is named, and the lab never takes the current one; {choices}"
        raise Refused("choose a cluster", cause, "add --context NAME")
    if name not in contexts:
        cause = f"there is none of this name; {choices}"
        raise Refused(f"use the context {name}", cause, "kubectl config get-contexts")

    cluster = clusters.get(contexts[name].get("cluster", ""), {})
    server = cluster.get("server")
    if not server:
        raise Refused(f"use the context {name}", "its cluster has no server", "kubectl config view")

    user = users.get(contexts[name].get("user", ""), {})
    return Context(name, files, server), _installed_login_plugin(user, server)


def _read_kubeconfig(files: str) -> dict[str, Any]:
    """Return the content of these files, as kubectl merges them."""
    argv = [kubectl(), "config", "view", "--output=json"]
    result = shell.run_unchecked(argv, timeout_s=KUBECTL_TIMEOUT_S, env={"KUBECONFIG": files})

    if result.code or not any(Path(file).is_file() for file in files.split(os.pathsep)):
        cause = result.err.strip()[-300:] or "there is no such file"
        raise Refused(f"read the kubeconfig {files}", cause, "--kubeconfig FILE")

    config: dict[str, Any] = json.loads(result.out)
    return config


def _installed_login_plugin(user: dict[str, Any], server: str) -> str | None:
    """Return the command of a user's login plugin, if any. Refuse one that is not installed."""
    plugin = user.get("exec")
    if not plugin:
        return None

    command: str = plugin["command"]
    if os.sep not in command and not shell.which(command):
        cause = f"the login plugin {command} is not installed"
        raise Refused(f"log in to {server}", cause, plugin.get("installHint", "install it"))
    return command


def _entries_by_name(config: dict[str, Any], kind: str) -> dict[str, dict[str, Any]]:
    """Index a list of the kubeconfig, such as `users: [{name: NAME, user: SETTINGS}]`."""
    entries = config.get(f"{kind}s") or ()
    return {entry["name"]: entry[kind] for entry in entries}


def _default_kubeconfig_files() -> str:
    files = os.environ.get("KUBECONFIG") or "~/.kube/config"
    return os.pathsep.join(_absolute_path(file) for file in files.split(os.pathsep) if file)


def _absolute_path(file: str | Path) -> str:
    return str(paths.expand_user(file).absolute())
