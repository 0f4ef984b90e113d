"""Removes the cloud and database backends from Vault's source. The lab uses none, and they take two thirds of the compile time."""

import re
import shutil
from collections.abc import Collection
from pathlib import Path

KEPT_BACKENDS = frozenset(
    ["approle", "cert", "consul", "database", "file", "inmem", "kv", "pki", "plugin", "token", "totp", "transit", "userpass"]
)
"""These backends are kept. Each is the last component of a package name."""

BACKEND = re.compile(
    r'^\t(?:(\w+) )?"github\.com/hashicorp/vault'
    r"(?:-plugin-|/(?:builtin/credential|builtin/logical|physical|plugins/(?:helper/)?database|command/agent/auth)/)"
    r'(?:[\w-]+-)?(\w+)(?:/plugin)?"\n',
    re.MULTILINE,
)
"""This matches the import of a backend, and captures its alias, if any, and the last component of its name."""

BACKEND_LIST_FILES = ("command/commands.go", "command/agent.go", "helper/builtinplugins/registry.go")
"""These files list all backends, one per line."""

SEALS = "command/server/seal"
CLOUD_SEAL = re.compile(r"\tcase seal\.(AliCloudKMS|AWSKMS|GCPCKMS|AzureKeyVault):\n.*\n\n")


def copy_without_backends(source: Path, target: Path) -> None:
    """Copy Vault's module to a folder, without these backends."""
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("ui", "website", "*_test.go"), copy_function=shutil.copyfile)
    for folder in (target, *(entry for entry in target.rglob("*") if entry.is_dir())):
        folder.chmod(0o755)  # The module cache is read-only.
    (target / "go.mod").write_text("module github.com/hashicorp/vault\n")
    for name in BACKEND_LIST_FILES:
        (target / name).write_text(strip_backends(target.joinpath(name).read_text(), KEPT_BACKENDS))
    for entry in (target / SEALS).glob("server_seal_*.go"):
        if entry.stem != "server_seal_transit":
            entry.unlink()
    seals = target / SEALS / "server_seal.go"
    seals.write_text(CLOUD_SEAL.sub("", seals.read_text()))


def strip_backends(text: str, used: Collection[str]) -> str:
    """Return a Go file without the imports of other backends, and without the lines that name them."""
    gone = []

    def keep(backend: re.Match[str]) -> str:
        if backend[2] in used:
            return backend[0]
        gone.append(backend[1] or backend[2])
        return ""

    text = BACKEND.sub(keep, text)
    return re.sub(rf"^.*\b(?:{'|'.join(gone)})\.\w.*\n", "", text, flags=re.MULTILINE)
