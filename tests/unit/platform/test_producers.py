"""Tests how the producers and their normal rate are read from Kafka's request log."""

import pytest

from lab.adapters.kafka_quota import LoggedProduce, parse_request_log
from lab.platform.quota import measure_producers

LINE = (
    '2027-01-01T10:20:59,505 DEBUG logger Completed request:{"isForwarded":false,"requestHeader":{"requestApiKey":0,"requestApiVersion":10,'
    '"correlationId":4,"clientId":"rdkafka","requestApiKeyName":"PRODUCE"},"request":{"transactionalId":null,"acks":-1,"timeoutMs":30000,'
    '"topicData":[{"name":"t","partitionData":[{"index":0,"recordsSizeInBytes":1070}]}]},"throttleTimeMs":0,"listener":"EXTERNAL"}'
)
"""Kafka 4.3.1 logged this line. The response and the timings are left out."""


def flushes(client_id, times_s, size_bytes, topic="logs"):
    return [
        LoggedProduce(1.8e9 + at_s, client_id, frozenset({topic}), size_bytes) for at_s in times_s
    ]


def test_only_whole_produce_requests_are_read():
    by_id = LINE.replace('"name":"t"', '"topicId":"abc"').replace("59,505", "59,755")
    text = "\n".join(
        [
            LINE,
            LINE[:-20],
            LINE.replace("PRODUCE", "FETCH"),
            "2027-01-01T10:21:00,000 WARN other",
            by_id,
        ]
    )
    first, second = parse_request_log(text)
    assert (first.client_id, first.topics, first.size_bytes, second.topics) == (
        "rdkafka",
        {"t"},
        1114,
        {"abc"},
    )
    assert second.at_s - first.at_s == pytest.approx(0.25, abs=0.001)


def test_pods_with_one_client_id_share_a_rate_and_those_with_their_own_do_not():
    own = measure_producers(request for pod in "abcd" for request in flushes(pod, range(30), 1000))
    shared = measure_producers(
        request for _ in "abcd" for request in flushes("beats", range(30), 1000)
    )
    assert (own.client_ids, own.bytes_per_s) == (("a", "b", "c", "d"), pytest.approx(1000))
    assert (shared.client_ids, shared.bytes_per_s) == (("beats",), pytest.approx(4000))


@pytest.mark.parametrize("times_s", [(0, 10, 20, 30), (5, 15, 25)])
def test_the_rate_does_not_depend_on_how_many_flushes_were_caught(times_s):
    assert measure_producers(flushes("beats", times_s, 10_000)).bytes_per_s == pytest.approx(1000)


def test_the_busiest_shipper_gives_the_rate():
    requests = [
        *flushes("a", range(30), 900),
        *flushes("b", range(30), 1100),
        *flushes("beats", range(30), 1500, "other"),
    ]
    assert measure_producers(requests).bytes_per_s == pytest.approx(1500)
    assert measure_producers(requests[:60]).bytes_per_s == pytest.approx(1000)


def test_the_metrics_sidecars_beside_a_stock_shipper_are_left_out():
    metrics = [
        request for pod in "abcd" for request in flushes(pod, range(0, 30, 5), 300, "metrics")
    ]
    found = measure_producers([*metrics, *flushes("beats", (5, 15, 25), 10_000)])
    assert (found.client_ids, found.bytes_per_s) == (("beats",), pytest.approx(1000))
    assert (
        measure_producers(metrics)
        is measure_producers([*metrics, *flushes("fluentd", (3,), 10_000)])
        is None
    )
    assert measure_producers([*metrics, *flushes("a", range(30), 1000)]).client_ids == ("a",)


def test_a_single_flush_has_no_rate():
    assert (
        measure_producers([])
        is measure_producers(flushes("fluentd", (3, 3.1, 3.2), 10_000))
        is None
    )
