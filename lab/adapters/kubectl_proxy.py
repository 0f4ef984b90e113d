"""Sends API requests through `kubectl proxy`, so that the lab authenticates exactly as kubectl does and never holds a credential.

The proxy listens on a Unix socket in a folder that only this user can enter, and it exits with the process that started it. Each process,
including the watchdog, starts its own proxy.
"""

import contextlib
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
from http import HTTPStatus
from pathlib import Path
from select import select
from typing import Any, ClassVar

import urllib3
from urllib3.connection import HTTPConnection

from lab.adapters.clock import SystemClock
from lab.adapters.kubeconfig import KUBECTL_TIMEOUT_S, Context, login_plugin
from lab.core.errors import Refused, Unavailable

LOGIN_TIMEOUT_S = 300.0
"""A login plugin may wait for a person to sign in with a browser."""
RESTART_INTERVAL_S = 10.0
"""While the API server rejects the credentials, the proxy restarts at most this often, because each start can run the login plugin."""
CONNECTIONS_MAX = 1024
"""The lab keeps one watch open for the lease of each node."""
_TEMP_PATH_MAX = 70
"""The path of a Unix socket can have 103 bytes on macOS, and the lab appends about 30."""
_KUBECTL_LOG_PATTERN = re.compile(r"(?:[IWEF]\d{4}|\d{4}/\d\d/\d\d) \d\d:\d\d:\d\d[. ].*", re.DOTALL)
"""This matches kubectl's own log entries. They repeat the errors of requests, and they can quote a plugin's output."""
_LOGIN_ERROR_PREFIX = "getting credentials: "


class LoginFailed(Unavailable):
    """The login plugin returned no credentials."""


class KubectlProxy:
    """Implements `lab.adapters.kube.Transport` for a kubeconfig context. It is thread-safe, and restarts kubectl if that has exited."""

    _proxies_by_context: ClassVar[dict[Context, "KubectlProxy"]] = {}
    _proxies_lock: ClassVar = threading.RLock()

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._users = 0
        self._process = _ProxyProcess(context)

    @classmethod
    def shared(cls, context: Context) -> "KubectlProxy":
        """Return this process's proxy for the context. The first caller starts it and logs in; every caller closes it once.

        Raises:
            Refused: kubectl rejects the context, or the login plugin fails.
            Unavailable: the API server does not answer.
        """
        with cls._proxies_lock:
            if context not in cls._proxies_by_context:
                proxy = cls(context)
                with contextlib.ExitStack() as on_error:
                    on_error.callback(proxy._process.stop)
                    proxy._log_in()
                    on_error.pop_all()
                cls._proxies_by_context[context] = proxy
            cls._proxies_by_context[context]._users += 1
            return cls._proxies_by_context[context]

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Send a request, and repeat it up to twice if the API server rejects the credentials.

        After a 401, kubectl runs the login plugin again by itself. It caches a token file or a static token, so the second 401 restarts it.
        """
        for restart in (False, True):
            process = self._ensure_process()
            try:
                response = process.request(method, target, **options)
            except (urllib3.exceptions.ProtocolError, urllib3.exceptions.ClosedPoolError, OSError):
                if process is self._ensure_process() or method == "POST":  # Only a POST is not safe to repeat.
                    raise
                continue
            if response.status != HTTPStatus.UNAUTHORIZED:
                return response
            response.drain_conn()
            if restart and (process.was_authenticated or SystemClock().now_s() - process.started_s > RESTART_INTERVAL_S):
                self._ensure_process(replacing=process)
        return self._ensure_process().request(method, target, **options)

    def close(self) -> None:
        """Stop kubectl if no other client uses it."""
        with self._proxies_lock, self._lock:
            self._users -= 1
            if not self._users:
                del self._proxies_by_context[self._context]
                self._process.stop()

    def _log_in(self) -> None:
        """Run the login plugin now, because a prompt takes longer than the timeout of a normal request."""
        if not (plugin := self._process.plugin):
            return
        tried, hint = f"log in to {self._context.server}", f"log in until this works: kubectl {self._context.options} get nodes"
        try:
            self._process.request("GET", "/version", timeout=LOGIN_TIMEOUT_S).drain_conn()
        except LoginFailed as error:
            raise Refused(tried, error.cause, hint) from error
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise Unavailable(tried, f"the login plugin {plugin} or the server did not answer in {LOGIN_TIMEOUT_S:g} s", hint) from error

    def _ensure_process(self, replacing: "_ProxyProcess | None" = None) -> "_ProxyProcess":
        with self._lock:
            if not self._users:
                raise Unavailable(f"reach {self._context.server}", "the connection is closed")
            if self._process is replacing or self._process.has_exited():
                self._process.stop()
                try:
                    self._process = _ProxyProcess(self._context)
                except Refused as error:  # Callers retry only after `Unavailable`, and the user may still repair the kubeconfig.
                    raise Unavailable(error.tried, error.cause, error.next_step) from error
            return self._process


class _ProxyProcess:
    """Runs one `kubectl proxy`. It stays in the lab's process group, so that a login plugin can prompt on the terminal."""

    def __init__(self, context: Context) -> None:
        self.plugin = login_plugin(context)
        self.started_s = SystemClock().now_s()
        self.was_authenticated = False
        self._server = context.server
        folder = tempfile.mkdtemp(prefix="cascade-lab-", dir="/tmp" if len(tempfile.gettempdir()) > _TEMP_PATH_MAX else None)
        self._path = path = Path(folder) / "api.sock"
        read_end, write_end = os.pipe()
        self._keepalive = os.fdopen(write_end, "wb")
        kubectl = context.kubectl("proxy", f"--unix-socket={path}", "--append-server-path")
        if "://" not in context.server:  # Unlike the other kubectl commands, the proxy requires a scheme.
            kubectl.append(f"--server=https://{context.server}")
        self._child = subprocess.Popen(
            [sys.executable, "-P", "-m", "lab.adapters.supervisor", str(read_end), folder, *kubectl],
            stdin=None if os.isatty(0) else subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, **context.env},
            pass_fds=[read_end],
        )
        os.close(read_end)
        stdout = self._child.stdout
        assert stdout is not None
        first = os.read(stdout.fileno(), 1000) if select([stdout], [], [], KUBECTL_TIMEOUT_S)[0] else b""
        if not first.startswith(b"Starting to serve"):
            self._keepalive.close()
            errors = self._child.communicate()[1].decode(errors="replace").strip()[-300:]
            cause = "its user has no credentials" if b"Username" in first else errors or "kubectl proxy did not start"
            raise Refused(f"use the context {context.name}", cause, f"kubectl {context.options} get nodes")
        self._pool = _UnixPool("localhost", maxsize=CONNECTIONS_MAX, retries=False, path=path)
        self._relay = threading.Thread(target=self._show_plugin_output, name="kubectl-proxy", daemon=True)
        self._relay.start()

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Return the API server's response. kubectl reports its own errors as plain text with status 500, which raises `Unavailable`."""
        response = self._pool.urlopen(method, target, **options)
        if response.status == HTTPStatus.INTERNAL_SERVER_ERROR and response.headers.get("Content-Type", "").startswith("text/plain"):
            message = response.data.decode(errors="replace").strip().partition("\n")[0]
            if _LOGIN_ERROR_PREFIX not in message:
                raise Unavailable(f"reach {self._server}", message[:300])
            # When kubectl cannot decode the plugin's output, it can quote parts of that output.
            reason = re.sub("decoding stdout.*", "its output is not a valid ExecCredential", message.partition(_LOGIN_ERROR_PREFIX)[2])
            raise LoginFailed(f"log in to {self._server}", f"the login plugin failed: {reason[:300]}")
        self.was_authenticated |= response.status != HTTPStatus.UNAUTHORIZED
        return response

    def has_exited(self) -> bool:
        return self._child.poll() is not None or not self._path.exists()

    def stop(self) -> None:
        """Stop kubectl, and wait until the plugin's last output is shown. Calling it again does nothing."""
        self._keepalive.close()
        self._pool.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._child.wait(KUBECTL_TIMEOUT_S)
        self._relay.join(1.0)  # A browser that the plugin has started can keep the pipe open.

    def _show_plugin_output(self) -> None:
        """Copy the plugin's prompts and errors to standard error. They stay out of the lab's log, and direct repeats are dropped."""
        assert self._child.stdout is not None
        assert self._child.stderr is not None
        previous = ""
        with self._child.stdout, self._child.stderr as stderr:
            while chunk := os.read(stderr.fileno(), 1 << 20):
                if (text := _KUBECTL_LOG_PATTERN.sub("", chunk.decode(errors="replace"))) not in ("", previous):
                    previous = text
                    with contextlib.suppress(OSError, ValueError):
                        sys.stderr.write(text)
                        sys.stderr.flush()


class _UnixConnection(HTTPConnection):
    def __init__(self, *, path: Path, **options: Any) -> None:
        super().__init__(**options)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(str(self._path))
        self.sock.settimeout(urllib3.Timeout.resolve_default_timeout(self.timeout))


class _UnixPool(urllib3.HTTPConnectionPool):
    ConnectionCls = _UnixConnection
