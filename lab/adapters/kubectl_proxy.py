"""Sends API requests to an existing cluster through `kubectl proxy`.

So the lab authenticates exactly as kubectl does, and never holds a credential. The proxy listens on
a Unix socket in a folder that only this user can enter, and it exits with the process that started
it. Each process, including the watchdog, starts its own proxy.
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
from urllib3.exceptions import ClosedPoolError, HTTPError, ProtocolError

from lab.adapters.clock import SystemClock
from lab.adapters.kubeconfig import KUBECTL_TIMEOUT_S, Context, login_plugin
from lab.core.errors import Command, Refused, Unavailable

LOGIN_TIMEOUT_S = 300.0
"""A login plugin may wait for a person to sign in with a browser."""
RESTART_INTERVAL_S = 10.0
"""While the API server rejects the credentials, the proxy restarts at most this often, because each
start can run the login plugin."""
CONNECTIONS_MAX = 1024
"""The lab keeps one watch open for the lease of each node."""

_TEMP_PATH_CHARS_MAX = 70
"""The path of a Unix socket can have 103 bytes on macOS, and the lab appends about 30."""
_MESSAGE_CHARS_MAX = 300
_LOGIN_ERROR_PREFIX = "getting credentials: "
_KUBECTL_LOG_PATTERN = re.compile(
    r"(?:[IWEF]\d{4}|\d{4}/\d\d/\d\d) \d\d:\d\d:\d\d[. ].*", re.DOTALL
)
"""This matches kubectl's own log entries, which repeat the errors of requests, and can quote a
plugin's output."""


class LoginFailed(Unavailable):
    """The login plugin returned no credentials."""


class KubectlProxy:
    """Implements `lab.adapters.kube.KubeTransport` for a kubeconfig context. Get one from `shared`.

    The class is thread-safe, and restarts kubectl if that has exited.
    """

    _proxies_by_context: ClassVar[dict[Context, "KubectlProxy"]] = {}
    _proxies_lock: ClassVar = threading.RLock()

    def __init__(self, context: Context) -> None:
        self._context = context
        self._lock = threading.Lock()
        self._client_count = 0
        self._process = _ProxyProcess(context)

    @classmethod
    def shared(cls, context: Context) -> "KubectlProxy":
        """Return this process's proxy for the context. Every caller must `close` it once.

        The first caller starts the proxy, and logs in.

        Raises:
            Refused: kubectl rejects the context, or the login plugin fails.
            Unavailable: the API server does not answer.
        """
        with cls._proxies_lock:
            proxy = cls._proxies_by_context.get(context)
            if proxy is None:
                proxy = cls(context)
                try:
                    proxy._log_in()
                except BaseException:
                    proxy._process.stop()
                    raise
                cls._proxies_by_context[context] = proxy

            proxy._client_count += 1
            return proxy

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Send a request, and repeat it up to twice if the API server rejects the credentials.

        After the first 401, kubectl runs the login plugin again by itself. But it caches a token
        file or a static token, so the second 401 restarts kubectl.
        """
        for is_second_attempt in (False, True):
            process = self._ensure_process()
            try:
                response = process.request(method, target, **options)
            except (ProtocolError, ClosedPoolError, OSError):
                # A restart of kubectl breaks its connections. Only a POST is not safe to repeat.
                has_restarted = self._ensure_process() is not process
                if has_restarted and method != "POST":
                    continue
                raise

            if response.status != HTTPStatus.UNAUTHORIZED:
                return response
            response.drain_conn()
            if is_second_attempt and process.may_restart():
                self._ensure_process(replacing=process)

        return self._ensure_process().request(method, target, **options)

    def close(self) -> None:
        """Stop kubectl, unless another client still uses it."""
        with self._proxies_lock, self._lock:
            self._client_count -= 1
            if self._client_count == 0:
                del self._proxies_by_context[self._context]
                self._process.stop()

    def _log_in(self) -> None:
        """Run the login plugin now, because a prompt takes longer than a normal request may."""
        plugin = self._process.plugin
        if not plugin:
            return

        tried = f"log in to {self._context.server}"
        advice = "log in until this works: " + Command(f"kubectl {self._context.options} get nodes")
        try:
            self._process.request("GET", "/version", timeout=LOGIN_TIMEOUT_S).drain_conn()
        except LoginFailed as error:
            raise Refused(tried, error.cause, advice) from error
        except (HTTPError, OSError) as error:
            cause = (
                f"the login plugin {plugin} or the server did not answer in {LOGIN_TIMEOUT_S:g} s"
            )
            raise Unavailable(tried, cause, advice) from error

    def _ensure_process(self, replacing: "_ProxyProcess | None" = None) -> "_ProxyProcess":
        """Return the running kubectl. Start a new one if it has exited, or if it is `replacing`."""
        with self._lock:
            if self._client_count == 0:
                raise Unavailable(f"reach {self._context.server}", "the connection is closed")

            if self._process is replacing or self._process.has_exited():
                self._process.stop()
                try:
                    self._process = _ProxyProcess(self._context)
                except Refused as error:
                    # Callers retry only after `Unavailable`, and the user may still repair the
                    # kubeconfig.
                    raise Unavailable(error.tried, error.cause, error.next_step) from error
            return self._process


class _ProxyProcess:
    """Runs one `kubectl proxy` under `lab.adapters.supervisor`, which ends it with the lab.

    The proxy stays in the lab's process group, so that a login plugin can prompt on the terminal.

    Raises:
        Refused: kubectl rejects the context.
    """

    def __init__(self, context: Context) -> None:
        self.plugin = login_plugin(context)
        self._server = context.server
        self._started_s = SystemClock().now_s()
        self._was_authenticated = False

        self._socket_path = _make_private_folder() / "api.sock"
        read_end, write_end = os.pipe()
        self._keepalive = os.fdopen(write_end, "wb")
        """Closing this pipe makes the supervisor kill kubectl."""
        self._supervisor = _start_supervisor(context, self._socket_path, read_end)
        os.close(read_end)
        self._await_serving(context)

        self._pool = _UnixPool(
            "localhost", maxsize=CONNECTIONS_MAX, retries=False, path=self._socket_path
        )
        self._output_thread = threading.Thread(
            target=self._show_plugin_output, name="kubectl-proxy", daemon=True
        )
        self._output_thread.start()

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        """Return the API server's response, or raise `Unavailable` for an error of kubectl."""
        response = self._pool.urlopen(method, target, **options)

        # kubectl reports its own errors as plain text with status 500.
        is_plain_text = response.headers.get("Content-Type", "").startswith("text/plain")
        if response.status == HTTPStatus.INTERNAL_SERVER_ERROR and is_plain_text:
            raise self._kubectl_error(response.data.decode(errors="replace"))

        if response.status != HTTPStatus.UNAUTHORIZED:
            self._was_authenticated = True
        return response

    def may_restart(self) -> bool:
        """Return whether the credentials have ever worked, or `RESTART_INTERVAL_S` has passed."""
        age_s = SystemClock().now_s() - self._started_s
        return self._was_authenticated or age_s > RESTART_INTERVAL_S

    def has_exited(self) -> bool:
        return self._supervisor.poll() is not None or not self._socket_path.exists()

    def stop(self) -> None:
        """Stop kubectl, and wait until the plugin's last output is shown. This is idempotent."""
        self._keepalive.close()
        self._pool.close()
        with contextlib.suppress(subprocess.TimeoutExpired):
            self._supervisor.wait(KUBECTL_TIMEOUT_S)
        self._output_thread.join(1.0)  # A browser that the plugin started can keep the pipe open.

    def _await_serving(self, context: Context) -> None:
        stdout = self._supervisor.stdout
        assert stdout is not None
        readable, _, _ = select([stdout], [], [], KUBECTL_TIMEOUT_S)
        first_output = os.read(stdout.fileno(), 1000) if readable else b""
        if first_output.startswith(b"Starting to serve"):
            return

        self._keepalive.close()
        _, stderr = self._supervisor.communicate()
        if b"Username" in first_output:  # kubectl has prompted for a login.
            cause = "its user has no credentials"
        else:
            errors = stderr.decode(errors="replace").strip()
            cause = errors[-_MESSAGE_CHARS_MAX:] or "kubectl proxy did not start"
        advice = Command(f"kubectl {context.options} get nodes")
        raise Refused(f"use the context {context.name}", cause, advice)

    def _kubectl_error(self, text: str) -> Unavailable:
        first_line = text.strip().partition("\n")[0]
        if _LOGIN_ERROR_PREFIX not in first_line:
            return Unavailable(f"reach {self._server}", first_line[:_MESSAGE_CHARS_MAX])

        # When kubectl cannot decode the plugin's output, it can quote parts of that output.
        reason = first_line.partition(_LOGIN_ERROR_PREFIX)[2]
        reason = re.sub("decoding stdout.*", "its output is not a valid ExecCredential", reason)
        cause = f"the login plugin failed: {reason[:_MESSAGE_CHARS_MAX]}"
        return LoginFailed(f"log in to {self._server}", cause)

    def _show_plugin_output(self) -> None:
        """Copy the plugin's prompts and errors to standard error, but not to the lab's log."""
        assert self._supervisor.stdout is not None
        assert self._supervisor.stderr is not None

        previous_text = ""
        with self._supervisor.stdout, self._supervisor.stderr as stderr:
            while chunk := os.read(stderr.fileno(), 1024 * 1024):
                text = _KUBECTL_LOG_PATTERN.sub("", chunk.decode(errors="replace"))
                if not text or text == previous_text:
                    continue
                previous_text = text
                with contextlib.suppress(OSError, ValueError):
                    sys.stderr.write(text)
                    sys.stderr.flush()


def _make_private_folder() -> Path:
    is_default_too_long = len(tempfile.gettempdir()) > _TEMP_PATH_CHARS_MAX
    parent = "/tmp" if is_default_too_long else None
    return Path(tempfile.mkdtemp(prefix="cascade-lab-", dir=parent))


def _start_supervisor(context: Context, socket_path: Path, pipe: int) -> subprocess.Popen[bytes]:
    proxy = context.kubectl("proxy", f"--unix-socket={socket_path}", "--append-server-path")
    if "://" not in context.server:  # Unlike kubectl's other commands, the proxy needs a scheme.
        proxy.append(f"--server=https://{context.server}")

    supervisor = [sys.executable, "-P", "-m", "lab.adapters.supervisor"]
    return subprocess.Popen(
        [*supervisor, str(pipe), str(socket_path.parent), *proxy],
        stdin=None if os.isatty(0) else subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        env={**os.environ, **context.env},
        pass_fds=[pipe],
    )


class _UnixConnection(HTTPConnection):
    """Makes urllib3 connect to the Unix socket at `path`, instead of to a host."""

    def __init__(self, *, path: Path, **options: Any) -> None:
        super().__init__(**options)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.connect(str(self._path))
        self.sock.settimeout(urllib3.Timeout.resolve_default_timeout(self.timeout))


class _UnixPool(urllib3.HTTPConnectionPool):
    ConnectionCls = _UnixConnection
