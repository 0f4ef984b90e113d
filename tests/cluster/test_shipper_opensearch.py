"""Tests `lab shipper test` with a shipper that writes to OpenSearch over TLS."""

import subprocess
from pathlib import Path

import pytest

from lab.deployments.destinations.http_servers.plan import POD_NAME, Layout
from lab.images.shippers import ensure_shipper_images
from lab.logs.table import SHIPPERS
from lab.shippers.scorecard.history import read_shipper_test
from tests.cluster.command import LAB, docker, wait_for
from tests.cluster.test_shipper_chart import kubectl
from tests.support.fakes import FakeProgress

pytestmark = [pytest.mark.cluster, pytest.mark.long]

MANIFESTS, IMAGE = Path(__file__).with_name("rsyslog-opensearch.yaml"), "rsyslog-search-agent:1"
QUERY = f"""
from urllib.request import urlopen
server = "http://127.0.0.1:{Layout().ports["opensearch"]}"
urlopen(server + "/_refresh")
print(urlopen(server + "/logs*/_search?size=10000").read().count(b"line:app-control:"))
"""
"""This asks OpenSearch itself for the number of documents with a line of the control's pod."""


@pytest.fixture
def image(up, tmp_path_factory):
    up()
    folder, stock = tmp_path_factory.mktemp("image"), SHIPPERS["rsyslog"]
    ensure_shipper_images(FakeProgress(), [stock])
    install = (
        "apt-get update && apt-get install --yes --no-install-recommends rsyslog-elasticsearch"
    )
    (folder / "Dockerfile").write_text(f"FROM {stock.image}\nRUN {install}\n")
    docker("build", "--network", "host", "--tag", IMAGE, str(folder))
    yield
    docker("rmi", IMAGE)


def test_the_count_equals_that_of_a_direct_query(image, tmp_path):
    output, counts = tmp_path / "output.txt", [0]
    command = [
        *LAB,
        "shipper",
        "test",
        MANIFESTS,
        "--scenario",
        "control",
        "--out",
        tmp_path / "run",
    ]

    def query_until_exit():
        asked = kubectl(
            "exec",
            "--namespace=lab",
            POD_NAME,
            "--container=receiver",
            "--",
            "python3",
            "-c",
            QUERY,
        )
        if asked.returncode == 0:
            counts.append(int(asked.stdout))
        return process.poll() is not None

    with (
        output.open("w") as file,
        subprocess.Popen(command, stdout=file, stderr=subprocess.STDOUT) as process,
    ):
        try:
            wait_for(query_until_exit, 600)
        finally:
            process.kill()
    assert process.returncode == 0, output.read_text()
    (outcome,) = read_shipper_test(tmp_path / "run").results["control"].shippers.values()
    assert (
        max(counts) - outcome.count.duplicates
        == outcome.count.whole
        == outcome.count.written
        > 1000
    )
    left = kubectl("get", "pods,secrets,configmaps,services", "--namespace=lab", "--output=name")
    assert (left.returncode, "shipper-server" in left.stdout) == (0, False), left
