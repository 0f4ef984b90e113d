"""Removes the parts of Vault, Consul and Filebeat that the lab never uses from a copy of their source, to save compile time."""

import re
import shutil
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

VAULT, BEATS = "github.com/hashicorp/vault", "github.com/elastic/beats/v7"
DISCOVER = "github.com/hashicorp/go-discover"
"""Consul uses this module to find its servers through a cloud's API. The lab's agents know their servers' addresses."""

DISCOVER_PROVIDER = re.compile(r'^\t(?:"github\.com/hashicorp/go-discover/provider/\w+"|"\w+": +&\w+\.Provider\{\},)\n', re.MULTILINE)
"""This matches the lines that import and register a cloud's provider."""

KEPT_BACKENDS = frozenset(
    ["approle", "cert", "consul", "database", "file", "inmem", "kv", "pki", "plugin", "token", "totp", "transit", "userpass"]
)
"""These backends are kept. Each is the last component of a package name."""

BACKEND_IMPORT = re.compile(
    r'^\t(?:(\w+) )?"github\.com/hashicorp/vault'
    r"(?:-plugin-|/(?:builtin/credential|builtin/logical|physical|plugins/(?:helper/)?database|command/agent/auth)/)"
    r'(?:[\w-]+-)?(\w+)(?:/plugin)?"\n',
    re.MULTILINE,
)
"""This matches the import of a backend, and captures its alias, if any, and the last component of its name."""

BACKEND_LIST_FILES = ("command/commands.go", "command/agent.go", "helper/builtinplugins/registry.go")
"""These files list all backends, one per line."""

SEALS_FOLDER = "command/server/seal"
CLOUD_SEAL_CASE = re.compile(r"\tcase seal\.(AliCloudKMS|AWSKMS|GCPCKMS|AzureKeyVault):\n.*\n\n")

UNUSED_BEATS_PLUGIN = re.compile(
    r'^\t_ "github\.com/elastic/beats/v7/\w+/'
    r"(?:autodiscover/providers/jolokia|module/\w+|input/(?:mqtt|redis)"
    r'|processors/(?:add_cloud_metadata|dns|script|translate_\w+))".*\n',
    re.MULTILINE,
)
"""This matches the lines that register a plugin which needs a service outside the lab, or a library that is slow to compile."""

BEATS_PLUGIN_LIST_FILES = ("filebeat/include/list.go", "libbeat/cmd/instance/imports_common.go")


def _copy_module(source: Path, target: Path, *ignored: str) -> None:
    """Make a writable copy of a folder in Go's read-only module cache, without tests."""
    shutil.copytree(source, target, ignore=shutil.ignore_patterns("*_test.go", *ignored), copy_function=shutil.copyfile)
    for folder in (target, *(entry for entry in target.rglob("*") if entry.is_dir())):
        folder.chmod(0o755)


def copy_beats_without_plugins(source: Path, target: Path) -> None:
    """Copy the module of Filebeat to a folder, without the plugins that `UNUSED_BEATS_PLUGIN` matches."""
    _copy_module(source, target, "x-pack", "metricbeat", "packetbeat", "_meta", "tests", "testdata")
    for name in BEATS_PLUGIN_LIST_FILES:
        (target / name).write_text(UNUSED_BEATS_PLUGIN.sub("", target.joinpath(name).read_text()))


def copy_discover_without_providers(source: Path, target: Path) -> None:
    """Copy the module `DISCOVER` to a folder, without any provider in its default list."""
    _copy_module(source, target, "test")
    listing = target / "discover.go"
    listing.write_text(DISCOVER_PROVIDER.sub("", listing.read_text()))


def copy_vault_without_backends(source: Path, target: Path) -> None:
    """Copy Vault's module to a folder, without the backends for clouds and databases."""
    _copy_module(source, target, "ui", "website")
    (target / "go.mod").write_text(f"module {VAULT}\n")
    for name in BACKEND_LIST_FILES:
        (target / name).write_text(strip_backends(target.joinpath(name).read_text(), KEPT_BACKENDS))
    for entry in (target / SEALS_FOLDER).glob("server_seal_*.go"):
        if entry.stem != "server_seal_transit":
            entry.unlink()
    seals = target / SEALS_FOLDER / "server_seal.go"
    seals.write_text(CLOUD_SEAL_CASE.sub("", seals.read_text()))


def strip_backends(text: str, used: Collection[str]) -> str:
    """Return a Go file without the imports of other backends, and without the lines that name them."""
    gone = []

    def keep(backend: re.Match[str]) -> str:
        if backend[2] in used:
            return backend[0]
        gone.append(backend[1] or backend[2])
        return ""

    text = BACKEND_IMPORT.sub(keep, text)
    return re.sub(rf"^.*\b(?:{'|'.join(gone)})\.\w.*\n", "", text, flags=re.MULTILINE)


COPY_SLIMMED: Mapping[str, Callable[[Path, Path], None]] = {
    VAULT: copy_vault_without_backends,
    BEATS: copy_beats_without_plugins,
    DISCOVER: copy_discover_without_providers,
}
"""This maps each module to the function that makes its slimmed copy."""
