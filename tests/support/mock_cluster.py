"""Provides a made-up cluster that answers the requests of `lab margin`, in memory or over HTTP.

The answers have the form of a real kubelet's. On cgroup v2, cAdvisor shows a weight as shares.
"""

import gzip
import io
import json
import re
import threading
from collections.abc import Callable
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
    """Describes a node. `weights` has the files of the cgroups that cAdvisor shows.

    `use` has the cores of the summary's system containers. A cgroup's counter is that of the
    kubelet or the runtime, by its name, unless `use_by_cgroup` has it.
    """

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
    use_by_cgroup: dict = field(default_factory=dict)
    process_cores: float | None = None
    pods_cores: float = 1.0
    outside_pods_cores: float = 0.5
    outside_pods_rise_cores: float = 0.0
    """The use outside the pods has risen by this much just before the first request."""
    config: dict = field(default_factory=dict)
    labels: dict = field(default_factory=dict)
    system: str = "linux"
    os_image: str = "Ubuntu 24.04"
    provider: str = ""
    ready: str = "True"
    has_version_metric: bool = True
    more_metrics: str = ""
    pods: int = 0
    log: str | Callable[[int], str] = ""
    """This is the last line of a DaemonSet's log, or a function of the uptime that returns it."""
    answers: dict = field(default_factory=dict)
    """A status and a body, or an exception, replace the answer to these requests."""

    def as_object(self):
        status = {
            "capacity": {"cpu": str(self.cores)},
            "conditions": [{"type": "Ready", "status": self.ready}],
            "nodeInfo": {
                "operatingSystem": self.system,
                "kubeletVersion": "v1.34.3",
                "osImage": self.os_image,
            },
            "images": [
                {"names": [f"registry.example/image-{number}@sha256:{64 * 'a'}"]}
                for number in range(self.pods)
            ],
        }
        return {
            "metadata": {"name": self.name, "labels": self.labels},
            "spec": {"providerID": self.provider},
            "status": status,
        }

    def answer(self, request, now_s):
        uptime_s = UPTIME_S + round(now_s)
        match request.split("/"):
            case ["configz"]:
                return {"kubeletconfig": {"enforceNodeAllocatable": ["pods"], **self.config}}
            case ["stats", "summary"]:
                return self._summary(uptime_s)
            case ["metrics"]:
                return self._metrics(UPTIME_S + now_s)
            case ["metrics", "cadvisor"]:
                return self._cadvisor(uptime_s)
            case ["log"]:
                return self.log(uptime_s) if callable(self.log) else self.log
        raise AssertionError(request)

    def _metrics(self, uptime_s):
        lines = [f"kubelet_cgroup_version {self.version}\n"] if self.has_version_metric else []
        if self.process_cores:
            lines.append(f"process_cpu_seconds_total {self.process_cores * uptime_s}\n")
        return "".join(lines)

    def _summary(self, uptime_s):
        def cpu(cores, rise_cores=0.0):
            used_s = cores * uptime_s + rise_cores * (uptime_s - UPTIME_S)
            return {"time": _time(BOOT_S + uptime_s), "usageCoreNanoSeconds": round(used_s * 1e9)}

        services = [
            {"name": name, "startTime": _time(BOOT_S + 60), "cpu": cpu(cores)}
            for name, cores in (self.use | {"pods": self.pods_cores}).items()
        ]
        node = {
            "startTime": _time(BOOT_S),
            "cpu": cpu(self.pods_cores + self.outside_pods_cores, self.outside_pods_rise_cores),
            "systemContainers": services,
        }
        container = {"name": "app", "cpu": cpu(0.1), "memory": cpu(0.1)}
        return {"node": node, "pods": self.pods * [{"containers": 6 * [container]}]}

    def _cadvisor(self, uptime_s):
        lines = []
        for path, weight in self.weights.items():
            shares = (
                weight if self.version == 1 or not weight else 2 + (weight - 1) * 262_142 // 9_999
            )
            labels = f'container="",id="{path}",image="",name="",namespace="",pod=""'
            service = "runtime" if re.search("containerd|crio", path) else "kubelet"
            cores = self.pods_cores if "kubepods" in path else self.use.get(service)
            if cores := self.use_by_cgroup.get(path, cores):  # cAdvisor omits a use of 0.
                lines.append(f"container_cpu_usage_seconds_total{{{labels}}} {cores * uptime_s} 17")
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


def daemonset_pod(node, daemonset="kubelet-report"):
    return mock_pod(
        f"{daemonset}.{node}",
        "busybox",
        namespace="kube-system",
        owner=f"DaemonSet/{daemonset}",
        nodeName=node,
    )


class MockCluster:
    """Implements `KubeTransport`, and records the time, method and target of each request.

    Each of the `replies` is a pattern, a status and a body. It answers one request that matches.
    """

    def __init__(self, clock, nodes, pods=(), denied=(), replies=()):
        self.clock = clock
        self.nodes = {node.name: node for node in nodes}
        self.pods = list(pods)
        self.denied = denied
        self.replies = list(replies)
        self.requests = []

    def request(self, method, target, headers, **_):
        status, body = self.answer(method, target, headers["Accept"])
        return urllib3.HTTPResponse(io.BytesIO(body), status=status, preload_content=False)

    def close(self):
        pass

    def answer(self, method, target, accept):
        self.requests.append((self.clock.now_s(), method, target))
        if "/log?" in target and "*/*" not in accept:
            return 406, b"406: Not Acceptable"

        if reply := next((each for each in self.replies if re.search(each[0], target)), None):
            self.replies.remove(reply)
            _, status, body = reply
        else:
            parts = urlsplit(target)
            status, body = self._route(parts.path, dict(parse_qsl(parts.query)))
        return status, (body if isinstance(body, str) else json.dumps(body)).encode()

    def _route(self, path, query):
        collection, is_proxy, request = path.removeprefix("/api/v1/").partition("/proxy/")
        name = collection.removeprefix("nodes/")
        resource = "nodes/proxy" if is_proxy else collection.rpartition("/")[2]
        if resource == "log":
            resource, request = "pods/log", "log"
            name = collection.removesuffix("/log").partition(".")[2]
        if resource in self.denied:
            return 403, {"message": f'"{name}" is forbidden: cannot get {resource}'}

        if request:
            node = self.nodes[name]
            answer = node.answers.get(request) or (200, node.answer(request, self.clock.now_s()))
            if isinstance(answer, Exception):
                raise answer
            return answer

        items = self.pods
        if collection.startswith("namespaces/"):
            items = [pod for pod in items if pod["metadata"]["namespace"] == "kube-system"]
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
