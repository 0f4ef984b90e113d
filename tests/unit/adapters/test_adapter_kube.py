"""Tests the Kubernetes client against a mock server that lists, watches, fails and hangs."""

import base64
import json
import threading

import pytest
from adapter_fakes import silent
from pydantic import SecretStr

from lab.adapters.kube import EVENTS, NODES, PODS, Kube, VersionTooOld, api_server_answers
from lab.core.errors import Refused, Unavailable

APPS = "/apis/apps/v1/namespaces/lab"


@pytest.fixture
def kube(server, closed_port, tmp_path, monkeypatch):
    monkeypatch.setenv("HTTP_PROXY", f"http://127.0.0.1:{closed_port}")
    config = {
        "current-context": "lab",
        "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": "lab"}}],
        "clusters": [{"name": "lab", "cluster": {"server": f"http://127.0.0.1:{server.port}"}}],
        "users": [{"name": "lab", "user": {}}],
    }
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    kube = Kube(tmp_path / "kubeconfig")
    yield kube
    kube.close()


def listed(*names):
    return {
        "metadata": {"resourceVersion": "10"},
        "items": [{"metadata": {"name": name}} for name in names],
    }


def streaming(*lines, hold=None):
    """Return a route that streams these events in two chunks, and then ends or waits for `hold`."""

    def stream(handler):
        handler.send_response(200)
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        raw = b"".join(json.dumps(line).encode() + b"\n" for line in lines)
        for piece in (raw[:20], raw[20:]):
            handler.wfile.write(b"%x\r\n%s\r\n" % (len(piece), piece))
        if hold is not None:
            hold.wait(10)
        handler.wfile.write(b"0\r\n\r\n")

    return stream


def event(kind, name, **more):
    return {"type": kind, "object": {"metadata": {"name": name}} | more}


def test_collections_are_listed_as_plain_objects(server, kube):
    server.routes |= {f"GET {path}": (200, listed("a")) for path in (NODES, PODS)}
    assert [item["metadata"]["name"] for item in (*kube.nodes(), *kube.pods("app=app"))] == [
        "a"
    ] * 2
    assert server.asked[1] == ("GET", PODS, {"labelSelector": "app=app"})


def test_a_watch_starts_at_the_resource_version_of_the_list(server, kube):
    source = kube.pods_collection()
    server.routes[f"GET {PODS}"] = (200, listed("a"))
    objects, version = source.list()
    server.routes[f"GET {PODS}"] = streaming(event("ADDED", "b"), event("DELETED", "a"))
    seen = [(kind, item["metadata"]["name"]) for kind, item in source.watch(version)]
    assert ([item["metadata"]["name"] for item in objects], seen) == (
        ["a"],
        [("ADDED", "b"), ("DELETED", "a")],
    )
    asked = server.asked[-1][2]
    assert (asked["watch"], asked["resourceVersion"], asked["labelSelector"]) == (
        "1",
        "10",
        "app.kubernetes.io/name=app",
    )


def test_existing_events_are_skipped(server, kube):
    server.routes[f"GET {EVENTS}"] = (200, listed("old"))
    assert kube.events_collection().list() == ([], "10")
    assert server.asked[-1][2] == {"limit": "1"}


def test_closing_a_watch_from_another_thread_ends_it(server, kube):
    hold = threading.Event()
    server.routes[f"GET {NODES}"] = streaming(event("ADDED", "a"), hold=hold)
    stream = kube.nodes_collection().watch("1")
    for _, item in stream:
        assert item["metadata"]["name"] == "a"
        threading.Thread(target=stream.close).start()
    stream.close()
    hold.set()


def test_status_410_raises_version_too_old(server, kube):
    server.routes[f"GET {NODES}"] = (410, {"message": "too old"})
    with pytest.raises(VersionTooOld):
        kube.nodes_collection().watch("1")
    server.routes[f"GET {NODES}"] = streaming(
        {"type": "ERROR", "object": {"code": 410, "message": "too old"}}
    )
    with pytest.raises(VersionTooOld, match="too old"):
        list(kube.nodes_collection().watch("1"))


def test_a_watch_cut_in_the_middle_is_unavailable(server, kube):
    def cut(handler):
        handler.send_response(200)
        handler.send_header("Transfer-Encoding", "chunked")
        handler.end_headers()
        handler.wfile.write(b"40\r\n{")
        handler.close_connection = True

    server.routes[f"GET {NODES}"] = cut
    with pytest.raises(Unavailable, match="watch /api/v1/nodes"):
        list(kube.nodes_collection().watch("1"))


def test_statefulsets_with_pods_or_an_unobserved_generation_are_listed(server, kube):
    def stateful(name, generation, **status):
        return {"metadata": {"name": name, "generation": generation}, "status": status}

    listed = [
        stateful("gone", 2, observedGeneration=2, replicas=0),
        stateful("unseen", 3, observedGeneration=2),
        stateful("left", 1, observedGeneration=1, replicas=1),
    ]
    listed.append(stateful("current", 1, observedGeneration=1, replicas=0, currentReplicas=2))
    server.routes[f"GET {APPS}/statefulsets"] = (200, {"items": listed})
    assert kube.statefulsets_with_pods() == ["unseen", "left", "current"]


def test_a_secret_is_applied_and_appears_only_in_the_request_body(server, kube):
    path, kinds = "/api/v1/namespaces/lab/secrets/gossip", []

    def apply(handler):
        kinds.append(handler.headers["Content-Type"])
        handler.give(201, {})

    server.routes[f"PATCH {path}"] = apply
    kube.apply_secret("gossip", {"gossip.json": SecretStr("precious")})
    assert kinds == ["application/apply-patch+yaml"]  # A merge patch would not create the Secret.
    sent = json.loads(server.bodies[-1])
    assert (sent["kind"], sent["metadata"]["name"], sent["data"]) == (
        "Secret",
        "gossip",
        {"gossip.json": "cHJlY2lvdXM="},
    )
    server.routes[f"PATCH {path}"] = (500, {"message": "no"})
    with pytest.raises(Unavailable) as caught:
        kube.apply_secret("gossip", {"gossip.json": SecretStr("precious")})
    assert not [
        word
        for word in ("precious", "cHJl")
        if word in f"{caught.value} {caught.value!r} {server.asked}"
    ]


@pytest.mark.parametrize(
    ("call", "route", "query", "body"),
    [
        (
            lambda kube: kube.scale("app", 60),
            f"PATCH {APPS}/deployments/app/scale",
            {},
            {"spec": {"replicas": 60}},
        ),
        (lambda kube: kube.merge(APPS, {"paused": None}), f"PATCH {APPS}", {}, {"paused": None}),
        (
            lambda kube: kube.delete_pods("app=app"),
            f"DELETE {PODS}",
            {"labelSelector": "app=app"},
            {"gracePeriodSeconds": 0},
        ),
        (
            lambda kube: kube.delete(APPS),
            "none, as it is gone already",
            {},
            {"propagationPolicy": "Background"},
        ),
    ],
)
def test_a_change_reaches_the_server(server, kube, call, route, query, body):
    server.routes[route] = {}
    call(kube)
    assert (server.asked[0][2], json.loads(server.bodies[0])) == (query, body)


def test_an_error_status_raises_unavailable_with_the_servers_message(server, kube):
    server.routes[f"GET {NODES}"] = (503, {"message": "starting"})
    with pytest.raises(Unavailable, match=r"503 .*starting"):
        kube.nodes()


def test_a_throttled_request_is_repeated_except_for_probes(server, kube):
    def throttle(handler):
        handler.send_response(200 if len(server.asked) == 3 else 429)
        handler.send_header("Retry-After", "0")
        handler.send_header("Content-Length", "2")
        handler.end_headers()
        handler.wfile.write(b"{}")

    server.routes[f"GET {NODES}"] = throttle
    assert kube.get(NODES) == {}
    with pytest.raises(Unavailable, match="429"):
        kube.text(NODES)
    assert len(server.asked) == 4


def test_a_refused_connection_is_not_called_a_timeout(kube, closed_port, tmp_path, server):
    file = tmp_path / "kubeconfig"
    file.write_text(file.read_text().replace(str(server.port), str(closed_port)))
    with pytest.raises(Unavailable, match="Connection refused"):
        Kube(file).nodes()


def test_a_request_that_times_out_is_not_repeated(server, kube):
    server.routes[f"GET {NODES}"] = silent
    with pytest.raises(Unavailable, match="timed out"):
        kube.get(NODES, timeout_s=0.2)
    assert len(server.asked) <= 1


@pytest.mark.parametrize("text", [None, "not: [a kubeconfig"])
def test_a_missing_or_invalid_kubeconfig_suggests_lab_up(tmp_path, text):
    if text:
        (tmp_path / "kubeconfig").write_text(text)
    with pytest.raises(Refused, match="lab up"):
        Kube(tmp_path / "kubeconfig")


def test_the_client_key_is_written_to_the_folder_of_the_kubeconfig(tmp_path):
    data = base64.b64encode(
        str(tmp_path).encode()
    ).decode()  # The kubernetes package writes each distinct key only once.
    config = {
        "current-context": "it",
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "clusters": [{"name": "it", "cluster": {"server": "https://127.0.0.1:1"}}],
        "users": [{"name": "it", "user": {"client-key-data": data}}],
    }
    (tmp_path / "kubeconfig").write_text(json.dumps(config))
    Kube(tmp_path / "kubeconfig").close()
    assert str(tmp_path) in [leaf.read_text() for leaf in tmp_path.iterdir()]


@pytest.mark.parametrize(("status", "ready"), [(200, True), (401, True), (503, False)])
def test_any_status_below_500_counts_as_an_answer(server, closed_port, status, ready):
    server.routes["GET /readyz"] = (status, {})
    assert api_server_answers(f"http://127.0.0.1:{server.port}", 30) is ready
    assert not api_server_answers(f"http://127.0.0.1:{closed_port}")
