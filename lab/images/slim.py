"""Saves compile time by removing what the lab never uses from Vault, Consul and Filebeat.

Each program has a few files that import and register all of its plugins. Go compiles only what is
imported, so it is enough to delete those lines from a copy of the source. `lab.images.golang` then
builds with that copy in place of the module.
"""

import re
import shutil
from collections.abc import Callable, Collection, Mapping
from pathlib import Path

VAULT = "github.com/hashicorp/vault"
BEATS = "github.com/elastic/beats/v7"
DISCOVER = "github.com/hashicorp/go-discover"
"""With this module, Consul finds its servers through a cloud's API. The lab's agents know their
servers' addresses."""

DISCOVER_PROVIDER = re.compile(
    r'^\t(?:"github\.com/hashicorp/go-discover/provider/\w+"|"\w+": +&\w+\.Provider\{\},)\n',
    re.MULTILINE,
)
"""This matches the lines that import and register a cloud's provider."""

_AUTH_BACKENDS = ("approle", "cert", "token", "userpass")
_SECRET_BACKENDS = ("database", "kv", "pki", "plugin", "totp", "transit")
_STORAGE_BACKENDS = ("consul", "file", "inmem")
KEPT_BACKENDS = frozenset(_AUTH_BACKENDS + _SECRET_BACKENDS + _STORAGE_BACKENDS)
"""Vault keeps these backends. Each is named by the last component of its package."""

BACKEND_IMPORT = re.compile(
    r'^\t(?:(?P<alias>\w+) )?"github\.com/hashicorp/vault'
    r"(?:-plugin-|/(?:builtin/credential|builtin/logical|physical"
    r"|plugins/(?:helper/)?database|command/agent/auth)/)"
    r'(?:[\w-]+-)?(?P<backend>\w+)(?:/plugin)?"\n',
    re.MULTILINE,
)
"""This matches the line that imports one of Vault's backends."""

BACKEND_LIST_FILES = (
    "command/commands.go",
    "command/agent.go",
    "helper/builtinplugins/registry.go",
)
"""These files of Vault list all backends, one per line."""

SEALS_FOLDER = "command/server/seal"
CLOUD_SEAL_CASE = re.compile(r"\tcase seal\.(AliCloudKMS|AWSKMS|GCPCKMS|AzureKeyVault):\n.*\n\n")
"""This matches the branches in which Vault sets up unsealing with a cloud's key service."""

UNUSED_BEATS_PLUGIN = re.compile(
    r'^\t_ "github\.com/elastic/beats/v7/\w+/'
    r"(?:autodiscover/providers/jolokia|module/\w+|input/(?:mqtt|redis)"
    r'|processors/(?:add_cloud_metadata|dns|script|translate_\w+))".*\n',
    re.MULTILINE,
)
"""This matches the lines that register a plugin which needs a service outside the lab, or a library
that is slow to compile."""

BEATS_PLUGIN_LIST_FILES = ("filebeat/include/list.go", "libbeat/cmd/instance/imports_common.go")


def copy_beats_without_plugins(source: Path, target: Path) -> None:
    """Copy Filebeat's module without the plugins that `UNUSED_BEATS_PLUGIN` matches."""
    _copy_module(source, target, "x-pack", "metricbeat", "packetbeat", "_meta", "tests", "testdata")
    for name in BEATS_PLUGIN_LIST_FILES:
        _delete_matches(target / name, UNUSED_BEATS_PLUGIN)


def copy_discover_without_providers(source: Path, target: Path) -> None:
    """Copy the module `DISCOVER` without any provider in its default list."""
    _copy_module(source, target, "test")
    _delete_matches(target / "discover.go", DISCOVER_PROVIDER)


def copy_vault_without_backends(source: Path, target: Path) -> None:
    """Copy Vault's module without the backends and seals for clouds and databases."""
    _copy_module(source, target, "ui", "website")
    (target / "go.mod").write_text(f"module {VAULT}\n")

    for name in BACKEND_LIST_FILES:
        file = target / name
        file.write_text(strip_backends(file.read_text(), KEPT_BACKENDS))

    for file in (target / SEALS_FOLDER).glob("server_seal_*.go"):
        if file.stem != "server_seal_transit":
            file.unlink()
    _delete_matches(target / SEALS_FOLDER / "server_seal.go", CLOUD_SEAL_CASE)


COPY_SLIMMED: Mapping[str, Callable[[Path, Path], None]] = {
    VAULT: copy_vault_without_backends,
    BEATS: copy_beats_without_plugins,
    DISCOVER: copy_discover_without_providers,
}
"""The function that makes a slimmed copy, by the path of the Go module."""


def strip_backends(go_source: str, kept: Collection[str]) -> str:
    """Return a Go file without the imports of all other backends, and the lines that use those."""
    removed_packages = []

    def drop_unless_kept(import_line: re.Match[str]) -> str:
        if import_line["backend"] in kept:
            return import_line[0]
        removed_packages.append(import_line["alias"] or import_line["backend"])
        return ""

    without_imports = BACKEND_IMPORT.sub(drop_unless_kept, go_source)

    any_package = "|".join(removed_packages)
    line_that_uses_one = re.compile(rf"^.*\b(?:{any_package})\.\w.*\n", re.MULTILINE)
    return line_that_uses_one.sub("", without_imports)


def _copy_module(source: Path, target: Path, *ignored_names: str) -> None:
    """Make a writable copy of a folder in Go's read-only module cache, without its tests."""
    ignore = shutil.ignore_patterns("*_test.go", *ignored_names)
    shutil.copytree(source, target, ignore=ignore, copy_function=shutil.copyfile)

    # copyfile leaves out the modes of files, but copytree still copies those of folders.
    subfolders = [entry for entry in target.rglob("*") if entry.is_dir()]
    for folder in [target, *subfolders]:
        folder.chmod(0o755)


def _delete_matches(file: Path, pattern: re.Pattern[str]) -> None:
    file.write_text(pattern.sub("", file.read_text()))
