"""Runs scripts/bootstrap with the real pip and uv against a company's index on loopback."""

import base64
import hashlib
import http.server
import io
import re
import shutil
import ssl
import subprocess
import sys
import threading
import zipfile
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from lab.core.paths import cache, project

pytestmark = [pytest.mark.slow, pytest.mark.needs("openssl")]

BOOTSTRAP = project() / "scripts" / "bootstrap"
UV_VERSION = re.search(r"uv_version=(\S+)", BOOTSTRAP.read_text())[1]
REAL_UV = cache() / "tools" / "bin" / "uv"
PASSWORD = "Zq~7"
LOGIN = "Basic " + base64.b64encode(f"me:{PASSWORD}".encode()).decode()

PYPROJECT = """
[project]
name = "demo"
version = "1"
requires-python = ">=3.11"
dependencies = ["locked"]
"""
LOCK = """
version = 1
requires-python = ">=3.11"

[[package]]
name = "demo"
version = "1"
source = {{ virtual = "." }}
dependencies = [{{ name = "locked" }}]

[[package]]
name = "locked"
version = "1"
source = {{ registry = "{public}/simple" }}
wheels = [{{ url = "{public}/locked-1-py3-none-any.whl", hash = "sha256:{sha256}" }}]
"""


def wheel(name, version, files):
    info = f"{name}-{version}.dist-info"
    files = files | {
        f"{info}/METADATA": f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/RECORD": "",
    }
    content = io.BytesIO()
    with zipfile.ZipFile(content, "w") as archive:
        for path, text in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = 0o100755 << 16
            archive.writestr(entry, text)
    return content.getvalue()


LOCKED = "locked-1-py3-none-any.whl"
UV_SCRIPT = {f"uv-{UV_VERSION}.data/scripts/uv": f'#!/bin/sh\nexec "{REAL_UV}" "$@"\n'}
WHEELS = {
    LOCKED: wheel("locked", "1", {"locked.py": "genuine"}),
    "locked-2-py3-none-any.whl": wheel("locked", "2", {"locked.py": "newer"}),
    f"uv-{UV_VERSION}-py3-none-any.whl": wheel("uv", UV_VERSION, UV_SCRIPT),
}


class Index(http.server.BaseHTTPRequestHandler):
    """Serves the wheels to a user with the login, also as a proxy. It opens no tunnels."""

    def do_GET(self):
        path = urlsplit(self.path).path
        name = Path(path).name
        if self.headers["Authorization"] != LOGIN:
            self.send_error(401)
            return

        content = self.server.wheels.get(name)
        if content is None:
            files = [file for file in self.server.wheels if file.startswith(f"{name}-")]
            content = "".join(f'<a href="{file}">{file}</a>' for file in files).encode()
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_):
        pass


class Office:
    """Has a home folder, a checkout, and the index with and without TLS."""

    def __init__(self, home, plain, secure):
        self.home, self.checkout, self.wheels = home, home / "checkout", plain.wheels
        self.names = {
            "INDEX": f"http://me:{PASSWORD}@127.0.0.1:{plain.server_port}/simple",
            "TLS_INDEX": f"https://me:{PASSWORD}@127.0.0.1:{secure.server_port}/simple",
            "PLAIN": f"http://127.0.0.1:{plain.server_port}",
            "PASSWORD": PASSWORD,
            "CA": home / "ca",
            "HOME": home,
            "WHEELS": home / "wheels",
        }
        (home / "wheels").mkdir()
        for name, content in WHEELS.items():
            (home / "wheels" / name).write_bytes(content)

        self.checkout.mkdir()
        (self.checkout / "pyproject.toml").write_text(PYPROJECT)

        # As behind a firewall, the addresses in the lock are refused: they have no login.
        public = f"http://localhost:{plain.server_port}"
        sha256 = hashlib.sha256(WHEELS[LOCKED]).hexdigest()
        (self.checkout / "uv.lock").write_text(LOCK.format(public=public, sha256=sha256))

    def bootstrap(self, settings, lab_cache, options=("--no-dev", "--inexact")):
        """Run the script. A setting is the text of pip.conf, of uv.toml, or of a variable."""
        variables = {
            "PATH": f"{Path(sys.executable).parent}:/usr/bin:/bin",
            "HOME": str(self.home),
            "PIP_CONFIG_FILE": "/dev/null",
            "XDG_CONFIG_DIRS": str(self.home / "system"),
            # If a setting is ignored, the request for the public index ends here.
            "HTTPS_PROXY": self.names["PLAIN"],
            "NO_PROXY": "127.0.0.1,localhost",
        }
        (self.home / "system" / "uv").mkdir(parents=True, exist_ok=True)
        (self.home / "system" / "uv" / "uv.toml").touch()

        for name, template in settings.items():
            text = template.format(**self.names)
            if name == "pip.conf":
                (self.home / name).write_text(text)
                variables["PIP_CONFIG_FILE"] = str(self.home / name)
            elif name.endswith("/pip.conf"):
                (self.home / name).parent.mkdir(parents=True)
                (self.home / name).write_text(text)
                variables.pop("PIP_CONFIG_FILE", None)
            elif name == "uv.toml":
                (self.home / ".config" / "uv").mkdir(parents=True, exist_ok=True)
                (self.home / ".config" / "uv" / name).write_text(text)
            else:
                variables[name] = text

        argv = [BOOTSTRAP, lab_cache, *options]
        output = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        ran = subprocess.run(argv, cwd=self.checkout, env=variables, check=False, **output)
        assert PASSWORD not in ran.stdout
        for file in self.checkout.rglob("*"):
            assert not file.is_file() or PASSWORD.encode() not in file.read_bytes()
        return ran

    def installed(self):
        return [file.read_text() for file in self.checkout.glob(".venv/lib/*/*/locked.py")]


def make_certificate(folder, name, *options):
    key = ["-newkey", "rsa:2048", "-nodes", "-keyout", f"{name}.key"]
    argv = ["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", name, *options]
    subprocess.run(argv, cwd=folder, check=True, capture_output=True)


@pytest.fixture
def office(tmp_path):
    make_certificate(tmp_path, "ca", "-addext", "keyUsage=critical,keyCertSign")
    leaf = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=CA:FALSE"]
    make_certificate(tmp_path, "index", *leaf, "-CA", "ca", "-CAkey", "ca.key")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "index", tmp_path / "index.key")

    servers = [http.server.ThreadingHTTPServer(("127.0.0.1", 0), Index) for _ in range(2)]
    servers[1].socket = tls.wrap_socket(servers[1].socket, server_side=True)
    wheels = dict(WHEELS)
    for server in servers:
        server.wheels = wheels
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()

    yield Office(tmp_path, *servers)
    for server in servers:
        server.shutdown()
        server.server_close()


@pytest.fixture(scope="module")
def cache_with_uv(tmp_path_factory):
    folder = tmp_path_factory.mktemp("cache")
    subprocess.run([sys.executable, "-m", "venv", folder / "tools"], check=True)
    shutil.copy(REAL_UV, folder / "tools" / "bin")
    return folder


PIP_FILE = {"pip.conf": "[global]\nindex-url = {INDEX}"}
BEHIND_PROXY = "http://me:{PASSWORD}@packages.invalid/simple"
FLAT_INDEX = "[[index]]\nurl = '{WHEELS}'\nformat = 'flat'\ndefault = true"
SETTINGS_OF_PIP = {
    "file": PIP_FILE,
    "quiet": {"pip.conf": "[global]\nquiet=1\nindex-url={PLAIN}\n[install]\nindex-url={INDEX}"},
    "variable": {"pip.conf": "[global]\nindex-url = {PLAIN}", "PIP_INDEX_URL": "{INDEX}"},
    "extra index": {"pip.conf": "[global]\nindex-url = {PLAIN}\nextra-index-url =\n  {INDEX}"},
    "proxy": {"pip.conf": f"[global]\nindex-url = {BEHIND_PROXY}\nproxy = {{PLAIN}}"},
    "certificate": {"pip.conf": "[global]\nindex-url = {TLS_INDEX}\ncert = {CA}"},
    "trusted host": {"pip.conf": "[global]\nindex-url = {TLS_INDEX}\ntrusted-host = 127.0.0.1"},
    "folder of wheels": {
        "pip.conf": "[global]\nno-index = true\nfind-links = {HOME}/gone {WHEELS}\n"
        "index-url = http://127.0.0.1:1/simple\nextra-index-url = http://127.0.0.1:1/extra"
    },
    # From 25.2 on, `pip config list` prints both, and the one that pip ignores comes last.
    "two files": {
        ".pip/pip.conf": "[global]\nindex-url = {PLAIN}",
        ".config/pip/pip.conf": "[global]\nindex-url = {INDEX}",
    },
    "that of uv wins": {"PIP_INDEX_URL": "{PLAIN}", "uv.toml": "[pip]\nindex-url = '{INDEX}'"},
}
SETTINGS_OF_UV = {
    "file with proxy": {
        "uv.toml": f"http-proxy = '{{PLAIN}}'\n[[index]]\nurl = '{BEHIND_PROXY}'\ndefault = true",
    },
    "variables with certificate": {"UV_DEFAULT_INDEX": "{TLS_INDEX}", "SSL_CERT_FILE": "{CA}"},
    "flat index": {"uv.toml": FLAT_INDEX},
    "named index": {
        "uv.toml": "[[index]]\nname = 'our-index'\nurl = '{PLAIN}/simple'\ndefault = true",
        "UV_INDEX_OUR_INDEX_USERNAME": "me",
        "UV_INDEX_OUR_INDEX_PASSWORD": "{PASSWORD}",
    },
}


@pytest.mark.parametrize("name", SETTINGS_OF_PIP)
def test_uv_installs_the_locked_version_with_the_settings_of_pip(office, cache_with_uv, name):
    ran = office.bootstrap(SETTINGS_OF_PIP[name], cache_with_uv)
    assert (ran.returncode, office.installed()) == (0, ["genuine"]), ran.stdout


@pytest.mark.parametrize("name", SETTINGS_OF_UV)
def test_pip_fetches_uv_with_the_settings_of_uv(office, name):
    ran = office.bootstrap(SETTINGS_OF_UV[name], office.home / "empty-cache")
    assert (ran.returncode, office.installed()) == (0, ["genuine"]), ran.stdout


def test_a_file_with_another_hash_is_refused(office, cache_with_uv):
    office.wheels[LOCKED] = wheel("locked", "1", {"locked.py": "tampered"})
    ran = office.bootstrap(PIP_FILE, cache_with_uv)
    assert ran.returncode != 0
    assert "Hash mismatch" in ran.stdout
    assert office.installed() == []


def test_an_unknown_certificate_is_refused_with_advice(office, cache_with_uv):
    ran = office.bootstrap({"PIP_INDEX_URL": "{TLS_INDEX}", "UV_HTTP_RETRIES": "0"}, cache_with_uv)
    assert "UnknownIssuer" in ran.stdout
    assert "In a company network" in ran.stdout
    assert office.installed() == []


@pytest.mark.parametrize(
    "settings",
    [
        {"PIP_INDEX_URL": "http://me:{PASSWORD}@127.0.0.1:80x/simple"},
        {"PIP_INDEX_URL": "http://me:{PASSWORD}/x@127.0.0.1:1/simple"},
        {"PIP_INDEX_URL": "http://me:{PASSWORD}127.0.0.1/simple"},
        {"UV_DEFAULT_INDEX": "http://me:{PASSWORD}@127.0.0.1:80x/simple"},
        {"uv.toml": "index-url = 'http://me:{PASSWORD}@127.0.0.1:1/simple"},
    ],
    ids=["port", "slash", "no @", "variable of uv", "file of uv"],
)
def test_a_typo_does_not_print_the_password(office, cache_with_uv, settings):
    ran = office.bootstrap(settings, cache_with_uv)
    assert (ran.returncode != 0, "***" in ran.stdout) == (True, True), ran.stdout


@pytest.mark.parametrize(
    "settings",
    [
        {"UV_PROJECT_ENVIRONMENT": "{HOME}/other/.venv"},
        {"UV_PROJECT": "{HOME}/other"},
        {"UV_WORKING_DIR": "{HOME}/other"},
    ],
    ids=" ".join,
)
def test_another_environment_keeps_its_packages(office, cache_with_uv, settings):
    other = office.home / "other"
    shutil.copytree(office.checkout, other)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", other / ".venv"], check=True)
    (packages,) = other.glob(".venv/lib/*/site-packages")
    # With the locked package in place, `uv sync` needs no download before it deletes.
    for content in (wheel("mine", "1", {"mine.py": ""}), WHEELS[LOCKED]):
        with zipfile.ZipFile(io.BytesIO(content)) as archive:
            archive.extractall(packages)
    (packages / "mine-1.dist-info" / "RECORD").write_text("mine.py,,\n")  # uv deletes these files.

    ran = office.bootstrap(PIP_FILE | settings, cache_with_uv, options=())
    assert (packages / "mine.py").exists()
    assert (ran.returncode, office.installed()) == (0, ["genuine"]), ran.stdout


def test_settings_for_other_projects_do_not_stop_it(office):
    settings = {
        "PIP_USER": "1",
        "PIP_TARGET": "{HOME}/elsewhere",
        "uv.toml": "exclude-newer = '2001-01-01T00:00:00Z'",
    }
    ran = office.bootstrap(PIP_FILE | settings, office.home / "empty-cache")
    assert (ran.returncode, office.installed()) == (0, ["genuine"]), ran.stdout
