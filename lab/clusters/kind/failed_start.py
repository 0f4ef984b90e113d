"""Finds out why kind cannot create a cluster: a kubelet keeps exiting, a node has stopped, or a command of kind has failed."""

import contextlib
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from pathlib import Path

from lab.core.errors import LabError
from lab.core.nodes import Nodes

KUBELET_EXITS_MAX = 6
"""Chosen: a healthy kubelet may exit once or twice while its cgroups appear, and a broken one exits every 1 to 3 s."""
KUBELET_POLL_S = 4.0
"""Chosen: the nodes boot meanwhile, and need the CPU."""
KUBELET_JOURNAL_SCRIPT = f"""
[ "$(systemctl show --property=NRestarts --value kubelet)" -ge {KUBELET_EXITS_MAX} ] || exit 0
journalctl --unit=kubelet --output=cat --no-pager | grep -v '^I[0-9]' | tail -n 1000
"""
"""This script prints the journal of a kubelet that has often been restarted, without its info messages."""
LINES_SHOWN_MAX = 12
"""kubeadm's error and its advice fit into this many lines."""

_KUBELET_EXIT = re.compile(r"^kubelet\.service: \w+ process exited.*\n?", re.MULTILINE)
_KLOG_ERROR = re.compile(r"^[EF]\d{4} [^\]]*\] (.*)", re.MULTILINE)
_RUNTIME_NOT_STARTED = "validate service connection"
"""The kubelet exits with this error until the runtime listens. A node with dockerd first imports its images, which can take a minute."""
_GO_STACK_FRAME = re.compile(r"^.*\n\t\S+\.(?:go|s):\d+.*$", re.MULTILINE)
_KLOG_INFO = re.compile(r"^(?:Command Output: )?I\d{4} .*$", re.MULTILINE)
_DOCKER_OPTIONS = re.compile(r'(command "docker run --name \S+) .*(" failed)')


@contextlib.contextmanager
def watch_kubelets(nodes: Nodes, names: Sequence[str], on_failure: Callable[[], None]) -> Iterator[Future[str]]:
    """Watch the kubelets while the block runs, and call `on_failure` if one keeps exiting. The yielded future then has its error."""
    failure, done = Future[str](), threading.Event()

    def watch() -> None:
        while not done.wait(KUBELET_POLL_S):
            if cause := next(filter(None, (_why_kubelet_fails(nodes, name) for name in names)), None):
                failure.set_result(cause)
                on_failure()
                return

    watcher = threading.Thread(target=watch, name="watch the kubelets", daemon=True)
    watcher.start()
    try:
        yield failure
    finally:
        done.set()
        watcher.join()


def _why_kubelet_fails(nodes: Nodes, name: str) -> str | None:
    try:
        journal = nodes.run(name, ["sh", "-c", KUBELET_JOURNAL_SCRIPT]).output
    except LabError:  # The node has not started yet.
        return None
    errors = [error for error in kubelet_exit_errors(journal) if _RUNTIME_NOT_STARTED not in error]
    return f"the kubelet of {name} keeps exiting: {errors[-1]}" if len(errors) >= KUBELET_EXITS_MAX else None


def kubelet_exit_errors(journal: str) -> list[str]:
    """Return the last error before each exit in a kubelet's journal, or the last line if it logged no error."""
    before_each_exit = _KUBELET_EXIT.split(journal)[:-1]
    return [(_KLOG_ERROR.findall(text) or _last_lines(text) or ["it logged nothing"])[-1] for text in before_each_exit]


def kind_error(output: str) -> str:
    """Return the error in kind's output, without kubeadm's debug messages and stack trace; "" if there is none."""
    error = re.search(r"^ERROR: (.*)", output, re.MULTILINE)
    if not error:
        return ""
    return "\n".join([_DOCKER_OPTIONS.sub(r"\1 ...\2", error[1]), *_last_lines(output[error.end() :])])


def stopped_node_error(name: str, logs: Path) -> str:
    """Return the last output of a node that has stopped, from the folder that `kind export logs` wrote."""
    console = logs / name / "serial.log"
    lines = _last_lines(console.read_text(errors="replace")) if console.exists() else []
    return "\n".join([f"the node {name} has stopped", *lines])


def _last_lines(output: str) -> list[str]:
    lines = _KLOG_INFO.sub("", _GO_STACK_FRAME.sub("", output)).splitlines()
    return [line.strip() for line in lines if line.strip()][-LINES_SHOWN_MAX:]
