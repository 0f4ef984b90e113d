import base64
import csv
import gzip
import io
import json
import zlib
from pathlib import Path

import cramjam
import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.adapters.kafka_topic import Batch
from lab.core.paths import project
from lab.deployments.destinations.receiver import decoding, loki, spool
from lab.deployments.destinations.receiver.decoding import read_body
from lab.deployments.destinations.receiver.dispatch import Receiver
from lab.deployments.destinations.receiver.messages import BadRequest, Request
from lab.deployments.destinations.receiver.opensearch import OpenSearch
from lab.deployments.destinations.receiver.settings import ReceiverSettings
from lab.logs.arrivals import LineArrivals
from lab.shippers.scenarios.writer import format_line
from tests.support import loki_pushes
from tests.support.loki_pushes import field

NOW_S = 1_800_000_000
RECORDED = sorted((Path(__file__).parents[3] / "data" / "recorded" / "requests").glob("*.json"))
PATHS = {"loki": "/loki/api/v1/push", "splunk": "/services/collector/event", "opensearch": "/_bulk"}


def line(number, size=None):
    return format_line("app", number, size).strip()


def push(*entries, labels=None):
    """Return a JSON push of entries, each with its age in seconds, its line, and perhaps its metadata."""
    values = [[str((NOW_S - age_s) * 10**9), *rest] for age_s, *rest in entries]
    return json.dumps(
        {"streams": [{"stream": {"job": "a"} if labels is None else labels, "values": values}]}
    ).encode()


def protobuf_push(*texts, labels=b'{job="a \\"b\\", c", pod="d"}'):
    entries = b"".join(
        field(2, field(1, field(1, NOW_S) + field(2, 5)) + field(2, text.encode()))
        for text in texts
    )
    return bytes(cramjam.snappy.compress_raw(field(1, field(1, labels) + entries)))


class Output:
    """Sends the requests of one output to a receiver."""

    def __init__(self, kind, now_s=NOW_S):
        self.kind, self.now_s = kind, now_s
        self.receiver = Receiver(
            ReceiverSettings([kind], [], "", {"opensearch": 0}, {}, "", ""), lambda: self.now_s
        )

    def send(self, body, content_type="application/json", encoding="", path=None, node="one"):
        request = Request("POST", path or PATHS.get(self.kind, "/"), body, content_type, node=node)
        return self.receiver.answer_shipper(0, request, encoding).status

    def lines(self):
        arrivals, after, more = LineArrivals(sized=True), 0, True
        arrivals.expect({"app": 0}, 0)
        while more:
            page = json.loads(self.receiver.answer_lab(f"/batches/{after}").body)
            for batch in page["batches"]:
                arrivals.add(
                    [
                        Batch(
                            bytes(cramjam.snappy.decompress_raw(base64.b64decode(batch["snappy"]))),
                            batch["records"],
                            0,
                        )
                    ],
                    0,
                )
                after = batch["number"]
            more = page["more"]
        return arrivals

    def numbers(self):
        return [
            number
            for number, seen in enumerate(self.lines().seen.get("app", b""))
            if seen and number
        ]

    def observed(self):
        return json.loads(self.receiver.answer_lab("/batches/0").body)["outputs"][0]

    def rejections(self):
        return {
            reason: count
            for _, _, reason, count in json.loads(self.receiver.answer_lab("/rejections").body)[
                "rejections"
            ]
        }


@pytest.fixture(scope="module", autouse=True)
def _without_opensearch():
    """Let the documents go straight to the answer's records. test_http_servers.py has the real server."""

    def write(self, output, items):
        self.documents = [*getattr(self, "documents", []), *(item.source for item in items)]
        return [{item.action: {"status": 201}} for item in items]

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(OpenSearch, "write", write)
        patch.setattr(
            OpenSearch, "copy_page_to", lambda self, to: to.add(0, vars(self).pop("documents", []))
        )
        yield


def test_a_copy_that_loki_drops_still_shows_its_sender():
    output = Output("loki")
    for node in ("one", "two", "unknown"):
        assert output.send(protobuf_push(line(1)), "application/x-protobuf", node=node) == 204
    assert (output.observed()["senders"], output.lines().duplicates) == ({"app": ["one", "two"]}, 0)


def test_only_the_first_rejection_is_kept():
    output = Output("loki")
    assert (output.send(push((0, line(1)))), output.observed()["first_rejection"]) == (204, "")
    assert output.send(push((0, line(2)), labels={"a.b": "c"})) == output.send(b"{") == 400
    expected = "POST /loki/api/v1/push got the status 400; couldn't parse labels: invalid name a.b"
    assert output.observed()["first_rejection"] == expected


def test_the_first_rejected_item_is_one_with_a_line_of_the_writers(monkeypatch):
    results = [
        {"index": {"status": 400, "error": {"reason": reason}}}
        for reason in ("another pod", "a writer")
    ]
    monkeypatch.setattr(OpenSearch, "write", lambda *_: results)
    output, action = Output("opensearch"), '{"index": {"_index": "logs"}}'
    assert output.send(f"{action}\n{{}}\n{action}\n{line(1)}\n".encode()) == 200
    assert output.observed()["first_rejection"].endswith(
        'an item has the status 400: {"reason": "a writer"}'
    )


@pytest.mark.parametrize("file", RECORDED, ids=lambda file: file.stem)
def test_the_request_of_a_real_shipper_is_counted(file):
    """Each shipper has read the first three lines of a writer."""
    recorded = json.loads(file.read_text())
    output = Output(recorded["kind"], recorded["time_s"])
    status = output.send(
        base64.b64decode(recorded["body"]),
        recorded["content_type"],
        recorded["encoding"],
        recorded["path"],
    )
    lines = output.lines()
    assert (status // 100, lines.seen, lines.duplicates, lines.cut, lines.joined) == (
        2,
        {"app": b"\1" * 4},
        0,
        {"app": set()},
        {},
    )


@pytest.mark.parametrize(
    ("encoding", "compress"),
    [
        ("gzip", lambda body: gzip.compress(body[:9]) + gzip.compress(body[9:])),
        ("deflate", zlib.compress),
        ("zstd", cramjam.zstd.compress),
        ("snappy", cramjam.snappy.compress_raw),
    ],
)
def test_a_compressed_body_is_counted_only_if_it_is_whole_and_within_the_limit(
    monkeypatch, encoding, compress
):
    output = Output("json")
    monkeypatch.setattr(decoding, "BODY_BYTES_MAX", 1000)
    bodies = (
        compress(line(1).encode()),
        bytes(compress(line(2).encode()))[:-3],
        compress(line(3, 1000).encode()),
    )
    assert [output.send(bytes(body), encoding=encoding) for body in bodies] == [200, 400, 413]
    assert output.numbers() == [1]


@pytest.mark.parametrize(
    "form", ["{}\n{}\n", "\ufeff[{},{}]", "{}{}", "text {}\r\ntext {}", '{{"logs":[{},{}]}}']
)
def test_neighbours_in_a_body_are_not_joined_lines(form):
    output = Output("json")
    output.send(form.format(line(1), line(2)).encode())
    lines = output.lines()
    assert (lines.distinct, lines.joined) == ({"app": 2}, {})


def test_joined_cut_and_repeated_lines_are_told_from_a_line_that_is_both_raw_and_parsed():
    output = Output("json")
    both = [
        {"log": line(1), **json.loads(line(1))},
        {"log": "pipeline: of another pod"},
        {"log": "and one more"},
    ]
    for records in (
        both,
        [{"log": f"{line(2)}\n{line(3)}"}],
        [{"log": line(4)[:-20]}],
        [{"log": line(5)}] * 2,
    ):
        output.send(json.dumps(records).encode())
    lines = output.lines()
    assert (lines.distinct, lines.duplicates, lines.joined, lines.cut) == (
        {"app": 5},
        1,
        {"app": {3}},
        {"app": {4}},
    )


def test_records_without_a_line_leave_a_sample():
    output = Output("json")
    output.send(b'{"message": "masked"}')
    assert b"masked" in output.lines().unreadable


def test_a_page_is_kept_until_the_next_read_confirms_it(monkeypatch):
    monkeypatch.setattr(spool, "PAGE_BYTES", 1)
    kept = spool.Spool()
    for number in (1, 2):
        kept.add(0, [line(number).encode()])
    pages = [kept.acknowledge_and_read(after) for after in (0, 0, 1, 2, 0)]
    assert [([batch["number"] for batch in page], more) for page, more in pages] == [
        ([1], True)
    ] * 2 + [([2], False)] + [([], False)] * 2


@pytest.mark.parametrize(
    ("body", "numbers"),
    [
        (push((0, line(1)), (0, line(2, loki.LINE_BYTES_MAX)), (0, line(3))), [1, 3]),
        (push((8 * 86400, line(1)), (6 * 86400, line(2))), [2]),
        (push((-700, line(1)), (-500, line(2))), [2]),
        (push((0, line(1)), (3700, line(2)), (3500, line(3))), [1, 3]),
        (push((0, line(1)), labels={f"label{number}": "a" for number in range(16)}), []),
        (push((0, line(1)), labels={"app.kubernetes.io/name": "a"}), []),
        (push((0, line(1)), labels={"job": "a" * 2049}), []),
        (push((0, line(1), {"a": "b" * 65536}), (0, line(2), {"a": "b" * 65535})), [2]),
        (push((0, line(1), {f"a{number}": "b" for number in range(129)})), []),
    ],
    ids=[
        "long",
        "old",
        "future",
        "behind",
        "labels",
        "name",
        "value",
        "metadata size",
        "metadata count",
    ],
)
def test_loki_rejects_invalid_entries_and_keeps_the_others(body, numbers):
    output = Output("loki")
    assert (output.send(body), output.numbers()) == (400, numbers)


@pytest.mark.parametrize(
    "labels",
    [{"job": ""}, {"service_name": "a", **{f"label{number}": "a" for number in range(15)}}],
)
def test_loki_supplies_a_service_name_and_does_not_count_it(labels):
    output = Output("loki")
    assert (output.send(push((0, line(1)), labels=labels)), output.numbers()) == (204, [1])


def test_loki_rejects_a_whole_push_that_is_empty_or_has_an_invalid_label_name():
    output = Output("loki")
    streams = [
        json.loads(push((0, line(number)), labels={name: "a"}))["streams"][0]
        for number, name in ((1, "job"), (2, "a.b"))
    ]
    assert (
        [output.send(json.dumps({"streams": one}).encode()) for one in (streams, [])],
        output.numbers(),
    ) == ([400, 422], [])


def test_loki_keeps_a_line_twice_if_its_metadata_differs():
    def in_protobuf(pod):
        entry = (
            field(1, field(1, NOW_S))
            + field(2, line(1).encode())
            + field(3, field(1, b"pod") + field(2, pod))
        )
        return bytes(
            cramjam.snappy.compress_raw(field(1, field(1, b'{job="a"}') + field(2, entry)))
        )

    output = Output("loki")
    assert output.send(push((0, line(1), {"pod": "a"}))) == 204
    assert [output.send(in_protobuf(pod), "application/x-protobuf") for pod in (b"a", b"b")] == [
        204,
        204,
    ]
    assert output.lines().duplicates == 1


def test_loki_keeps_equal_entries_once():
    output = Output("loki")
    assert [
        output.send(protobuf_push(line(1), line(2)), "application/x-protobuf", encoding)
        for encoding in ("", "snappy")
    ] == [204, 204]
    assert output.send(push((1, line(1)))) == 204
    lines = output.lines()
    assert (lines.distinct, lines.duplicates) == ({"app": 2}, 1)


@pytest.mark.slow
def test_loki_limits_the_size_of_a_request_and_the_rate_of_each_node():
    output = Output("loki")

    def megabytes(count, first):
        return push(*((0, line(number, 250_000)) for number in range(first, first + 4 * count)))

    assert [
        output.send(megabytes(5, 100)),
        output.send(gzip.compress(push(*[(0, "a" * 250_000)] * 28)), encoding="gzip"),
    ] == [413, 429]
    assert [
        output.send(megabytes(4, 1)),
        output.send(megabytes(4, 200)),
        output.send(megabytes(4, 17), node="two"),
    ] == [204, 429, 204]
    output.now_s += 1
    assert output.send(megabytes(4, 33)) == 204
    assert (output.numbers(), output.rejections()) == (
        list(range(1, 49)),
        {"batch-size": 2, "429": 1},
    )


def test_the_stand_in_gives_the_answers_and_counts_of_a_real_loki():
    with (project() / "docs/shippers/results/loki.csv").open(encoding="utf-8") as rows:
        real = {row["pushes"]: (row["statuses"], int(row["lines"])) for row in csv.DictReader(rows)}
    own = {}
    for name, pushes in loki_pushes.cases(NOW_S).items():
        receiver = Output("loki").receiver
        answers = [
            receiver.answer_shipper(0, Request("POST", PATHS["loki"], body, kind, node="one"))
            for kind, body in pushes
        ]
        own[name] = (
            " ".join(str(answer.status) for answer in answers),
            sum(len(answer.records) for answer in answers),
        )
    assert own == real


def test_loki_limits_the_streams(monkeypatch):
    monkeypatch.setattr(loki, "STREAMS_MAX", 1)
    output = Output("loki")
    assert [
        output.send(push((0, line(number)), labels={"job": job}))
        for number, job in enumerate("aba", 1)
    ] == [204, 429, 204]
    assert output.numbers() == [1, 3]


@pytest.mark.parametrize("invalid", ['{"event": ""}', '{"time": 1}', "{"])
def test_splunk_keeps_the_events_before_an_invalid_one(invalid):
    output = Output("splunk")
    assert output.send(f'{{"event": {line(1)}}}{invalid}{{"event": {line(2)}}}'.encode()) == 400
    assert output.send(f"{line(3)}\n{line(4)}".encode(), path="/services/collector/raw") == 200
    assert output.numbers() == [1, 3, 4]


@pytest.mark.parametrize(
    "action",
    ["", "[]\n", '{"index": 1}\n', '{"index": {}}\n', '{"drop": {"_index": "a"}}\n', "{\n"],
)
def test_a_malformed_bulk_request_stores_nothing(action):
    output = Output("opensearch")
    assert (
        output.send(f'{{"index": {{"_index": "a"}}}}\n{line(1)}\n{action}{line(2)}\n'.encode()),
        output.numbers(),
    ) == (400, [])


def test_chunks_are_joined_and_the_next_request_stays_unread():
    stream = io.BytesIO(b"2;name=value\r\nab\r\nA\r\n0123456789\r\n0\r\nTrailer: a\r\n\r\nPOST")
    assert (read_body(stream, "", "Chunked"), stream.read()) == (b"ab0123456789", b"POST")


@pytest.mark.parametrize(
    ("sent", "length", "encoding"),
    [(b"ab", "3", ""), (b"ab", "-1", ""), (b"2\r\nab\r\n", "", "chunked")],
)
def test_an_incomplete_body_is_rejected(sent, length, encoding):
    with pytest.raises(BadRequest):
        read_body(io.BytesIO(sent), length, encoding)


VALID = [
    push((0, line(1))),
    bytes(cramjam.snappy.decompress_raw(protobuf_push(line(1)))),
    f'{{"event": {line(1)}}}'.encode(),
    f'{{"create": {{"_index": "a"}}}}\n{line(1)}\n'.encode(),
    field(1, field(2, field(2, field(5, field(1, line(1).encode()))))),
]
KEYS = st.sampled_from(["streams", "stream", "values", "event", "index", "_index"])
VALUES = st.recursive(
    st.none() | st.floats() | st.text(max_size=3),
    lambda inner: st.lists(inner) | st.dictionaries(KEYS, inner),
    max_leaves=8,
)
DAMAGED = st.builds(
    lambda body, at, cut, new: body[:at] + new + body[at + cut :],
    st.sampled_from(VALID),
    st.integers(0, 120),
    st.sampled_from([0, 1, 2, 999]),
    st.binary(max_size=3),
)


@pytest.mark.slow
@pytest.mark.parametrize("kind", ["loki", "splunk", "json", "opensearch", "otlp-grpc"])
@settings(derandomize=True, max_examples=200, deadline=None, database=None)
@given(
    body=DAMAGED | st.binary() | VALUES.map(lambda value: json.dumps(value).encode() + b"\n"),
    encoding=st.sampled_from(["gzip", "zstd", "br"]),
)
def test_a_bad_request_gets_an_answer_and_a_rejected_line_is_not_counted(kind, body, encoding):
    snappy = bytes(cramjam.snappy.compress_raw(body))
    for arguments in (
        (body,),
        (body, ""),
        (snappy, "application/x-protobuf", "snappy"),
        (body, "application/json", encoding),
    ):
        output = Output(kind)
        status = output.send(*arguments)
        assert status in (200, 204, 400, 413, 415, 422)
        assert (
            status < 300 or kind == "splunk" or not output.numbers()
        )  # Splunk keeps the events before an invalid one.
