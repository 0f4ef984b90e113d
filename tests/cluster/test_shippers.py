"""Compares the lab's count of log lines with that of an ordinary Kafka consumer, for a shipper that loses lines and one that does not."""

import json
from collections import Counter

import pytest
from kafka import KafkaConsumer, TopicPartition

from tests.cluster.command import lab, lossy_config, verdict

pytestmark = [pytest.mark.cluster, pytest.mark.long]

SHORT = (
    "steady_s=10",
    "outage_s=20",
    "recovery_s=15",
    "metastable_after_s=10",
    "workload.pods=2",
    "expected.links=[0]",
)
SHIPPERS = ("workload.shipper=syslog-ng", "workload.compared_shippers=[syslog-ng-lossless]")


def consume(topic):
    """Return how often each pod and sequence number is in a topic, by parsing every record."""
    consumer = KafkaConsumer(
        bootstrap_servers="127.0.0.1:19092",
        consumer_timeout_ms=3000,
        isolation_level="read_committed",
    )
    partition = TopicPartition(topic, 0)
    try:
        consumer.assign([partition])
        consumer.seek_to_beginning(partition)
        return Counter(
            (line["pod"], line["seq"]) for line in (json.loads(record.value) for record in consumer)
        )
    finally:
        consumer.close()


@pytest.fixture
def running_lab(up):
    up()
    yield
    lab("down")


def test_counts_equal_those_of_an_independent_consumer(running_lab, tmp_path):
    settings = (
        *SHORT,
        *SHIPPERS,
        f"workload.shipper_config={lossy_config(tmp_path)}",
        "limits=[{name: loss, series: shipper_lost_lines, max: 0}]",
    )
    answer = lab(
        "run",
        "log-loss",
        "--out",
        str(tmp_path / "run"),
        *(word for setting in settings for word in ("--set", setting)),
    )
    assert answer.code == 1, answer.text
    lossy, complete = verdict(tmp_path / "run")["shippers"]
    written = consume("logs-syslog-ng-lossless").keys()
    assert len(written) == sum(
        max(seq for pod, seq in written if pod == name) for name in {pod for pod, _ in written}
    )
    for result, topic in ((lossy, "logs"), (complete, "logs-syslog-ng-lossless")):
        lines = consume(topic)
        expected = {
            "written": len(written),
            "delivered": len(lines),
            "lost": len(written - lines.keys()),
            "duplicates": lines.total() - len(lines),
        }
        assert {name: result[name] for name in expected} == expected
    assert lossy["lost"] > complete["lost"] == 0
