"""Defines the load of a run, and turns it into the environment variables of the load programs.

The docstring of loadtests/shared.py lists these variables.
"""

import json
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from lab.core.endpoints import DEFAULT_ENDPOINTS, HOST, Endpoints
from lab.core.requests import REQUESTS_FILES
from lab.experiments.model import Workload

REQUESTS_FILE = REQUESTS_FILES[0]
"""A new run records its requests in this file. Only runs of older versions have other names."""


@dataclass(frozen=True, slots=True)
class LoadSettings:
    """Defines what the load generator requests, how often, and where it records the results.

    Args:
        requests_file: gets a CSV row for each request of a user.
        requests_per_s: the users' requests to all pods of the app together.
        flood_lines_per_s: the log lines that the profile "flood" makes all pods write together.
        run_start_s: the start of the run on the monotonic clock. A row's time counts from here.
        app_url: the app, or the load balancer in front of it.
        lines_per_request: the log lines that one request of the flood asks for. More would load
            the pods unevenly, and fewer would cost more CPU.
        blocking_queries: how many long-polling queries are kept open at Consul.
        consul_address: the host and port of Consul's servers.
        further_app_urls: the app in further clusters. All URLs get an equal share of the requests.
        service_count: the queries are spread over this many services. With 0, the app is a single
            service, and all queries ask for that.
    """

    requests_file: Path
    requests_per_s: float
    flood_lines_per_s: float
    run_start_s: float
    app_url: str = f"http://{HOST}:{DEFAULT_ENDPOINTS.app}"
    lines_per_request: int = 200
    blocking_queries: int = 0
    consul_address: str = f"{HOST}:{DEFAULT_ENDPOINTS.consul_servers}"
    further_app_urls: tuple[str, ...] = ()
    service_count: int = 0

    @classmethod
    def for_workload(
        cls,
        workload: Workload,
        folder: Path,
        run_start_s: float,
        endpoints: Endpoints = DEFAULT_ENDPOINTS,
    ) -> "LoadSettings":
        """Return the settings for an experiment's workload, with its requests file in `folder`."""
        app_port = endpoints.balancer if workload.through == "balancer" else endpoints.app
        return cls(
            requests_file=folder / REQUESTS_FILE,
            requests_per_s=workload.requests_per_s,
            flood_lines_per_s=workload.flood_lines_per_s,
            run_start_s=run_start_s,
            app_url=f"http://{HOST}:{app_port}",
            blocking_queries=workload.watches,  # Experiment files call these queries "watches".
            consul_address=f"{HOST}:{endpoints.consul_servers}",
            further_app_urls=tuple(f"http://{HOST}:{port}" for port in endpoints.further_apps),
            service_count=workload.own_services,
        )

    @property
    def log_file(self) -> Path:
        """Return the file that collects the messages of all load programs."""
        return self.requests_file.with_name("locust.log")


def locust_environment(settings: LoadSettings, duration_s: float) -> dict[str, str]:
    """Return the environment variables of a Locust that sends the users' requests."""
    variables = {
        "LOAD_CSV": str(settings.requests_file),
        "LOAD_REQUESTS": f"{settings.requests_per_s:g}",
        "LOAD_LINES": f"{settings.flood_lines_per_s:g}",
        "LOAD_LINES_EACH": str(settings.lines_per_request),
        "LOAD_DURATION_S": f"{duration_s:g}",
        "LOAD_ZERO_S": f"{settings.run_start_s:.6f}",
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    if settings.further_app_urls:
        variables["LOAD_FURTHER_HOSTS"] = " ".join(settings.further_app_urls)
    return variables


def backlog_environment(
    settings: LoadSettings, lines: int, duration_s: float, nodes: Mapping[str, float] | None
) -> dict[str, str]:
    """Return the environment variables of a Locust that makes the app log `lines` extra lines."""
    variables = locust_environment(settings, duration_s)
    variables["LOAD_CSV"] = os.devnull  # These are not the users' requests, so none is recorded.
    variables["LOAD_BACKLOG_LINES"] = str(lines)
    if nodes:
        variables["LOAD_BACKLOG_NODES"] = json.dumps(nodes)
    return variables
