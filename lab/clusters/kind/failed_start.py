"""Finds out why kind cannot create a cluster, so that the error names the cause.

There are three causes, each with its own source: a kubelet keeps exiting (its journal), a node has
stopped (its console), or one of kind's commands has failed (kind's output). These texts are long,
so this module cuts them down to the lines that matter.
"""

import contextlib
import re
import threading
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future
from pathlib import Path

from lab.core.errors import LabError
from lab.core.nodes import Nodes

KUBELET_EXITS_MAX = 6
"""Chosen: a healthy kubelet may exit once or twice while its cgroups appear, and a broken one exits
every 1 to 3 s."""

KUBELET_POLL_S = 4.0
"""Chosen: the nodes boot meanwhile, and need the CPU."""

KUBELET_JOURNAL_SCRIPT = f"""
[ "$(systemctl show --property=NRestarts --value kubelet)" -ge {KUBELET_EXITS_MAX} ] || exit 0
journalctl --unit=kubelet --output=cat --no-pager | grep -v '^I[0-9]' | tail -n 1000
"""
"""This script prints the journal of an often restarted kubelet, without its info messages."""

LINES_SHOWN_MAX = 12
"""kubeadm's error and its advice fit into this many lines."""

_RUNTIME_NOT_STARTED = "validate service connection"
"""The kubelet exits with this error until the runtime listens. A node with dockerd first imports
its images, which can take a minute."""

# Kubernetes' programs log with klog, whose lines start with level and date: "E0104 ...] message".
_KLOG_ERROR = re.compile(r"^[EF]\d{4} [^\]]*\] (.*)", re.MULTILINE)
_KLOG_INFO = re.compile(r"^(?:Command Output: )?I\d{4} .*$", re.MULTILINE)

_KUBELET_EXIT = re.compile(r"^kubelet\.service: \w+ process exited.*\n?", re.MULTILINE)
_GO_STACK_FRAME = re.compile(r"^.*\n\t\S+\.(?:go|s):\d+.*$", re.MULTILINE)
_KIND_ERROR = re.compile(r"^ERROR: (.*)", re.MULTILINE)
_DOCKER_RUN_OPTIONS = re.compile(r'(command "docker run --name \S+) .*(" failed)')


@contextlib.contextmanager
def watch_kubelets(
    nodes: Nodes, names: Sequence[str], on_failure: Callable[[], None]
) -> Iterator[Future[str]]:
    """Watch the kubelets of the named nodes in a thread while the block runs.

    If a kubelet keeps exiting, the yielded future gets its error, and then `on_failure` is called.
    """
    failure = Future[str]()
    block_ended = threading.Event()

    def watch() -> None:
        while not block_ended.wait(KUBELET_POLL_S):
            for name in names:
                if cause := _why_kubelet_fails(nodes, name):
                    failure.set_result(cause)
                    on_failure()
                    return

    watcher = threading.Thread(target=watch, name="watch the kubelets", daemon=True)
    watcher.start()
    try:
        yield failure
    finally:
        block_ended.set()
        watcher.join()


def _why_kubelet_fails(nodes: Nodes, name: str) -> str | None:
    try:
        journal = nodes.run(name, ["sh", "-c", KUBELET_JOURNAL_SCRIPT]).output
    except LabError:  # The node has not started yet.
        return None

    errors = [error for error in kubelet_exit_errors(journal) if _RUNTIME_NOT_STARTED not in error]
    if len(errors) < KUBELET_EXITS_MAX:
        return None
    return f"the kubelet of {name} keeps exiting: {errors[-1]}"


def kubelet_exit_errors(journal: str) -> list[str]:
    """Return for each exit in a kubelet's journal the last error before it, or the last line."""
    *ended_lives, _current_life = _KUBELET_EXIT.split(journal)

    errors = []
    for text in ended_lives:
        lines = _KLOG_ERROR.findall(text) or _last_relevant_lines(text)
        errors.append(lines[-1] if lines else "it logged nothing")
    return errors


def kind_error(output: str) -> str:
    """Return the error in kind's output with the end of its details, or "" if there is none."""
    match = _KIND_ERROR.search(output)
    if not match:
        return ""

    headline = _DOCKER_RUN_OPTIONS.sub(r"\1 ...\2", match[1])
    details = _last_relevant_lines(output[match.end() :])
    return "\n".join([headline, *details])


def stopped_node_error(name: str, logs_folder: Path) -> str:
    """Return the last output of a stopped node, from the folder that `kind export logs` wrote."""
    lines = [f"the node {name} has stopped"]

    console_log = logs_folder / name / "serial.log"
    if console_log.exists():
        lines += _last_relevant_lines(console_log.read_text(errors="replace"))
    return "\n".join(lines)


def _last_relevant_lines(output: str) -> list[str]:
    """Return the end of the output, without stack traces, info messages and empty lines."""
    without_stack = _GO_STACK_FRAME.sub("", output)
    without_info = _KLOG_INFO.sub("", without_stack)
    lines = [line.strip() for line in without_info.splitlines() if line.strip()]
    return lines[-LINES_SHOWN_MAX:]
