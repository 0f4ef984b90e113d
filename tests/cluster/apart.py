"""Provides a stand-in for a Docker daemon on another machine, with the lab's images, and two ways to call it."""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import psutil

from lab.adapters import shell
from lab.adapters.engine_address import address, ping
from lab.agent import tunnel
from lab.clusters.kind import config, engine
from lab.core.paths import cache, project
from lab.images import golang
from lab.images.table import image_of_part
from tests.cluster.command import docker, wait_for


@contextmanager
def engine_apart():
    """Start the stand-in, select it as this process's engine, and yield its first pid. The lab's own engine must not run."""
    folder = Path(tempfile.mkdtemp(prefix="engine-apart-", dir="/run"))
    host = f"unix://{folder}/docker.sock"
    namespaces = ["unshare", "--net", "--uts", "--pid", "--fork", "--mount-proc", "--kill-child"]
    outer = psutil.Popen(
        [
            *namespaces,
            Path(__file__).with_name("engine-apart"),
            folder,
            cache() / "engine",
            project(),
        ]
    )
    try:
        wait_for(lambda: ping(host) == "answers", 60)
        with patch.dict(os.environ, DOCKER_HOST=host):
            address.cache_clear()
            yield outer.children()[0].pid
    finally:
        for first in outer.children():
            first.terminate()
        outer.wait(120)
        shutil.rmtree(folder)
        engine._remove_cgroup(engine.PARENT_CGROUP)
        address.cache_clear()


@contextmanager
def forwarded_ports(engine_pid):
    """Forward ports like Colima: they are free while the lab checks them, and lead to the engine once it has nodes.

    All ports together carry about 1,000 connections at most.
    """
    ports = config.main_config().host_ports
    far_end = [
        "prlimit",
        "--nofile=1024",
        "nsenter",
        f"--target={engine_pid}",
        "--net",
        sys.executable,
        tunnel.__file__,
        *map(str, ports),
    ]
    forward = f"import asyncio, lab.adapters.forwarder as f; asyncio.run(f.forward_ports({far_end}, dict(zip({ports}, {ports}))))"
    later = 'until docker ps --quiet | grep -q .; do sleep 0.2; done; exec "$@"'
    with subprocess.Popen(["sh", "-c", later, "sh", sys.executable, "-c", forward]) as forwarder:
        try:
            yield []
        finally:
            forwarder.kill()


@contextmanager
def container_with_socket(engine_pid):
    """Start a container without network or privileges that has the lab installed, and yield the prefix for commands in it."""
    socket = address().host.removeprefix("unix://")
    go_root = json.loads(shell.run([str(golang.find_go()), "env", "-json"], timeout_s=60))["GOROOT"]
    variables = [f"--env=CASCADE_LAB_CACHE={cache()}", f"--env=PATH={go_root}/bin:/usr/bin"]
    options = [
        "--detach",
        "--rm",
        "--init",
        "--network=none",
        f"--volume={socket}:/var/run/docker.sock",
        *variables,
    ]
    box = docker("run", *options, image_of_part("python").tag, "sleep", "infinity")
    try:
        installed = [
            project(),
            sys.base_prefix,
            go_root,
            *(cache() / name for name in ("stamps", "bin", "jars")),
        ]
        folders = [
            str(folder) for folder in installed if folder != "/usr"
        ]  # the image has Debian's Python
        shell.pipe(
            ["tar", "--create", "--ignore-failed-read", *folders],
            ["docker", "cp", "-", f"{box}:/"],
            timeout_s=600,
        )
        docker("cp", "--follow-link", str(shell.which("docker")), f"{box}:/usr/bin/docker")
        yield ["docker", "exec", box]
    finally:
        docker("rm", "--force", box)
