"""Provides a repository with the chart, both as a folder and over HTTP."""

import functools
import json
import tarfile
import threading
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.deployments.load import load_deployment
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import (
    HELM,
    write,
)
from tests.support.wrappers import CHART


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Write files into a repository that has the chart, and load the first one from the repository's root."""
    monkeypatch.chdir(tmp_path)
    write(tmp_path, CHART | {".git/HEAD": ""})

    def load(files, path="", **options):
        write(tmp_path, files)
        return load_deployment(
            ShipperInput(path=path or next(iter(files)), **options), helm=lambda: HELM
        )

    return load


@pytest.fixture
def repository(tmp_path_factory):
    """Serve the versions 1.0.0 and 2.0.0 of the chart on 127.0.0.1. The value `packaged` tells them apart."""
    folder, entries = tmp_path_factory.mktemp("repository"), []
    for version in ("2.0.0", "1.0.0"):
        write(
            folder,
            CHART
            | {"charts/agent/Chart.yaml": f"apiVersion: v2\nname: agent\nversion: {version}\n"},
        )
        write(
            folder,
            {
                "charts/agent/values.yaml": CHART["charts/agent/values.yaml"]
                + f"packaged: {version}\n"
            },
        )
        with tarfile.open(folder / f"agent-{version}.tgz", "w:gz") as archive:
            archive.add(folder / "charts/agent", "agent")
        entries.append(
            {
                "apiVersion": "v2",
                "name": "agent",
                "version": version,
                "urls": [f"agent-{version}.tgz"],
            }
        )
    write(folder, {"index.yaml": json.dumps({"apiVersion": "v1", "entries": {"agent": entries}})})
    with ThreadingHTTPServer(
        ("127.0.0.1", 0), functools.partial(SimpleHTTPRequestHandler, directory=folder)
    ) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.fixture(autouse=True)
def _own_helm_folders(tmp_path_factory, monkeypatch):
    for name in ("HELM_CACHE_HOME", "HELM_CONFIG_HOME"):
        monkeypatch.setenv(name, str(tmp_path_factory.getbasetemp() / name))
