"""These tests run the Docker client against a mock engine on loopback."""

import gc
import json
import time

import pytest
from adapter_fakes import web
from docker.utils.socket import frames_iter

from lab.adapters.clock import SystemClock
from lab.adapters.docker import AGENT_CONTAINER, AGENT_IMAGE, AGENT_VOLUME, Docker
from lab.agent import nodes, undo
from lab.core.errors import Refused, Unavailable

API = "/v1.41"


def container(name, role="worker", state="running", mounts=(), network="lab"):
    labels = {"io.x-k8s.kind.cluster": "cascade-lab", "io.x-k8s.kind.role": role}
    networks = {"Networks": {network: {"IPAddress": "198.18.1.2"}}}
    common = {
        "Labels": labels,
        "State": state,
        "Image": "node:1",
        "Mounts": list(mounts),
        "NetworkSettings": networks,
    }
    return {"Id": f"id-{name}", "Names": [f"/{name}"], **common}


@pytest.fixture
def engine():
    with web() as state:
        state.routes |= {
            "GET /version": (200, {"ApiVersion": "1.41", "Version": "20.10"}),
            f"GET {API}/version": (200, {"ApiVersion": "1.41", "Version": "20.10"}),
            f"GET {API}/networks": (200, [{"Name": "lab"}]),
        }
        yield state


@pytest.fixture
def docker(engine):
    docker = Docker(f"tcp://127.0.0.1:{engine.port}")
    yield docker
    docker.close()


def inspected(engine, **found):
    engine.routes[f"GET {API}/containers/n1/json"] = (200, found)


def test_nodes_are_the_clusters_containers_by_name(engine, docker):
    engine.routes[f"GET {API}/containers/json"] = (
        200,
        [container("n2", state="exited"), container("n1", "control-plane")],
    )
    assert [(node.name, node.id, node.role, node.state) for node in docker.nodes()] == [
        ("n1", "id-n1", "control-plane", "running"),
        ("n2", "id-n2", "worker", "exited"),
    ]
    assert json.loads(engine.asked[-2][2]["filters"]) == {
        "label": ["io.x-k8s.kind.cluster=cascade-lab"]
    }


def test_a_cluster_of_the_same_name_on_another_network_is_not_the_labs(engine, docker):
    engine.routes[f"GET {API}/containers/json"] = (
        200,
        [container("n1"), container("n2", network="kind")],
    )
    assert [node.name for node in docker.nodes()] == ["n1"]
    assert [node.name for node in docker.foreign_nodes()] == ["n2"]
    assert docker.node_addresses() == {"n1": "198.18.1.2"}


@pytest.mark.parametrize(("cores", "quota"), [(0.25, 25_000), (2, 200_000), (0, -1)])
def test_a_cap_is_a_quota_of_the_kernels_period(engine, docker, cores, quota):
    engine.routes[f"POST {API}/containers/n1/update"] = (200, {})
    docker.cap("n1", cores)
    assert json.loads(engine.bodies[-1]) == {"CpuPeriod": 100_000, "CpuQuota": quota}


def test_the_same_cap_in_a_longer_period_is_a_larger_quota(engine, docker):
    engine.routes[f"POST {API}/containers/n1/update"] = (200, {})
    docker.cap("n1", 0.25, 0.5)
    assert json.loads(engine.bodies[-1]) == {"CpuPeriod": 500_000, "CpuQuota": 125_000}


def test_the_cpu_weight_is_passed_on_unchanged(engine, docker):
    engine.routes[f"POST {API}/containers/n1/update"] = (200, {})
    docker.set_cpu_weight("n1", 8192)
    assert json.loads(engine.bodies[-1]) == {"CpuShares": 8192}


def frame(text):
    return b"\x01\0\0\0" + len(text).to_bytes(4, "big") + text


def test_an_exec_runs_until_its_input_is_closed(engine, docker):
    said = []

    def converse(handler):
        handler.send_response(101)
        handler.end_headers()
        while line := handler.rfile.readline():
            said.append(line)
            handler.wfile.write(frame(b"heard " + line))
        said.append("closed")
        handler.close_connection = True

    engine.routes |= {
        f"POST {API}/containers/n1/exec": (201, {"Id": "e1"}),
        f"POST {API}/exec/e1/start": converse,
    }
    engine.routes[f"GET {API}/exec/e1/json"] = (200, {"Running": True})
    line, program = docker.exec_attached("n1", ["cat"])
    assert docker.exec_is_running(program)
    gc.collect()  # the client must not close the connection with the response that it came from
    line.sendall(b"one\n")
    assert next(frames_iter(line, tty=False)) == (1, b"heard one\n")
    line.close()
    until_s = time.monotonic() + 5
    while "closed" not in said and time.monotonic() < until_s:
        SystemClock().sleep(0.01)
    assert said == [b"one\n", "closed"]


@pytest.fixture
def agent_of(engine):
    """Set up an engine with these node agent containers and the newest agent image."""
    labels = {"app.kubernetes.io/part-of": "cascade-lab"}

    def made(*there, sessions=None, volume_labels=labels, parent="/cascadelab", driver="cgroupfs"):
        found = [
            {"Id": "old", "State": state, "ImageID": image, "Mounts": [{"Name": volume}]}
            for state, image, volume in there
        ]
        engine.routes |= {
            f"GET {API}/images/{AGENT_IMAGE}/json": (200, {"Id": "new"}),
            f"GET {API}/containers/json": (200, found),
            f"GET {API}/containers/old/json": (
                200,
                {"ExecIDs": sessions, "HostConfig": {"CgroupParent": parent}},
            ),
            f"DELETE {API}/containers/old": (204, b""),
            f"GET {API}/info": (200, {"DockerRootDir": "/data", "CgroupDriver": driver}),
            f"POST {API}/volumes/create": (201, {"Name": AGENT_VOLUME, "Labels": volume_labels}),
            f"POST {API}/containers/create": (201, {"Id": "made"}),
            f"POST {API}/containers/made/start": (204, b""),
        }

    return made


def changes(engine):
    return [path.removeprefix(API) for method, path, _ in engine.asked if method != "GET"]


START = ["/volumes/create", "/containers/create", "/containers/made/start"]


@pytest.mark.parametrize(
    ("there", "sessions", "changed"),
    [
        ([], None, START),
        ([("running", "new", AGENT_VOLUME)], None, []),
        ([("running", "old", AGENT_VOLUME)], None, ["/containers/old", *START]),
        (
            [("running", "new", "")],
            None,
            ["/containers/old", *START],
        ),  # an earlier version's, with a folder of the caller
        ([("running", "old", "")], ["a run"], []),
        ([("exited", "new", AGENT_VOLUME)], None, ["/containers/old", *START]),
    ],
)
def test_an_outdated_node_agent_is_replaced_unless_it_is_in_use(
    engine, docker, agent_of, there, sessions, changed
):
    agent_of(*there, sessions=sessions)
    assert docker.ensure_agent() == AGENT_CONTAINER
    assert changes(engine) == changed


@pytest.mark.parametrize(
    ("driver", "parent"), [("cgroupfs", "/cascadelab"), ("systemd", "cascadelab.slice")]
)
def test_a_node_agent_outside_the_labs_cgroup_is_replaced_by_one_inside(
    engine, docker, agent_of, driver, parent
):
    agent_of(("running", "new", AGENT_VOLUME), parent="", driver=driver)
    docker.ensure_agent()
    assert json.loads(engine.bodies[-2])["HostConfig"]["CgroupParent"] == parent


def test_the_node_agent_mounts_no_folder_of_the_caller(engine, docker, agent_of):
    agent_of()
    docker.ensure_agent()
    settings = json.loads(engine.bodies[-2])["HostConfig"]
    assert (settings["PidMode"], settings["UsernsMode"]) == ("host", "host")
    assert settings["Binds"] == [
        f"{AGENT_VOLUME}:{undo.UNDO_DIR}",
        f"/data/containers:{nodes.DOCKER_CONTAINERS_DIR}:ro",
        "/sys/fs/cgroup:/sys/fs/cgroup",
    ]


def test_a_foreign_volume_with_the_agent_s_name_is_refused(engine, docker, agent_of):
    agent_of(volume_labels=None)
    with pytest.raises(Refused, match="somebody else has one with this name"):
        docker.ensure_agent()
    assert changes(engine) == START[:1]


@pytest.mark.parametrize(("state", "pauses"), [("running", 1), ("paused", 0)])
def test_pause_is_idempotent(engine, docker, state, pauses):
    inspected(engine, State={"Status": state})
    engine.routes[f"POST {API}/containers/n1/pause"] = (204, b"")
    docker.pause("n1")
    assert [method for method, _, _ in engine.asked].count("POST") == pauses


def test_leftovers_are_listed_by_name(engine, docker):
    mounts = [{"Type": "volume", "Name": "v1"}, {"Type": "bind"}]
    engine.routes |= {
        f"GET {API}/containers/json": (200, [container("n1", mounts=mounts)]),
        f"GET {API}/volumes": (200, {"Volumes": None}),
    }
    assert docker.leftovers() == ["container n1", "network lab", "volume v1"]


def test_a_container_that_is_not_there_is_unavailable(docker):
    with pytest.raises(Unavailable, match="not found"):
        docker.inspect("n1")


def test_a_missing_engine_is_reported_with_a_fix():
    with web() as gone:
        port = gone.port
    with pytest.raises(Refused, match="lab doctor"):
        Docker(f"tcp://127.0.0.1:{port}")


def test_a_long_error_of_the_engine_keeps_its_cause(engine, docker, agent_of):
    agent_of()
    message = "failed to create task for container: " * 10 + "cpu.weight: no such file or directory"
    engine.routes[f"POST {API}/containers/made/start"] = (500, {"message": message})
    with pytest.raises(Unavailable) as failed:
        docker.ensure_agent()
    assert (failed.value.cause, failed.value.next_step) == (message, "lab doctor")


@pytest.mark.parametrize(("code", "offered"), [(0, True), (1, False), (127, None)])
def test_a_device_is_looked_for_in_a_container_that_is_removed(
    engine, docker, agent_of, code, offered
):
    agent_of()
    engine.routes |= {
        f"POST {API}/containers/made/wait": (200, {"StatusCode": code}),
        f"DELETE {API}/containers/made": (204, b""),
    }
    assert docker.offers_device("/dev/kmsg") is offered
    assert engine.asked[-1][:2] == ("DELETE", f"{API}/containers/made")


def test_no_device_is_looked_for_without_an_image(engine, docker):
    engine.routes[f"GET {API}/images/{AGENT_IMAGE}/json"] = (
        404,
        {"message": f"No such image: {AGENT_IMAGE}"},
    )
    assert docker.offers_device("/dev/kmsg") is None
    assert changes(engine) == []
