"""Tests `lab shipper test` with a chart that has three broker names, two outputs, TLS, SCRAM and hostNetwork, and reads one namespace."""

import json
import re
import shutil
import socket
import subprocess
from contextlib import contextmanager
from importlib.metadata import files
from pathlib import Path

import pytest
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition
from confluent_kafka.admin import AdminClient

from lab.adapters.kubeconfig import kubectl as kubectl_path
from lab.clusters.kind.config import main_config
from lab.clusters.kind.network import GATEWAY
from lab.core import paths
from lab.images.shippers import ensure_shipper_images
from lab.live.command_log import log_folder
from lab.logs.table import SHIPPERS
from lab.shippers.results import STAGE_EVENT
from lab.shippers.scorecard.history import read_shipper_test
from tests.cluster import background
from tests.cluster.command import LAB, docker, lab, wait_for
from tests.support.fakes import FakeProgress

pytestmark = [pytest.mark.cluster, pytest.mark.long]

CHART = Path(__file__).with_name("shipper-chart")
IMAGE, NAMESPACE, TOPIC = "log-agent:1", "logging", "shop.logs"
WRITERS = (
    "--writer-namespace",
    "shop",
    "--writer-label",
    "team=shop",
    "--writer-annotation",
    "example.com/logs=on",
)
PASSWORD = "Zq~7"  # No hash and no base64 has a tilde, so it cannot occur by chance.
KAFKA = {"bootstrap.servers": "127.0.0.1:19092", "log_level": 0}
NODE_STATE = "iptables -S; ip route; cat /etc/hosts; ls -d /var/lib/* /var/lib/cascade-lab/* 2>/dev/null || true"
TRACES = [
    f"namespace/{NAMESPACE}",
    "k8s.io/log-agent",
    "secret/kafka-listeners",
    "service/shipper-broker",
    TOPIC,
    "user lab-shipper",
]
TRACES += [
    "-N LAB-EGRESS",
    "# LAB-EGRESS",
    "198.19.192.0/21",
    "/var/lib/log-agent",
    "/var/lib/cascade-lab/host-paths",
    "namespace/shop",
]


def kubectl(*words):
    return subprocess.run(
        [kubectl_path(), "--kubeconfig", paths.KUBECONFIG, *words],
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )


@pytest.fixture(scope="module")
def command(up, tmp_path_factory):
    """Build the chart's image, and return the command that tests the chart.

    Kafka 4 rejects the SCRAM login of Debian 12's librdkafka, so the image gets the library from Confluent's Python package.
    """
    up()
    folder, stock = tmp_path_factory.mktemp("team"), SHIPPERS["syslog-ng"]
    ensure_shipper_images(FakeProgress(), [stock])
    shutil.copy(
        next(
            file for file in files("confluent-kafka") if file.name.startswith("librdkafka")
        ).locate(),
        folder / "librdkafka.so.1",
    )
    (folder / "Dockerfile").write_text(
        f"FROM {stock.image}\nCOPY librdkafka.so.1 /opt/lib/\nENV LD_LIBRARY_PATH=/opt/lib\n"
    )
    docker("build", "--tag", IMAGE, str(folder))
    (folder / "values.yaml").write_text(f"kafka:\n  password: {PASSWORD}\n")
    yield [
        *LAB,
        "shipper",
        "test",
        CHART,
        "-f",
        folder / "values.yaml",
        "--namespace",
        NAMESPACE,
        "--scenario",
        "control",
        *WRITERS,
    ]
    docker("rmi", IMAGE)


@contextmanager
def running(command, folder):
    """Start the command, and yield it together with a pod of the shipper, once all of them are ready."""
    with background.running(command, folder) as test:
        wait_for(
            lambda: test.process.poll() is not None or len(test.events(STAGE_EVENT)) > 1, 600
        )  # The first stage installs them.
        assert test.process.poll() is None, test.output
        yield (
            test.process,
            kubectl("get", "pods", "--namespace", NAMESPACE, "--output=name").stdout.split()[0],
        )


def traces():
    """Ask the API server, the nodes and Kafka for what an installation adds, and return what they have."""
    objects = kubectl(
        "get",
        "namespaces,clusterroles,clusterrolebindings,secrets,services",
        "--all-namespaces",
        "--output=name",
    )
    assert objects.returncode == 0, objects
    nodes = "\n".join(docker("exec", node, "sh", "-c", NODE_STATE) for node in main_config().roles)
    wait_for(
        lambda: (
            kubectl("wait", "--namespace=lab", "pod/kafka-0", "--for=condition=Ready").returncode
            == 0
        ),
        180,
    )
    admin = AdminClient(KAFKA)
    topics, users = (
        admin.list_topics(timeout=60).topics,
        admin.describe_user_scram_credentials(request_timeout=60).result(),
    )
    found = "\n".join([objects.stdout, nodes, *topics, *(f"user {user}" for user in users)])
    return [trace for trace in TRACES if trace in found]


def connect_script(server):
    return f"exec 3<>/dev/tcp/{GATEWAY}/{server.getsockname()[1]} && echo connected"


def consume_until_exit(process):
    """Return the pod and the number of each line in the topic, as Confluent's client reads them."""
    consumer, lines = Consumer(KAFKA | {"group.id": "independent", "enable.auto.commit": False}), []
    consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])
    while process.poll() is None:
        records = (record.value() for record in consumer.consume(1000, 0.5) if not record.error())
        lines += [
            line for record in records for line in re.findall(rb'"line:([^:]+):(\d+):', record)
        ]
    consumer.close()
    return lines


def test_a_chart_runs_unchanged_inside_the_lab_and_leaves_nothing(command, tmp_path):
    with socket.create_server((GATEWAY, 0)) as server:
        with running(command, tmp_path) as (process, pod):
            writers = kubectl(
                "get", "pods", "--namespace=shop", "--selector=team=shop", "--output=json"
            )
            blocked = kubectl(
                "exec", "--namespace", NAMESPACE, pod, "--", "bash", "-c", connect_script(server)
            )
            lines = consume_until_exit(process)
        output = (tmp_path / "output.txt").read_text()
        assert process.returncode == 0, output
        assert traces() == []

        pod = json.dumps({"spec": {"hostNetwork": True, "nodeSelector": {"lab.role": "app"}}})
        options = (
            "--rm",
            "--attach",
            "--restart=Never",
            "--pod-running-timeout=2m",
            f"--image={IMAGE}",
            f"--overrides={pod}",
        )
        unblocked = kubectl(
            "run",
            "unblocked",
            *options,
            "--command",
            "--",
            "bash",
            "-c",
            f"sleep 2; {connect_script(server)}",
        )
    assert "Connection refused" in blocked.stderr, blocked
    assert "connected" in unblocked.stdout, unblocked

    (outcome,) = read_shipper_test(tmp_path / "run").results["control"].shippers.values()
    of_control = [line for line in lines if line[0] == b"app-control"]
    assert outcome.outputs.keys() == {TOPIC, "archive"}, outcome
    assert (
        outcome.count.written
        == outcome.outputs["archive"].whole
        == outcome.outputs[TOPIC].whole
        == len(set(of_control))
        > 1000
    )
    assert outcome.outputs[TOPIC].duplicates == len(of_control) - len(set(of_control))
    assert [
        pod["metadata"]["annotations"]["example.com/logs"]
        for pod in json.loads(writers.stdout)["items"]
    ] == ["on"]

    assert "kafka-2.events.example:9096 (SASL_SSL, SCRAM-SHA-512)" in output
    stored = [
        file
        for folder in (tmp_path, paths.STATE, log_folder())
        for file in folder.rglob("*")
        if file.is_file()
    ]
    assert tmp_path / "run" / "report.html" in stored
    assert [file for file in stored if PASSWORD.encode() in file.read_bytes()] == []


def test_lab_heal_removes_the_chart_of_a_killed_test(command, tmp_path):
    with running(command, tmp_path):
        pass
    assert traces() == TRACES
    healed = lab("heal")
    assert healed.code == 0, healed.text
    assert traces() == []
