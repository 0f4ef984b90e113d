"""These tests run the real kubectl against a mock API server with TLS, because kubectl sends no credentials over plain HTTP."""

import json
import os
import pty
import shutil
import signal
import ssl
import stat
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import psutil
import pytest
from adapter_fakes import web

from lab.adapters import kubeconfig
from lab.adapters.kube import NODES
from lab.adapters.scoped_kube import ScopedKube
from lab.core.errors import Refused, Unavailable
from tests.support.fakes import eventually, has_ended
from tests.support.programs import require

pytestmark = pytest.mark.slow

API_VERSION = "client.authentication.k8s.io/v1"
PRINT_TOKEN = f"""printf '{{"kind": "ExecCredential", "apiVersion": "{API_VERSION}", "status": {{"token": "%s"}}}}' """


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    """Return a self-signed certificate without key identifiers, like those of old clusters. Its key is in the same file."""
    require("kubectl")
    if not shutil.which("openssl"):
        pytest.skip("openssl is not installed")
    file = tmp_path_factory.mktemp("tls") / "server.pem"
    request = "openssl req -x509 -config /dev/null -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=mock -keyout -"
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "subjectKeyIdentifier=none"]
    file.write_bytes(
        subprocess.run([*request.split(), *extensions], capture_output=True, check=True).stdout
    )
    return file


class MockCluster:
    """Accepts one token, and answers with the name of the authenticated user."""

    def __init__(self, server, folder, certificate):
        self.server, self.folder, self.certificate = server, folder, certificate
        self.token = "secret-1"
        for path in ("/version", "/me", "/prefix/me"):
            server.routes[f"GET {path}"] = self.authenticate

    def authenticate(self, handler):
        if handler.headers["Authorization"] == f"Bearer {self.token}":
            handler.give(200, {"user": handler.headers.get("Impersonate-User", "owner")})
        else:
            handler.give(401, {"message": "Unauthorized"})

    def context(self, user, server=None):
        cluster = {
            "server": server or f"https://127.0.0.1:{self.server.port}",
            "certificate-authority": str(self.certificate),
        }
        config = {
            "clusters": [{"name": "c", "cluster": cluster}],
            "users": [{"name": "u", "user": user}],
            "contexts": [{"name": "staging", "context": {"cluster": "c", "user": "u"}}],
        }
        (self.folder / "config").write_text(json.dumps(config))
        return kubeconfig.resolve_context("staging", self.folder / "config")

    def open(self, user, server=None):
        return closing(ScopedKube(self.context(user, server)))


@pytest.fixture
def cluster(certificate, tmp_path):
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(certificate)
    with web(tls) as server:
        yield MockCluster(server, tmp_path, certificate)


def plugin(script):
    return {
        "exec": {
            "apiVersion": API_VERSION,
            "command": "sh",
            "args": ["-c", script],
            "interactiveMode": "IfAvailable",
        }
    }


def proxies(pid=None):
    children = psutil.Process(pid).children(recursive=True)
    return [
        child for child in children if not has_ended(child) and child.name().startswith("kubectl")
    ]


def test_requests_impersonate_the_user_of_the_context_and_keep_the_path_of_the_server(cluster):
    with cluster.open(
        {"token": "secret-1", "as": "viewer"}, f"https://127.0.0.1:{cluster.server.port}/prefix"
    ) as kube:
        assert kube.get("/me", {"labelSelector": "a in (b,c)"}) == {"user": "viewer"}
    assert cluster.server.asked == [("GET", "/prefix/me", {"labelSelector": "a in (b,c)"})]


def test_reading_a_kubeconfig_does_not_contact_its_current_context(cluster):
    file = Path(cluster.context({"token": "secret-1"}).files)
    file.write_text(json.dumps({**json.loads(file.read_text()), "current-context": "staging"}))
    with pytest.raises(Refused, match="never takes the current one"):
        kubeconfig.resolve_context(None, file)
    assert cluster.server.asked == []


def test_a_token_file_may_end_with_a_newline_and_is_read_again_after_a_401(cluster, tmp_path):
    (tmp_path / "token").write_text("secret-1\n")
    with cluster.open({"tokenFile": "token"}) as kube:
        assert kube.get("/me") == {"user": "owner"}
        cluster.token = "secret-2"
        (tmp_path / "token").write_text("secret-2\n")
        assert kube.get("/me") == {"user": "owner"}


def test_the_plugin_runs_once_per_token_for_all_clients(cluster, tmp_path):
    calls = tmp_path / "calls"
    context = cluster.context(
        plugin(f"echo >> {calls}; {PRINT_TOKEN} secret-$(grep -c '' {calls})")
    )
    with closing(ScopedKube(context)) as kube:
        for number in (1, 2, 3):
            cluster.token = f"secret-{number}"
            with closing(ScopedKube(context)) as other:
                assert other.get("/me") == kube.get("/me") == {"user": "owner"}
            assert len(calls.read_text()) == number
    assert proxies() == []


def test_the_server_may_be_written_without_a_scheme(cluster):
    with cluster.open({"token": "secret-1"}, f"127.0.0.1:{cluster.server.port}") as kube:
        assert kube.get("/me") == {"user": "owner"}


def test_a_rejected_token_is_an_error_and_does_not_restart_kubectl_for_each_request(
    cluster, monkeypatch
):
    monkeypatch.setattr(
        "lab.adapters.kubectl_proxy.RESTART_INTERVAL_S", 3600
    )  # A slow host must stay within the interval.
    with cluster.open({"token": "secret-0"}) as kube:
        before = proxies()
        with pytest.raises(Unavailable, match="401 Unauthorized"):
            kube.get("/me")
        assert proxies() == before


@pytest.mark.parametrize(
    ("script", "cause", "shown"),
    [
        ("echo Your session has ended >&2; exit 255", "exit code 255", "Your session has ended\n"),
        (
            f"{PRINT_TOKEN} secret-1 | sed s,token,expirationTimestamp,",
            "not a valid ExecCredential",
            "",
        ),
    ],
)
def test_a_failed_login_is_refused_with_the_plugins_message_and_without_the_token(
    cluster, capsys, script, cause, shown
):
    with pytest.raises(Refused, match=cause) as refused:
        cluster.open(plugin(script))
    assert "secret" not in f"{refused.value} {refused.value.__cause__}"
    assert (capsys.readouterr().err, cluster.server.asked, proxies()) == (shown, [], [])


def test_a_plugin_that_hangs_times_out(cluster, monkeypatch):
    monkeypatch.setattr("lab.adapters.kubectl_proxy.LOGIN_TIMEOUT_S", 0.2)
    with pytest.raises(Unavailable, match="login plugin sh or the server did not answer"):
        cluster.open(plugin("sleep 600"))


def test_a_refused_connection_is_named(cluster, closed_port):
    with (
        cluster.open({"token": "secret-1"}, f"https://127.0.0.1:{closed_port}") as kube,
        pytest.raises(Unavailable, match="refused"),
    ):
        kube.nodes()


@pytest.mark.parametrize(
    ("user", "cause"), [({"tokenFile": "missing"}, "missing: no such file"), ({}, "no credentials")]
)
def test_a_context_that_kubectl_cannot_use_is_refused(cluster, user, cause):
    with pytest.raises(Refused, match=cause):
        cluster.open(user)


def test_a_context_whose_server_has_changed_is_refused(cluster, closed_port):
    context = cluster.context({"token": "secret-1"})
    cluster.context({"token": "secret-1"}, f"https://127.0.0.1:{closed_port}")
    with pytest.raises(Refused, match="its server changed"):
        ScopedKube(context)


def test_watch_events_arrive_at_once_and_a_killed_proxy_is_replaced(cluster):
    def stream(handler):
        handler.send_response(200)
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        line = b'{"type": "ADDED", "object": {}}\n'
        handler.wfile.write(b"%x\r\n%s\r\n" % (len(line), line))
        handler.rfile.read()

    cluster.server.routes[f"GET {NODES}"] = stream
    with cluster.open({"token": "secret-1"}) as kube:
        watch = kube.nodes_collection().watch("1")
        assert [(change, watch.close()) for change, _ in watch] == [("ADDED", None)]
        (proxy,) = proxies()
        supervisor = proxy.parent()
        proxy.kill()
        eventually(lambda: has_ended(supervisor))
        assert kube.get("/me") == {"user": "owner"}


CLIENT = """
import signal, sys
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import ScopedKube
signal.signal(signal.SIGINT, lambda *_: None)
kube = ScopedKube(Context(*sys.argv[1:]))
while True:
    print(kube.get("/me")["user"], flush=True)
    input()
"""


def test_the_proxy_prompts_on_the_terminal_is_private_survives_ctrl_c_and_exits_with_a_killed_lab(
    cluster,
):
    context = cluster.context(plugin(f'printf "Code: " >&2; read code; {PRINT_TOKEN} "$code"'))
    keyboard, terminal = pty.openpty()
    argv = [sys.executable, "-c", CLIENT, context.name, context.files, context.server]
    with subprocess.Popen(
        argv, stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
    ) as lab:
        try:
            assert lab.stderr.read(6) == b"Code: "
            os.write(keyboard, b"secret-1\n")
            assert lab.stdout.readline() == b"owner\n"
            (proxy,) = proxies(lab.pid)
            folder = next(
                Path(word.partition("=")[2]).parent
                for word in proxy.cmdline()
                if word.startswith("--unix-socket")
            )
            assert stat.S_IMODE(folder.stat().st_mode) == 0o700
            assert [
                one for one in proxy.net_connections("tcp") if one.status == psutil.CONN_LISTEN
            ] == []
            os.killpg(lab.pid, signal.SIGINT)
            os.write(keyboard, b"\n")
            assert (lab.stdout.readline(), proxies(lab.pid)) == (b"owner\n", [proxy])
        finally:
            lab.kill()
            os.close(keyboard)
            os.close(terminal)
    eventually(lambda: has_ended(proxy) and not folder.exists())
