"""Provides a made-up cluster that answers the requests of `lab margin`, in memory or over HTTP.

The answers have the form of a real kubelet's. On cgroup v2, cAdvisor shows a weight as shares.
"""

import gzip
import io
import json
import threading
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

import urllib3

BOOT_S = 1_700_000_000
UPTIME_S = 86_400


@dataclass
class MockNode:
    """Describes a node. `weights` has the files of the cgroups that cAdvisor shows."""

    name: str
    cores: int = 64
    version: int = 2
    weights: dict = field(
        default_factory=lambda: {
            "/kubepods.slice": 2500,
            "/system.slice/kubelet.service": 100,
            "/system.slice/containerd.service": 100,
        }
    )
    use: dict = field(default_factory=lambda: {"kubelet": 0.2, "runtime": 0.3})
    outside_pods_cores: float = 0.8
    outside_pods_rise_cores: float = 0.0
    """The use outside the pods has risen by this much just before the first request."""
    config: dict = field(default_factory=dict)
    labels: dict = field(default_factory=dict)
    system: str = "linux"
    ready: str = "True"
    has_version_metric: bool = True
    more_metrics: str = ""
    pods: int = 0
    log: str = ""
    answers: dict = field(default_factory=dict)
    """A status and a body, or an exception, replace the answer to these requests."""

    def as_object(self):
        status = {
            "capacity": {"cpu": str(self.cores)},
            "conditions": [{"type": "Ready", "status": self.ready}],
            "nodeInfo": {"operatingSystem": self.system, "kubeletVersion": "v1.34.3"},
            "images": [
                {"names": [f"registry.example/image-{number}@sha256:{64 * 'a'}"]}
                for number in range(self.pods)
            ],
        }
        return {
            "metadata": {"name": self.name, "labels": self.labels},
            "spec": {},
            "status": status,
        }

    def answer(self, request, now_s):
        match request.split("/"):
            case ["configz"]:
                return {"kubeletconfig": {"enforceNodeAllocatable": ["pods"], **self.config}}
            case ["stats", "summary"]:
                return self._summary(UPTIME_S + round(now_s))
            case ["metrics"]:
                return f"kubelet_cgroup_version {self.version}\n" if self.has_version_metric else ""
            case ["metrics", "cadvisor"]:
                return self._cadvisor()
            case ["containerLogs", "kube-system", _, "kubelet-weight"]:
                return self.log
        raise AssertionError(request)

    def _summary(self, uptime_s):
        def cpu(cores, rise_cores=0.0):
            used_s = cores * uptime_s + rise_cores * (uptime_s - UPTIME_S)
            return {"time": _time(BOOT_S + uptime_s), "usageCoreNanoSeconds": round(used_s * 1e9)}

        services = [
            {"name": name, "cpu": cpu(cores)} for name, cores in (self.use | {"pods": 1}).items()
        ]
        node = {
            "startTime": _time(BOOT_S),
            "cpu": cpu(1 + self.outside_pods_cores, self.outside_pods_rise_cores),
            "systemContainers": services,
        }
        container = {"name": "app", "cpu": cpu(0.1), "memory": cpu(0.1)}
        return {"node": node, "pods": self.pods * [{"containers": 6 * [container]}]}

    def _cadvisor(self):
        lines = []
        for path, weight in self.weights.items():
            shares = (
                weight if self.version == 1 or not weight else 2 + (weight - 1) * 262_142 // 9_999
            )
            labels = f'container="",id="{path}",image="",name="",namespace="",pod=""'
            if self.pods or "kubepods" not in path:  # cAdvisor omits a use of 0.
                lines.append(f"container_cpu_usage_seconds_total{{{labels}}} 12.5 1700000000000")
            lines.append(f"container_spec_cpu_shares{{{labels}}} {shares}")
        lines += 150 * self.pods * [f'container_other{{id="/kubepods.slice/{250 * "a"}"}} 1']
        return "\n".join([*lines, self.more_metrics, ""])


def mock_pod(name, *containers, namespace="shop", owner=None, labels=None, **spec):
    """Return a running pod. A container is an object, or the name of its image."""
    metadata = {"name": name, "namespace": namespace, "labels": labels or {}}
    if owner:
        kind, owner_name = owner.split("/")
        metadata["ownerReferences"] = [{"kind": kind, "name": owner_name}]
    containers = [
        item if isinstance(item, dict) else {"name": f"c{number}", "image": item}
        for number, item in enumerate(containers)
    ]
    status = {"containerStatuses": [{"state": {"running": {}}}]}
    return {"metadata": metadata, "spec": {"containers": containers, **spec}, "status": status}


def daemonset_pod(node):
    return mock_pod(
        f"kubelet-weight-{node}",
        "busybox",
        namespace="kube-system",
        owner="DaemonSet/kubelet-weight",
        nodeName=node,
    )


class MockCluster:
    """Implements `KubeTransport`, and records the time, method and target of each request."""

    def __init__(self, clock, nodes, pods=(), denied=()):
        self.clock = clock
        self.nodes = {node.name: node for node in nodes}
        self.pods = list(pods)
        self.denied = denied
        self.requests = []

    def request(self, method, target, headers, **_):
        status, body = self.answer(method, target, headers["Accept"])
        return urllib3.HTTPResponse(io.BytesIO(body), status=status, preload_content=False)

    def close(self):
        pass

    def answer(self, method, target, accept):
        self.requests.append((self.clock.now_s(), method, target))
        if "/containerLogs/" in target and "*/*" not in accept:
            return 406, b"406: Not Acceptable"

        status, body = self._route(urlsplit(target).path, dict(parse_qsl(urlsplit(target).query)))
        return status, (body if isinstance(body, str) else json.dumps(body)).encode()

    def _route(self, path, query):
        collection, is_proxy, request = path.removeprefix("/api/v1/").partition("/proxy/")
        if ("nodes/proxy" if is_proxy else collection) in self.denied:
            return 403, {"message": f"{collection} is forbidden"}

        if is_proxy:
            node = self.nodes[collection.removeprefix("nodes/")]
            answer = node.answers.get(request) or (200, node.answer(request, self.clock.now_s()))
            if isinstance(answer, Exception):
                raise answer
            return answer

        items = self.pods
        if collection == "nodes":
            key, is_valid, value = query.get("labelSelector", "=").partition("=")
            if not is_valid:
                return 400, {"message": "unable to parse requirement"}
            items = [
                node.as_object()
                for node in self.nodes.values()
                if node.labels.get(key, "") == value
            ]

        start = int(query.get("continue", 0))
        end = start + int(query["limit"])
        return 200, {
            "items": items[start:end],
            "metadata": {"continue": str(end) if end < len(items) else ""},
        }


@contextmanager
def served(cluster, folder, delay_s=0.0):
    """Serve the cluster on loopback, and yield a kubeconfig whose context is "mock"."""

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def do_GET(self):
            cluster.clock.sleep(delay_s)
            status, body = cluster.answer("GET", self.path, self.headers["Accept"])
            self.send_response(status)
            if "gzip" in self.headers.get("Accept-Encoding", ""):
                body = gzip.compress(body, 1)
                self.send_header("Content-Encoding", "gzip")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

    with Server(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        config = {
            "clusters": [
                {"name": "mock", "cluster": {"server": f"http://127.0.0.1:{server.server_port}"}}
            ],
            "contexts": [{"name": "mock", "context": {"cluster": "mock"}}],
        }
        (folder / "kubeconfig").write_text(json.dumps(config))
        try:
            yield folder / "kubeconfig"
        finally:
            server.shutdown()


def _time(epoch_s):
    return datetime.fromtimestamp(epoch_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
