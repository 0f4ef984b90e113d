"""These tests cover which engine the lab selects, and how it explains an unusable one."""

import json
import socket
from hashlib import sha256

import pytest

from lab.adapters import engine_products
from lab.adapters.engine_address import Address, address
from lab.clusters.kind import engine, obstacles
from lab.clusters.kind.obstacles import find_engine_obstacle, why_engine_unsupported
from lab.core.errors import Refused
from tests.support.fakes import FakeProgress
from tests.support.mock_engine import DOCKER, INFO, PODMAN, MockEngine, served


@pytest.fixture(autouse=True)
def _bare(monkeypatch, tmp_path):
    """Fake a machine with neither a docker command nor a dockerd."""
    monkeypatch.setattr(obstacles.shell, "which", lambda _: None)
    monkeypatch.setattr(obstacles, "DOCKERD_PID_FILE", tmp_path / "docker.pid")
    monkeypatch.setattr(obstacles.sys, "platform", "linux")
    monkeypatch.setattr(engine_products, "APPLICATIONS", tmp_path / "Applications")
    monkeypatch.setattr(engine_products, "OPT", tmp_path / "opt")
    monkeypatch.delenv("WSL_DISTRO_NAME", raising=False)
    monkeypatch.setattr(engine, "ENGINE_RUN_FOLDER", tmp_path / "run")
    monkeypatch.setattr(engine.packages, "install_missing", lambda *_: [])
    monkeypatch.setattr(engine, "_start_own_engine", lambda *_: pytest.fail("a second engine"))


def choose(name, host, tmp_path):
    """Write the files that `docker context create` and `docker context use` would write."""
    context = tmp_path / "docker/contexts/meta" / sha256(name.encode()).hexdigest()
    context.mkdir(parents=True)
    (context / "meta.json").write_text(
        json.dumps({"Name": name, "Metadata": {}, "Endpoints": {"docker": {"Host": host}}})
    )
    (tmp_path / "docker/config.json").write_text(json.dumps({"currentContext": name}))


@pytest.mark.parametrize(
    ("info", "version", "says"),
    [
        ({}, DOCKER, None),
        (
            {"SecurityOptions": ["name=seccomp,profile=builtin", "name=rootless"]},
            DOCKER,
            "rootless",
        ),
        ({"Name": "docker-desktop", "OperatingSystem": "Docker Desktop"}, DOCKER, None),
        ({"Name": "there"}, DOCKER, None),
        ({"DockerRootDir": "/var/snap/docker/common/var-lib-docker"}, DOCKER, "snap"),
        ({}, PODMAN, "Podman"),
        ({"OSType": "windows"}, DOCKER, "Windows containers"),
    ],
)
def test_an_unusable_engine_is_refused_with_a_fix(info, version, says, tmp_path, monkeypatch):
    monkeypatch.setattr(obstacles, "missing_capabilities", list)
    with served(MockEngine(info, version), tmp_path / "s") as host:
        monkeypatch.setenv("DOCKER_HOST", host)
        found = find_engine_obstacle(
            engine.read_engine_info(engine.find_running_engine()), ours=False
        )
        if says is None:
            assert found is None
            return
        assert says in found.why
        with pytest.raises(Refused, match="DOCKER_HOST") as refused:
            engine.ensure_engine(FakeProgress())
        assert (refused.value.cause, refused.value.next_step) == (found.why, found.fix)


def test_an_engine_that_lacks_capabilities_is_refused():
    assert why_engine_unsupported(INFO, [24]) == obstacles.MISSING_CAPABILITIES
    assert why_engine_unsupported(INFO | {"DefaultRuntime": "boundcaps"}, [24]) is None


def test_the_capabilities_of_a_container_that_the_lab_runs_in_say_nothing_about_the_engine(
    monkeypatch,
):
    monkeypatch.setattr(obstacles, "missing_capabilities", lambda: [24])
    assert find_engine_obstacle(INFO | {"Name": "the-host"}, ours=False) is None


@pytest.mark.parametrize("host", ["ssh://me@127.0.0.1", "tcp://127.0.0.1:2376"])
def test_the_docker_command_proxies_the_connections_to_a_context_with_ssh_or_tls(
    host, tmp_path, monkeypatch
):
    choose("far", host, tmp_path)
    command = tmp_path / "bin" / "docker"
    command.parent.mkdir()
    command.write_text(
        '#!/bin/sh\nread -r request; [ "$DOCKER_CONTEXT $*" = "far system dial-stdio" ] && echo HTTP/1.0 200 && cat'
    )
    command.chmod(0o755)
    monkeypatch.setenv("PATH", str(command.parent), prepend=":")
    monkeypatch.setenv("DOCKER_CONTEXT", "far")
    assert engine.find_running_engine() == engine.Engine(host, ours=False)


def test_without_an_engine_the_lab_may_start_one(docker_socket):
    assert engine.find_running_engine() is None
    assert find_engine_obstacle({}, ours=False) is None


def test_a_user_without_access_is_told_to_join_the_docker_group(docker_socket, monkeypatch):
    monkeypatch.setattr(obstacles, "ping", lambda _: "denied")  # root may open any socket
    assert find_engine_obstacle({}, ours=False).fix.startswith("sudo usermod -aG docker $USER")


@pytest.mark.parametrize(
    ("given", "says"),
    [
        ("/var/run/docker.sock", "export DOCKER_HOST=unix:///var/run/docker.sock"),
        ("unix:///nowhere", "unset DOCKER_HOST"),
        ("npipe:////./pipe/docker_engine", "unset DOCKER_HOST"),
    ],
)
def test_no_engine_is_started_if_another_is_selected(given, says, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", given)
    with pytest.raises(Refused) as refused:
        engine.ensure_engine(FakeProgress())
    assert says in refused.value.next_step
    assert given in refused.value.cause


def test_no_engine_is_started_if_another_is_slow_or_starting(docker_socket, tmp_path, monkeypatch):
    with socket.socket(socket.AF_UNIX) as line:
        line.bind(str(docker_socket))
        line.listen()
        monkeypatch.setattr(obstacles, "ping", lambda host: engine.ping(host, timeout_s=0.01))
        assert "does not answer" in find_engine_obstacle({}, ours=False).why
    monkeypatch.setattr(obstacles, "_is_dockerd_running", lambda _: True)
    assert "does not answer" in find_engine_obstacle({}, ours=False).why


@pytest.mark.parametrize("text", ['#!/bin/sh\nexec /usr/bin/podman "$@"\n', None])
def test_a_docker_command_that_is_podman_is_refused(text, tmp_path, monkeypatch):
    (tmp_path / "podman").write_text("\x7fELF")
    (tmp_path / "docker").write_text(text) if text else (tmp_path / "docker").symlink_to(
        tmp_path / "podman"
    )
    monkeypatch.setattr(obstacles.shell, "which", lambda _: tmp_path / "docker")
    assert find_engine_obstacle(INFO, ours=True) == obstacles.PODMAN


def test_the_lab_s_own_engine_is_not_the_one_that_was_chosen(tmp_path, monkeypatch):
    monkeypatch.setattr(engine, "own_dockerd_pid", lambda: 1)
    with served(MockEngine(), tmp_path / "s") as host:
        monkeypatch.setenv("DOCKER_HOST", host)
        assert engine.find_running_engine() == engine.Engine(host, ours=False)


def test_a_saved_context_is_used_if_the_default_socket_is_unusable(docker_socket, tmp_path):
    with served(MockEngine(), tmp_path / "theirs.sock") as theirs:
        choose("colima", theirs, tmp_path)
        assert address().description == f"{theirs} (Docker context colima)"

        with served(MockEngine(), docker_socket):
            address.cache_clear()
            assert (
                address().description == f"unix://{docker_socket} (not the Docker context colima)"
            )

        # An engine that has ended leaves its socket's file.
        assert docker_socket.exists()
        address.cache_clear()
        assert engine.find_running_engine() == engine.Engine(theirs, ours=False)


def test_a_remote_context_is_used_only_if_the_environment_selects_it(
    docker_socket, tmp_path, monkeypatch
):
    choose("production", "ssh://ops@there", tmp_path)
    assert address().host == f"unix://{docker_socket}"
    monkeypatch.setenv("DOCKER_CONTEXT", "production")
    address.cache_clear()
    assert address().host == "ssh://ops@there"
    monkeypatch.setenv("DOCKER_CONTEXT", "default")
    address.cache_clear()
    assert address() == Address(f"unix://{docker_socket}")


@pytest.mark.parametrize(
    ("system", "context", "socket_path", "product", "advice"),
    [
        ("linux", "desktop-linux", ".docker/desktop/docker.sock", "Docker Desktop", "--user start"),
        ("darwin", "desktop-linux", ".docker/run/docker.sock", "Docker Desktop", "open -a Docker"),
        ("darwin", "colima-work", ".colima/work/docker.sock", "Colima", "colima start work"),
        ("darwin", "orbstack", ".orbstack/run/docker.sock", "OrbStack", "open -a OrbStack"),
        ("linux", "rancher-desktop", ".rd/docker.sock", "Rancher Desktop", "dockerd (moby)"),
        ("linux", "mine", "other/docker.sock", "the engine", "start the engine"),
    ],
)
def test_a_stopped_context_is_named_and_nothing_is_installed(
    system, context, socket_path, product, advice, tmp_path, monkeypatch
):
    monkeypatch.setattr(obstacles.sys, "platform", system)
    monkeypatch.setattr(engine.packages, "install_missing", lambda *_: pytest.fail("installed"))
    choose(context, f"unix://{tmp_path}/{socket_path}", tmp_path)

    with pytest.raises(Refused) as refused:
        engine.ensure_engine(FakeProgress())

    assert refused.value.cause.startswith(f"{product} is not running")
    assert f"Docker context {context}" in refused.value.cause
    assert advice in refused.value.next_step
    assert "sudo" not in refused.value.next_step


def test_root_still_starts_an_installed_daemon_beside_a_stopped_context(tmp_path, monkeypatch):
    choose("colima", f"unix://{tmp_path}/.colima/default/docker.sock", tmp_path)
    monkeypatch.setattr(obstacles.shell, "which", {"dockerd": tmp_path}.get)

    monkeypatch.setattr(obstacles.os, "geteuid", lambda: 0)
    assert find_engine_obstacle({}, ours=False) is None

    monkeypatch.setattr(obstacles.os, "geteuid", lambda: 1000)
    assert "docker context use default" in find_engine_obstacle({}, ours=False).fix


@pytest.mark.parametrize(
    ("system", "installed", "advice"),
    [
        ("darwin", "Applications/Docker.app", "open -a Docker"),
        ("darwin", "Applications/OrbStack.app", "open -a OrbStack"),
        ("linux", "opt/docker-desktop", "systemctl --user start docker-desktop"),
        ("darwin", "Applications/Other.app", "brew install colima"),
    ],
)
def test_a_stopped_product_is_found_without_a_context(
    system, installed, advice, tmp_path, monkeypatch
):
    monkeypatch.setattr(obstacles.sys, "platform", system)
    (tmp_path / installed).mkdir(parents=True)
    assert advice in find_engine_obstacle({}, ours=False).fix


def test_the_link_of_the_default_socket_shows_the_product(docker_socket, tmp_path):
    docker_socket.symlink_to(tmp_path / ".orbstack/run/docker.sock")
    assert find_engine_obstacle({}, ours=False).why == "OrbStack is not running"


def test_a_saved_remote_context_is_named_but_never_contacted(tmp_path, monkeypatch):
    monkeypatch.setattr(obstacles.os, "geteuid", lambda: 1000)
    with socket.create_server(("127.0.0.1", 0)) as production:
        choose("production", f"tcp://127.0.0.1:{production.getsockname()[1]}", tmp_path)

        assert engine.find_running_engine() is None
        assert "export DOCKER_CONTEXT=production" in find_engine_obstacle({}, ours=False).fix

        production.setblocking(False)
        with pytest.raises(BlockingIOError):
            production.accept()
