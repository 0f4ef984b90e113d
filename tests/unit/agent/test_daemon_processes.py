"""Runs the coordinator, its relay and two agents as real processes on loopback, from nothing but the files of the agent's ConfigMap."""

import contextlib
import os
import shutil
import signal
import socket
import subprocess
import sys
import threading

import pytest

from lab.adapters.rpc_client import RpcClient
from lab.agent.commands import Handlers
from lab.clusters.existing.cluster import Agents
from lab.core.errors import Unavailable
from lab.core.nodes import Nodes
from lab.core.paths import project
from tests.support.fakes import eventually

pytestmark = pytest.mark.slow

NODES = ("core", "one")


@pytest.fixture
def installed(tmp_path_factory):
    """Yield the nodes, the processes by role, and the parent of the undo folders. The relay stands for `kubectl exec`."""
    folder = tmp_path_factory.mktemp("a")
    shutil.copytree(
        project() / "lab/agent", folder / "agent", ignore=shutil.ignore_patterns("__pycache__")
    )
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    env = {
        "TOKEN": "secret",
        "POD_IP": "127.0.0.1",
        "PORT": str(port),
        "COORDINATOR": f"127.0.0.1:{port}",
        "SOCKET": "socket",
    }
    with contextlib.ExitStack() as stack:

        def start(*args, **more):
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
            process = stack.enter_context(
                subprocess.Popen(
                    [sys.executable, "-S", "-m", *args], cwd=folder, env=env | more, **pipes
                )
            )
            stack.callback(process.kill)
            return process

        start("agent.coordinator")
        eventually(lambda: accepts(port))
        daemons = [
            start("agent.daemon", NODE_NAME=node, LAB_AGENT_FOLDER=str(folder / node))
            for node in NODES
        ]
        relay = start("agent.coordinator", "relay")
        client = RpcClient(relay.stdin.write)
        reader = threading.Thread(target=lambda: [client.feed(line) for line in relay.stdout])
        reader.start()
        stack.callback(reader.join)
        stack.callback(relay.kill)

        def send_each(requests, _):
            return [
                client.submit({"to": node, **request}).result(60)
                for node, request in requests.items()
            ]

        nodes = Nodes(Agents(send_each, "core", NODES), lambda: {node: node for node in NODES})
        eventually(lambda: all_connected(nodes))
        yield nodes, {"relay": [relay], "agents": daemons}, folder


def accepts(port):
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


def all_connected(nodes):
    with contextlib.suppress(Unavailable):
        return not nodes.runs("lab-none")


@pytest.mark.parametrize("terminated", ["relay", "agents"])
def test_commands_are_executed_or_denied_and_faults_are_undone_when_either_side_exits(
    installed, terminated
):
    nodes, processes, folder = installed
    assert 0 < nodes.machine_cpu().idle_s < nodes.machine_cpu().all_s
    assert [argv.split()[-1] for argv, _ in nodes.agent_process_tree().values()] == ["agent.daemon"]
    nodes.acquire_client_lock()
    with pytest.raises(Unavailable, match="not allowed"):
        nodes.send(Handlers.load_text, "machine")

    name, undo = f"lab-test-daemon-{os.getpid()}", []
    with subprocess.Popen(
        ["sh", "-c", "read -r _", name], stdin=subprocess.PIPE, start_new_session=True
    ) as script:
        nodes.recording_copy(undo).end(name)
        nodes.register_undo("run/0", undo, 3600)
        assert len(list(folder.glob("*/*.json"))) == len(NODES)
        assert eventually(lambda: nodes.runs(name))
        for process in processes[terminated]:
            process.terminate()
        assert script.wait(60) == -signal.SIGKILL
    eventually(lambda: not list(folder.glob("*/*.json")))
