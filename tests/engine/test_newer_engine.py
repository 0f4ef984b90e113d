"""The lab's Docker commands also work on Docker 26 with the containerd image store, which runs next to the machine's engine."""

import contextlib
import os
import shutil
from pathlib import Path

import pytest
from docker.utils.socket import frames_iter

from lab.adapters import shell
from lab.adapters.capabilities import missing_capabilities
from lab.adapters.clock import SystemClock
from lab.adapters.docker import Docker
from lab.clusters.kind import engine
from lab.core.paths import project

pytestmark = pytest.mark.cluster
NEWER = str(project() / "scripts" / "newer-engine")


def until(question, seconds):
    clock = SystemClock()
    end_s = clock.now_s() + seconds
    while not question():
        assert clock.now_s() < end_s, f"not within {seconds} s"
        clock.sleep(0.2)


@contextlib.contextmanager
def running(argv, log, answers):
    """Run a program, and stop it on exit."""
    pid = shell.spawn(argv, log=log)
    try:
        until(answers, 300)
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, 15)
        until(lambda: not Path(f"/proc/{pid}/exe").exists(), 60)


@pytest.fixture(scope="module")
def newer(tmp_path_factory):
    """Yield a function that runs a program with the newer engine's own client and address."""
    if os.geteuid() != 0 or not shell.which("apt-get"):
        pytest.skip("starting an engine takes root, and Debian's packages")
    shell.run([NEWER, "true"], timeout_s=600)  # fetches it
    place = tmp_path_factory.mktemp("newer")
    line = f"unix://{place}/s"
    argv = [
        NEWER,
        "dockerd",
        "--host",
        line,
        "--data-root",
        f"{place}/data",
        "--exec-root",
        f"{place}/exec",
        "--pidfile",
        f"{place}/pid",
    ]
    argv += ["--bridge", "none", "--iptables=false", "--ip-forward=false"]
    argv += (
        [
            "--add-runtime",
            f"boundcaps={project()}/scripts/boundcaps",
            "--default-runtime",
            "boundcaps",
        ]
        if missing_capabilities()
        else []
    )

    def docker(*words, stdin=None):
        return shell.run(
            [NEWER, "docker", "--host", line, *words], timeout_s=60, stdin=stdin
        ).strip()

    with running(
        argv,
        place / "log",
        lambda: (
            shell.run_unchecked([NEWER, "docker", "--host", line, "version"], timeout_s=60).code
            == 0
        ),
    ):
        yield docker, line
    # While the engine's empty cgroup exists, `make test-systemd` cannot move the controllers.
    engine._remove_cgroup(engine.PARENT_CGROUP)
    assert str(place) not in Path("/proc/self/mounts").read_text()
    shutil.rmtree(place)


@pytest.fixture(scope="module")
def image(newer, tmp_path_factory):
    """Import an image with one static program."""
    docker, _ = newer
    folder = tmp_path_factory.mktemp("image")
    shell.run(["apt-get", "download", "-qq", "busybox-static"], timeout_s=120, cwd=folder)
    (package,) = folder.glob("*.deb")
    shell.run(["dpkg-deb", "--extract", str(package), str(folder / "root")], timeout_s=60)
    (folder / "root/bin/timeout").symlink_to("busybox")
    shell.run(
        [
            "tar",
            "--create",
            "--directory",
            str(folder / "root"),
            "--file",
            str(folder / "tar"),
            ".",
        ],
        timeout_s=60,
    )
    return docker(
        "import",
        "--change",
        'CMD ["/bin/busybox", "sleep", "600"]',
        "-",
        "newer:1",
        stdin=folder / "tar",
    )


def test_the_newer_engine_uses_the_containerd_image_store(newer):
    docker, line = newer
    assert "io.containerd.snapshotter.v1" in docker("info", "--format", "{{.DriverStatus}}")
    assert Docker(line).info()["ServerVersion"].startswith("26.")


def test_a_privileged_container_runs_is_capped_and_becomes_an_image(newer, image):
    docker, line = newer
    docker("run", "--detach", "--privileged", "--network", "none", "--name", "box", "newer:1")
    try:
        client = Docker(line)
        with client.exec_attached("box", ["/bin/busybox", "cat"])[0] as program:
            program.sendall(b"in it\n")
            assert next(frames_iter(program, tty=False)) == (1, b"in it\n")
        client.cap("box", 0.5)
        assert docker("inspect", "--format", "{{.HostConfig.CpuQuota}}", "box") == "50000"
        docker("commit", "box", "newer:2")
    finally:
        docker("rm", "--force", "--volumes", "box")
    assert docker("image", "inspect", "--format", "{{.Id}}", "newer:1") == image
    assert docker("image", "inspect", "--format", "{{.Id}}", "newer:2") != image
