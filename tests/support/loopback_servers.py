"""Runs the programs of the servers' pod as plain processes on loopback, with the pod's own commands, config and code."""

import http.client
import re
import shutil
import socket
import ssl
import subprocess
import sys
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest
import urllib3

from lab.adapters.clock import SystemClock
from lab.adapters.kube import Kube
from lab.backends.kind.installation import wait_for_no_problem
from lab.core.paths import cache
from lab.deployments.deployment import BrokerCertificate, Deployment, Output, ShipperWorkload
from lab.deployments.destinations import receiver
from lab.deployments.destinations.http_servers import pod
from lab.deployments.destinations.http_servers.destination import HttpDestination, proxy_path
from lab.deployments.destinations.http_servers.plan import Layout, ServerPlan, plan_servers
from lab.deployments.inputs.adaptation import certificate_authority
from lab.images import golang, versions
from tests.support.fakes import FakeCluster
from tests.support.programs import require

SOURCES = {"one": ["127.0.0.1"], "two": ["127.0.2.0/24"]}
OPENSEARCH = cache() / "opensearch" / f"opensearch-{versions.OPENSEARCH}"
COLLECTOR = golang.binary_path("otelcol-contrib")


def shipper(name, *outputs, host="logs.example"):
    """Return a deployment with an output for each pair of a kind and an address."""
    pems = (
        certificate_authority.client_pem("ca"),
        certificate_authority._issue("broker", (host, "127.0.0.1")),
        certificate_authority._private_key_pem("broker"),
    )
    workload = ShipperWorkload("DaemonSet", name, name, "shipper", {})
    own = tuple(Output((), kind=kind, addresses=(address,)) for kind, address in outputs)
    return Deployment(
        name,
        "config",
        "fluent-bit",
        (),
        workload,
        (),
        (),
        (),
        "0",
        BrokerCertificate(*pems),
        outputs=own,
    )


class PodProxy:
    """Forwards to a port of the pod, as the API server does."""

    def __init__(self):
        self._pool = urllib3.PoolManager(retries=False)

    def request(self, method, target, **options):
        port, path = re.fullmatch(
            r"/api/v1/namespaces/lab/pods/shipper-servers:(\d+)/proxy(/.*)", target
        ).groups()
        return self._pool.urlopen(method, f"http://127.0.0.1:{port}{path}", **options)

    def close(self):
        self._pool.clear()


@dataclass
class Servers:
    plan: ServerPlan
    destination: HttpDestination
    processes: dict[str, subprocess.Popen]
    folder: Path

    def connect(self, output, node="one", *, client_certificate=True, timeout_s=60):
        frontend = self.plan.frontends[output]
        options = {
            "timeout": timeout_s,
            "source_address": ("127.0.0.1" if node == "one" else "127.0.2.7", 0),
        }
        if not frontend.address.tls:
            return http.client.HTTPConnection("127.0.0.1", frontend.port, **options)
        context = ssl.create_default_context(cafile=self.folder / "ca.pem")
        if client_certificate:
            context.load_cert_chain(self.folder / "certificate.pem", self.folder / "key.pem")
        return http.client.HTTPSConnection("127.0.0.1", frontend.port, context=context, **options)

    def send(self, output, path, body=None, headers=None, **options):
        """Return the status and the body of the answer."""
        with closing(self.connect(output, **options)) as connection:
            connection.request(
                "GET" if body is None else "POST",
                path,
                body,
                {"Content-Type": "application/json", **(headers or {})},
            )
            response = connection.getresponse()
            return response.status, response.read()

    def lines(self, output):
        """Return the lines of an output, after reading all that have arrived."""
        self.destination.read({"app": 0}, 60)
        deployment, own = self.plan.outputs[output]
        return self.destination.arrivals[deployment.name][own]


def _free_ports():
    """Return the first of 150 ports below the ephemeral range, and a socket that reserves them."""
    for first in range(21000, 30000, 150):
        try:
            return first, socket.create_server(("127.0.0.1", first + 149))
        except OSError:
            continue
    raise AssertionError("no ports are free")


@contextmanager
def running_servers(folder, deployments):
    """Start what these deployments need, or skip the test if this machine lacks a program."""
    first_port, reservation = _free_ports()
    config, scratch, faults, code = (
        folder / name
        for name in ("config", "scratch", "faults", receiver.__name__.replace(".", "/"))
    )
    layout = Layout(
        "127.0.0.1", first_port, str(config), str(scratch), str(faults), str(OPENSEARCH)
    )
    plan, processes = plan_servers(deployments, layout), {}
    present = {
        "opensearch": shutil.which("java") and OPENSEARCH.exists(),
        "otel-collector": COLLECTOR.exists(),
    }
    with reservation, ExitStack() as stack:
        if "haproxy" in plan.programs:
            require("haproxy")
        if missing := [program for program in plan.programs if not present.get(program, True)]:
            pytest.skip(f"this machine has no {', '.join(missing)}")
        pems = {
            f"{role}.pem": certificate_authority.client_pem(role)
            for role in ("ca", "certificate", "key")
        }
        for path, files in {
            config: pod.config_files(plan, SOURCES),
            code: pod.code_files(),
            scratch: {},
            faults: {},
            folder: pems,
        }.items():
            path.mkdir(parents=True, exist_ok=True)
            for name, text in files.items():
                (path / name).write_text(text)
        for program in plan.programs:
            first, *rest = pod.commands(layout)[program]
            # Without `site`, Python finds only the pod's code and the packages, and not this checkout.
            argv = {"python3": [sys.executable, "-S"], "/otelcol-contrib": [COLLECTOR]}.get(
                first, [first]
            )
            env = (
                {"PYTHONPATH": str(Path(urllib3.__file__).parents[1])}
                if program == "receiver"
                else None
            )
            log = stack.enter_context((folder / f"{program}.log").open("w"))
            processes[program] = stack.enter_context(
                subprocess.Popen([*argv, *rest], cwd=folder, env=env, stdout=log, stderr=log)
            )
            stack.callback(processes[program].kill)
        kube = stack.enter_context(closing(Kube(PodProxy())))

        def check():
            for program, process in processes.items():
                assert process.poll() is None, (folder / f"{program}.log").read_text()
            kube.get(proxy_path(layout, "lab", "/ready"))

        assert wait_for_no_problem(FakeCluster(), check, 90) is None
        yield Servers(
            plan, HttpDestination(kube, SystemClock(), deployments, layout), processes, folder
        )
