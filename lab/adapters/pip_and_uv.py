"""Gives pip and uv each other's index, proxy and certificates. Neither reads the other's settings.

A program's own setting always wins. Settings are passed in environment variables, because an
address may contain a password, which must not appear in a file or in a command line. For the same
reason, the logins are removed from what the programs print.

scripts/bootstrap runs this file before the lab is installed, with any Python from 3.8 on. So it
imports nothing of the lab, and uses no newer syntax:

    TOOLS/bin/python -I pip_and_uv.py TOOLS COMMAND...
"""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any
from urllib.parse import quote
from uuid import uuid4

SYSTEM_CA_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)
"""These are the bundles of Debian, Fedora, SUSE and macOS."""
PIP_CONFIG_TIMEOUT_S = 120.0
"""Chosen: pip answers within a second, but much later on a busy machine."""

_PRINT_PIP_SETTINGS = """
import json
from pip._internal.commands import create_command

parser = create_command("install").parser
parser.set_defaults(index_url=None)
options, _ = parser.parse_args([])
print(json.dumps({
    "index-url": options.index_url,
    "extra-index-url": " ".join(options.extra_index_urls),
    "no-index": "true" if options.no_index else None,
    "find-links": " ".join(options.find_links),
    "trusted-host": " ".join(options.trusted_hosts),
    "proxy": options.proxy,
    "cert": options.cert,
    "client-cert": options.client_cert,
}))
"""
"""`pip config list` does not say which of several files wins, so pip's own parser is asked."""

_LOGIN = re.compile(r"(\S*?://)?\S+@")
_PASSWORD_WITHOUT_AT = re.compile(r"(://[^\s/:@\[]+:)(?!\d+\b)[^\s/]+")
"""This matches what stands in the place of a port, and is not a number."""


def with_network_settings(tools: Path, command: list[str]) -> list[str]:
    """Return a command line that runs `command` through this file."""
    return [sys.executable, "-I", __file__, str(tools), *command]


def network_variables(tools: Path) -> dict[str, str]:
    """Return the variables that pip and uv need in addition to the present ones.

    Args:
        tools: the cache's folder of programs, in which scripts/bootstrap has installed pip.
    """
    pip = _read_pip_settings(tools)
    uv = _read_uv_settings()
    variables = {
        **_index_variables_of_uv(pip, uv, tools),
        **_missing_variables_of_uv(pip, uv),
        **_missing_variables_of_pip(pip, uv),
        **_proxy_variables(pip, uv),
        **_certificate_variables(pip, tools),
    }
    return {name: value for name, value in variables.items() if value}


def _read_pip_settings(tools: Path) -> dict[str, str]:
    """Return the settings of `pip install` from all files and variables, by option name."""
    python = Path(sys.executable) if find_spec("pip") else tools / "bin" / "python"
    if not python.exists():
        return {}

    # An error is not shown, because it may quote a line with a password.
    argv = [str(python), "-I", "-c", _PRINT_PIP_SETTINGS]
    listing = subprocess.run(
        argv, capture_output=True, text=True, timeout=PIP_CONFIG_TIMEOUT_S, check=False
    )
    if listing.returncode != 0:
        sys.stderr.write("warning: pip cannot read its settings. Next: pip config list\n")
        return {}

    return {name: value for name, value in json.loads(listing.stdout).items() if value}


def _read_uv_settings() -> dict[str, str]:
    """Return uv's settings from all files and variables, by the names of pip's options."""
    settings: dict[str, str] = {}
    for file in _uv_config_files():
        config = _read_toml(file)
        settings.update(_uv_section_settings(config))

        pip_section = _uv_section_settings(config.get("pip", {}))
        settings.update(pip_section)
        if "index-url" in pip_section:
            settings["index-url-of-pip-section"] = pip_section["index-url"]

    # An index in a variable is `URL` or `NAME=URL`.
    for option, variable in (
        ("index-url", "UV_INDEX_URL"),
        ("index-url", "UV_DEFAULT_INDEX"),
        ("extra-index-url", "UV_EXTRA_INDEX_URL"),
        ("extra-index-url", "UV_INDEX"),
    ):
        indexes = re.findall(r"(?:([\w.-]+)=)?(\S+)", os.environ.get(variable, ""))
        if indexes:
            settings[option] = " ".join(_with_login(name, url) for name, url in indexes)

    if os.environ.get("UV_INSECURE_HOST"):
        settings["trusted-host"] = os.environ["UV_INSECURE_HOST"]
    if os.environ.get("UV_FIND_LINKS"):
        settings["find-links"] = os.environ["UV_FIND_LINKS"].replace(",", " ")
    return settings


def _uv_config_files() -> list[Path]:
    """Return the files that uv reads. A later one overrides an earlier one."""
    if os.environ.get("UV_CONFIG_FILE"):
        return [Path(os.environ["UV_CONFIG_FILE"])]
    if os.environ.get("UV_NO_CONFIG", "").lower() in {"1", "true", "yes", "on"}:
        return []

    system_folders = (os.environ.get("XDG_CONFIG_DIRS") or "/etc/xdg").split(":")
    system_files = [Path(folder, "uv", "uv.toml") for folder in (*system_folders, "/etc")]
    existing = [file for file in system_files if file.is_file()]

    user_folder = os.environ.get("XDG_CONFIG_HOME") or Path.home() / ".config"
    return [*existing[:1], Path(user_folder, "uv", "uv.toml"), Path("uv.toml")]


def _read_toml(file: Path) -> dict[str, Any]:
    # Python has a parser from 3.11 on, and pip contains the same one.
    parser = "tomllib" if find_spec("tomllib") else "pip._vendor.tomli"
    try:
        return dict(import_module(parser).loads(file.read_text(encoding="utf-8")))
    except (ImportError, OSError, ValueError):
        # Most of these files do not exist, and uv itself reports a damaged one.
        return {}


def _uv_section_settings(section: dict[str, Any]) -> dict[str, str]:
    """Translate the top level of a uv.toml, or its section [pip], to the names of pip's options."""
    default_url = section.get("index-url", "")
    extra_urls = list(section.get("extra-index-url", []))
    links = list(section.get("find-links", []))
    has_no_index = section.get("no-index", False)
    for index in section.get("index", []):
        url = _with_login(index.get("name", ""), index.get("url", ""))
        if index.get("explicit") and not index.get("default"):
            continue
        if index.get("format") == "flat":  # pip calls such a list of files "links".
            links.append(url)
            has_no_index = has_no_index or index.get("default", False)
        elif index.get("default"):
            default_url = url
        else:
            extra_urls.append(url)

    settings = {
        "index-url": default_url,
        "extra-index-url": " ".join(extra_urls),
        "no-index": "true" if has_no_index else "",
        "find-links": " ".join(links),
        "trusted-host": " ".join(section.get("allow-insecure-host", [])),
        "proxy": section.get("https-proxy") or section.get("http-proxy", ""),
        "no-proxy": ",".join(section.get("no-proxy", [])),
    }
    return {name: value for name, value in settings.items() if value}


def _with_login(index_name: str, url: str) -> str:
    """Add the login that uv takes from the variables of a named index."""
    prefix = "UV_INDEX_" + re.sub(r"\W", "_", index_name).upper()
    user = quote(os.environ.get(f"{prefix}_USERNAME", ""), safe="")
    password = quote(os.environ.get(f"{prefix}_PASSWORD", ""), safe="")
    if "@" in url or not (user or password):
        return url
    return url.replace("://", f"://{user}:{password}@", 1)


def _index_variables_of_uv(pip: dict[str, str], uv: dict[str, str], tools: Path) -> dict[str, str]:
    """Return the variables that give uv the indexes of pip, unless it has its own."""
    if "no-index" in uv:
        return {}

    variables = {}
    if "index-url" in uv:
        # `uv sync` ignores the section [pip] of its files, so that index is repeated.
        if not os.environ.get("UV_DEFAULT_INDEX") and not os.environ.get("UV_INDEX_URL"):
            variables["UV_DEFAULT_INDEX"] = uv.get("index-url-of-pip-section", "")
    elif "no-index" in pip:
        # uv has no variable for `--no-index`, but an empty folder is an index without packages.
        empty_index = tools.resolve() / "empty-index"
        empty_index.mkdir(parents=True, exist_ok=True)
        variables["UV_DEFAULT_INDEX"] = empty_index.as_uri()
    else:
        variables["UV_DEFAULT_INDEX"] = pip.get("index-url", "")

    if "extra-index-url" in pip and "no-index" not in pip and "extra-index-url" not in uv:
        variables["UV_INDEX"] = pip["extra-index-url"]
        # Like pip, uv must try the next index if one has only other versions of a package.
        variables["UV_INDEX_STRATEGY"] = os.environ.get("UV_INDEX_STRATEGY", "unsafe-first-match")
    return variables


def _missing_variables_of_uv(pip: dict[str, str], uv: dict[str, str]) -> dict[str, str]:
    """Return the variables that give uv each further setting that only pip has."""
    variables = {}
    if "find-links" not in uv:
        # pip skips a folder that does not exist, but uv would fail.
        links = [os.path.expanduser(link) for link in pip.get("find-links", "").split()]  # noqa: PTH111
        usable = [link for link in links if "://" in link or Path(link).exists()]
        variables["UV_FIND_LINKS"] = ",".join(usable)

    if "trusted-host" not in uv:
        variables["UV_INSECURE_HOST"] = pip.get("trusted-host", "")
    if pip.get("client-cert") and not os.environ.get("SSL_CLIENT_CERT"):
        variables["SSL_CLIENT_CERT"] = str(Path(pip["client-cert"]).expanduser())
    return variables


def _missing_variables_of_pip(pip: dict[str, str], uv: dict[str, str]) -> dict[str, str]:
    """Return the variables that give pip each setting that only uv has."""
    borrowed = {
        "index-url": uv.get("index-url", ""),
        "extra-index-url": uv.get("extra-index-url", ""),
        "find-links": uv.get("find-links", ""),
        "trusted-host": re.sub(r"https?://", "", uv.get("trusted-host", "")),
        "client-cert": os.environ.get("SSL_CLIENT_CERT", ""),
    }
    if "index-url" not in pip:
        borrowed["no-index"] = uv.get("no-index", "")

        # uv accepts an index without TLS, but pip ignores it unless its host is trusted.
        urls = " ".join(borrowed[name] for name in ("index-url", "extra-index-url", "find-links"))
        plain_hosts = re.findall(r"http://(?:[^/\s]*@)?([^/\s]+)", urls)
        borrowed["trusted-host"] = " ".join([*borrowed["trusted-host"].split(), *plain_hosts])

    variables = {}
    for option, value in borrowed.items():
        if option not in pip:
            variables["PIP_" + option.upper().replace("-", "_")] = value
    return variables


def _proxy_variables(pip: dict[str, str], uv: dict[str, str]) -> dict[str, str]:
    """Return the standard proxy variables, which both programs read, unless they are set."""
    proxy = uv.get("proxy") or pip.get("proxy", "")
    wanted = {"HTTPS_PROXY": proxy, "HTTP_PROXY": proxy, "NO_PROXY": uv.get("no-proxy", "")}

    variables = {}
    for name, value in wanted.items():
        is_set = os.environ.get(name) or os.environ.get(name.lower())
        if not is_set:
            variables[name] = value
    return variables


def _certificate_variables(pip: dict[str, str], tools: Path) -> dict[str, str]:
    """Make uv trust what the system and pip trust. By default it trusts only its own list."""
    pip_paths = [pip.get("cert"), os.getenv("REQUESTS_CA_BUNDLE"), os.getenv("CURL_CA_BUNDLE")]
    pip_bundles = _existing_bundles(pip_paths)
    named_bundles = _existing_bundles([os.getenv("SSL_CERT_FILE"), os.getenv("SSL_CERT_DIR")])

    if sys.platform == "darwin" and not pip_bundles and not named_bundles:
        # A company's certificate is in the keychain, which is not a bundle.
        return {"UV_SYSTEM_CERTS": os.environ.get("UV_SYSTEM_CERTS", "true")}

    system_bundles = named_bundles or _existing_bundles([*SYSTEM_CA_BUNDLES])[:1]
    bundles = list(dict.fromkeys([*system_bundles, *pip_bundles]))
    if not bundles:
        return {}

    bundle = bundles[0] if len(bundles) == 1 else _join_bundles(bundles, tools / "ca-bundle.pem")
    variables = {"SSL_CERT_FILE": str(bundle)}
    if not pip_bundles:
        variables["PIP_CERT"] = str(bundle)
    return variables


def _existing_bundles(paths: list[str | None]) -> list[Path]:
    """Return these files, and the certificates in these folders, if they are readable."""
    bundles = []
    for text in filter(None, paths):
        path = Path(text).expanduser()
        if path.is_dir():
            # OpenSSL reads only the files that are named by a certificate's hash.
            bundles += sorted(path.glob("????????.[0-9]"))
        else:
            bundles.append(path)
    return [bundle.resolve() for bundle in bundles if os.access(bundle, os.R_OK)]


def _join_bundles(bundles: list[Path], joined: Path) -> Path:
    # Another process or thread may be reading the file, so it is replaced in one step.
    joined.parent.mkdir(parents=True, exist_ok=True)
    draft = joined.with_suffix(f".{uuid4().hex}")
    draft.write_bytes(b"\n".join(bundle.read_bytes() for bundle in bundles))
    return draft.replace(joined).resolve()


def hide_logins(line: str) -> str:
    """Hide the login of each URL. pip and uv do so themselves only if they can parse the URL."""
    line = _LOGIN.sub(r"\1***@", line)
    return _PASSWORD_WITHOUT_AT.sub(r"\1***", line)


def main(tools: str, *command: str) -> int:
    """Run the command with the variables of `network_variables`, and return its exit code.

    All its output goes to standard error.
    """
    env = {**os.environ, **network_variables(Path(tools))}
    with subprocess.Popen(
        command, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace"
    ) as program:
        assert program.stdout is not None
        for line in program.stdout:
            sys.stderr.write(hide_logins(line))
    return program.returncode


if __name__ == "__main__":
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # Ctrl-C must not print a traceback.
    sys.exit(main(*sys.argv[1:]))
