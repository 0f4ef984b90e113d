"""Tests the script that runs several agents in one container, with a fake agent that records its arguments."""

import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from lab.core.agents import GossipMember, parse_member_name
from lab.core.paths import project
from tests.support.fakes import eventually

SCRIPT = project() / "manifests" / "factors" / "many-agents" / "agents.sh"
WITHIN_S = 30.0


class Pod:
    """Represents the running script."""

    def __init__(self, folder: Path, agents: int) -> None:
        self.folder = folder
        consul = folder / "consul"
        consul.write_text(
            f'#!/bin/sh\nsleep 600 &\ntrap "echo farewell >> {folder}/farewells; kill $!; exit 0" TERM\necho "$$ $@" >> '
            f"{folder}/calls\nwait\n"
        )
        consul.chmod(0o755)
        (folder / "data").mkdir()
        env = {
            **os.environ,
            "AGENTS": str(agents),
            "POD_NAME": "app-x2vqz",
            "DATA": str(folder / "data"),
            "PAUSE_S": "0.05",
            "APART_S": "0.05",
        }
        argv = [
            "/bin/sh",
            str(SCRIPT),
            str(consul),
            "agent",
            "-node=app-x2vqz",
            '-hcl=service { name = "app" }',
            "-config-file=/etc/gossip/gossip.json",
        ]
        self.process = subprocess.Popen(argv, env=env, start_new_session=True)

    def calls(self, least: int) -> list[list[str]]:
        """Wait for this number of agent starts, and return their command lines."""
        path = self.folder / "calls"
        eventually(lambda: path.exists() and path.read_text().count("\n") >= least)
        return [line.split() for line in path.read_text().splitlines()]


@pytest.fixture
def pod(tmp_path: Path) -> Iterator[Pod]:
    pod = Pod(tmp_path, 3)
    yield pod
    if pod.process.poll() is None:
        os.killpg(pod.process.pid, signal.SIGKILL)
    pod.process.wait()


def last(call: list[str], flag: str) -> str:
    """Return the value of a flag. As in Consul, the last occurrence counts."""
    return [word.partition("=")[2] for word in call if word.startswith(f"-{flag}=")][-1]


def names(calls: list[list[str]]) -> set[GossipMember]:
    return {parse_member_name(last(call, "node")) for call in calls}


def test_each_agent_has_its_own_name_folder_and_ports(pod: Pod) -> None:
    calls = pod.calls(3)
    assert names(calls) == {GossipMember("app-x2vqz", slot, 0) for slot in (1, 2, 3)}
    assert {last(call, "serf-lan-port") for call in calls} == {"10000", "11000", "12000"}
    assert {last(call, "data-dir") for call in calls} == {
        str(pod.folder / "data" / str(slot)) for slot in (1, 2, 3)
    }
    ports = {" ".join(call).rpartition("-hcl=")[2] for call in calls}
    assert ports == {f"ports {{ dns = -1, http = {port} }}" for port in (8500, 8501, 8502)}
    assert all("-config-file=/etc/gossip/gossip.json" in call for call in calls)


def test_only_the_first_agent_registers_the_app_service(pod: Pod) -> None:
    service = {
        parse_member_name(last(call, "node")).slot: " ".join(call)
        .partition("-hcl=service ")[2]
        .partition("}")[0]
        for call in pod.calls(3)
    }
    assert service == {1: '{ name = "app" ', 2: '{ name = "more" ', 3: '{ name = "more" '}


def test_dead_agent_is_replaced_with_a_new_name_and_address(pod: Pod) -> None:
    first = next(call for call in pod.calls(3) if last(call, "node").endswith("-a2-0"))
    os.kill(int(first[0]), signal.SIGKILL)
    second = pod.calls(4)[-1]
    assert parse_member_name(last(second, "node")) == GossipMember("app-x2vqz", 2, 1)
    assert last(second, "serf-lan-port") == "11001"
    assert last(second, "data-dir") == last(first, "data-dir")


def test_sigterm_is_forwarded_to_each_agent_and_awaited(pod: Pod) -> None:
    agents = [psutil.Process(int(call[0])) for call in pod.calls(3)]
    pod.process.terminate()
    assert pod.process.wait(WITHIN_S) == 0
    assert not [agent for agent in agents if agent.is_running()]
    assert (pod.folder / "farewells").read_text(encoding="utf-8").split() == ["farewell"] * 3
    assert len(pod.calls(3)) == 3
