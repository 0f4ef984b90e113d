"""Tests the servers with the real HAProxy, OpenSearch and Collector on loopback. A test is skipped if this machine lacks its programs."""

import gzip
import json
import shutil
import signal
import ssl
import subprocess
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from lab.core.errors import Unavailable
from lab.deployments.deployment import HttpAddress
from lab.faults import reject_requests
from lab.faults.pause_proxy import PROXY
from lab.shippers.scenarios.writer import format_line
from tests.support.fakes import FakeAgent, FakeCluster, eventually
from tests.support.loopback_servers import running_servers, shipper
from tests.unit.deployments.destinations.test_receiver import field

pytestmark = pytest.mark.slow

LOGIN = ("Authorization", 'Bearer a "b", $c #d')
PLAIN, SECURE = (
    HttpAddress("logs.example", 80),
    HttpAddress("logs.example", 443, tls=True, client_certificate=True, login=LOGIN),
)


class LocalAgent(FakeAgent):
    def run(self, node, argv, timeout_s):
        return subprocess.run(argv, timeout=timeout_s, check=False).returncode, ""


@contextmanager
def rejecting(servers, node, reason):
    """Inject the fault, and wait until the proxy has it."""
    fault, cluster = servers.destination.reject(node, reason), FakeCluster(LocalAgent())
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(reject_requests, "FAULTS_FOLDER", servers.plan.layout.faults)
        fault.heal(cluster)
        fault.inject(cluster)
        assert fault.has_effect(cluster)
        cluster.clock.sleep(0.5)
        yield
        fault.heal(cluster)
        assert not fault.is_active(cluster)
        cluster.clock.sleep(0.5)


def lines(first, last, size=None):
    return "".join(format_line("app", number, size) for number in range(first, last + 1)).encode()


def bulk(documents, **parameters):
    action = json.dumps({"index": {"_index": "logs", **parameters}}).encode()
    return b"".join(b"%b\n%b\n" % (action, document) for document in documents.splitlines())


def statuses(answer):
    assert answer[0] == 200, answer
    return [item["index"]["status"] for item in json.loads(answer[1])["items"]]


@pytest.fixture
def plain(tmp_path):
    with running_servers(
        tmp_path, [shipper("a", ("json", PLAIN), ("json", SECURE)), shipper("b", ("json", PLAIN))]
    ) as servers:
        yield servers


def test_a_secure_address_needs_the_certificate_and_the_login(plain):
    assert (
        plain.send(1, "/", lines(1, 1))[0]
        == plain.send(1, "/", lines(2, 2), {LOGIN[0]: LOGIN[1] + "x"})[0]
        == 401
    )
    with pytest.raises((ssl.SSLError, ConnectionError)):
        plain.send(1, "/", lines(3, 3), dict([LOGIN]), client_certificate=False)
    assert (
        plain.send(
            1, "/", iter([gzip.compress(lines(4, 5))]), dict([LOGIN, ("Content-Encoding", "gzip")])
        )[0]
        == 200
    )
    assert [plain.lines(output).seen for output in range(3)] == [{}, {"app": b"\1\0\0\0\1\1"}, {}]
    assert plain.destination.rejections("one", "login") == {
        "a": 0,
        "b": 0,
    }  # A wrong password is no proof of the injected fault.


@pytest.mark.parametrize(
    ("reason", "status"), [("429", 429), ("500", 500), ("503", 503), ("login", 401)]
)
def test_a_rejection_hits_one_node_until_it_is_healed(plain, reason, status):
    with rejecting(plain, "two", reason):
        assert plain.send(2, "/", lines(1, 1, 2_000_000), node="two")[0] == status
        assert plain.send(2, "/", lines(2, 2))[0] == 200
    assert plain.send(2, "/", lines(3, 3), node="two")[0] == 200
    assert plain.lines(2).seen == {"app": b"\1\0\1\1"}
    assert [plain.destination.rejections(node, reason) for node in ("one", "two")] == [
        {"a": 0, "b": 0},
        {"a": 0, "b": 1},
    ]


def test_the_sender_of_each_line_is_known(plain):
    plain.send(0, "/", lines(1, 1), node="two")
    plain.send(2, "/", lines(1, 1))
    plain.send(2, "/", lines(1, 1), node="two")
    assert [plain.lines(output).senders for output in range(3)] == [
        {"app": ["two"]},
        {},
        {"app": ["one", "two"]},
    ]
    assert [plain.lines(output).first_rejection for output in range(3)] == [""] * 3


def test_a_failed_handshake_and_tls_at_a_plain_port_are_reported(plain):
    with pytest.raises((ssl.SSLError, ConnectionError)):
        plain.send(1, "/", lines(1, 1), dict([LOGIN]), client_certificate=False)
    connection = plain.connect(1)
    connection.port = plain.plan.frontends[0].port
    with closing(connection), pytest.raises((ssl.SSLError, ConnectionError)):
        connection.connect()
    eventually(
        lambda: (
            "certificate" in plain.lines(1).first_rejection
            and "without TLS" in plain.lines(0).first_rejection
        )
    )


def test_a_frozen_proxy_keeps_its_connections(plain):
    process = plain.processes["haproxy"]
    assert plain.destination.answers()
    assert (
        not Path("/proc").exists() or Path(f"/proc/{process.pid}/comm").read_text().strip() == PROXY
    )
    with closing(plain.connect(0)) as connection:
        connection.connect()
        process.send_signal(signal.SIGSTOP)
        connection.request("POST", "/", lines(1, 1))
        assert (plain.destination.answers(), plain.lines(0).seen) == (False, {})
        process.send_signal(signal.SIGCONT)
        assert connection.getresponse().status == 200
    assert (plain.destination.answers(), plain.lines(0).distinct) == (True, {"app": 1})


def test_there_is_no_count_after_a_server_has_died(plain):
    plain.processes["haproxy"].kill()
    plain.processes["haproxy"].wait()
    with pytest.raises(Unavailable, match="HAProxy is not running"):
        plain.lines(0)


@pytest.fixture(scope="module")
def search(tmp_path_factory):
    with running_servers(
        tmp_path_factory.mktemp("search"),
        [shipper(name, ("opensearch", PLAIN)) for name in "abcdef"],
    ) as servers:
        yield servers


def test_opensearch_counts_two_shippers_with_one_index_apart(search):
    assert (
        statuses(search.send(0, "/_bulk", bulk(lines(1, 12_000), _type="_doc", pipeline="theirs")))
        == [201] * 12_000
    )
    assert search.lines(0).distinct == {"app": 12_000}
    assert (
        statuses(search.send(0, "/_bulk", bulk(lines(1, 2) + lines(12_001, 12_001, 2_000_000))))
        == [201] * 3
    )
    assert search.send(1, "/logs/_doc", lines(7, 7))[0] == 201
    first, second = search.lines(0), search.lines(1)
    assert (first.distinct, first.duplicates, first.cut, first.joined) == (
        {"app": 12_001},
        2,
        {"app": set()},
        {},
    )
    assert (second.distinct, second.duplicates, second.highest_number("app")) == ({"app": 1}, 0, 7)


def test_withheld_items_are_not_stored(search):
    with rejecting(search, "two", "bulk-items"):
        answer = search.send(2, "/_bulk", bulk(lines(1, 4)), node="two")
        assert statuses(search.send(2, "/_bulk", bulk(lines(5, 6)))) == [201, 201]
    assert (statuses(answer), b'"errors":true' in answer[1], b"--output" in answer[1]) == (
        [429, 201, 429, 201],
        True,
        False,
    )
    assert search.lines(2).seen == {"app": b"\1\0\1\0\1\1\1"}
    assert search.destination.rejections("two", "bulk-items")["c"] == 2


def test_a_field_that_changes_its_type_costs_its_line(search):
    documents = lines(1, 1) + lines(2, 2).replace(b'"seq": 2', b'"seq": "two"') + lines(3, 3)
    assert statuses(search.send(3, "/_bulk", bulk(documents))) == [201, 400, 201]
    assert search.lines(3).seen == {"app": b"\1\1\0\1"}
    assert search.destination.rejections("one", "field-type") == dict.fromkeys("abcef", 0) | {
        "d": 1
    }
    assert "failed to parse field [seq]" in search.lines(3).first_rejection


def test_a_document_that_is_sent_again_with_its_id_is_no_duplicate(search):
    for status in (201, 200):
        assert statuses(
            search.send(4, "/_bulk", bulk(lines(1, 1), _id="x", _index="<logs-{now/d}>"))
        ) == [status]
        assert (search.lines(4).distinct, search.lines(4).duplicates) == ({"app": 1}, 0)


def test_bad_documents_and_names_fail_without_stopping_the_count(search):
    body = (
        bulk(b"{\n[]\n\xff") + bulk(lines(1, 1), _index="Capital") + bulk(lines(3, 3), _index="é")
    )
    assert statuses(search.send(5, "/_bulk", body)) == [400] * 4 + [201]
    assert (
        search.send(5, "/_bulk", bulk(lines(2, 2)) + bulk(lines(4, 4), _index="<logs-{>"))[0] == 400
    )
    assert search.lines(5).seen == {"app": b"\1\0\0\1"}


def export(text):
    return field(
        1, field(2, b"".join(field(2, field(5, field(1, line))) for line in text.splitlines()))
    )


def call_grpc(servers, output, message, *options):
    """Return the headers and trailers of the answer."""
    frontend, pem = servers.plan.frontends[output], servers.folder
    url = f"http{'s' * frontend.address.tls}://127.0.0.1:{frontend.port}/opentelemetry.proto.collector.logs.v1.LogsService/Export"
    argv = [
        "curl",
        "--silent",
        "--noproxy",
        "*",
        "--http2-prior-knowledge",
        "--dump-header",
        "-",
        "--output",
        "/dev/null",
        *options,
    ]
    argv += [
        "--cacert",
        pem / "ca.pem",
        "--cert",
        pem / "certificate.pem",
        "--key",
        pem / "key.pem",
        "-H",
        ": ".join(LOGIN),
    ]
    argv += [
        "-H",
        "Content-Type: application/grpc",
        "-H",
        "TE: trailers",
        "--data-binary",
        "@-",
        url,
    ]
    frame = bytes([bool(options)]) + len(message).to_bytes(4) + message
    return subprocess.run(
        argv, input=frame, capture_output=True, timeout=60, check=False
    ).stdout.decode()


@pytest.mark.skipif(not shutil.which("curl"), reason="curl is the gRPC client")
@pytest.mark.parametrize("address", [PLAIN, SECURE])
def test_the_collector_takes_grpc_up_to_its_limit(tmp_path, address):
    with running_servers(tmp_path, [shipper("a", ("otlp-grpc", address))]) as servers:
        assert "grpc-status: 0" in call_grpc(servers, 0, export(lines(1, 2)))
        too_large = gzip.compress(export(lines(3, 5, 1_500_000)), 1)
        assert "grpc-status: 8" in call_grpc(servers, 0, too_large, "-H", "grpc-encoding: gzip")
        assert "grpc-status: 8" in call_grpc(servers, 0, gzip.decompress(too_large))
        with rejecting(servers, "one", "503"):
            assert "HTTP/2 503" in call_grpc(servers, 0, export(lines(6, 6)))
        eventually(lambda: servers.destination.rejections("one", "batch-size") == {"a": 2})
        assert "larger than max" in servers.lines(0).first_rejection
        assert (servers.lines(0).seen, servers.destination.rejections("one", "503")) == (
            {"app": b"\1\1\1"},
            {"a": 1},
        )


def test_the_collector_takes_http_at_any_path(tmp_path):
    with running_servers(tmp_path, [shipper("a", ("otlp-http", PLAIN))]) as servers:
        assert (
            servers.send(
                0,
                "/otlp/v1/logs",
                export(lines(1, 2)),
                {"Content-Type": "application/x-protobuf"},
                node="two",
            )[0]
            == 200
        )
        assert servers.send(0, "/otlp/v1/metrics", b"{}")[0] == 200
        assert (
            servers.send(
                0, "/v1/logs", export(lines(3, 4))[:-9], {"Content-Type": "application/x-protobuf"}
            )[0]
            == 400
        )
        assert (servers.lines(0).seen, servers.lines(0).senders) == (
            {"app": b"\1\1\1"},
            {"app": ["two"]},
        )
        eventually(lambda: "POST /v1/logs got the status 400" in servers.lines(0).first_rejection)
