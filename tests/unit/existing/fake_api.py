"""A Kubernetes API server in memory, with label selectors and controllers that start their pods at once."""

import io
import json
import re
from urllib.parse import parse_qsl, urlsplit

import urllib3

from lab.adapters.scoped_kube import PATH_BY_KIND

NAMESPACE = "/api/v1/namespaces/lab"
PODS = PATH_BY_KIND["Pod"]
NODES = {"core-1": "core", "app-1": "app", "app-2": "app"}


def matches(item, selector):
    labels = item["metadata"].get("labels", {})
    for term in re.findall(r"[^,(]+(?:\([^)]*\))?", selector):
        if found := re.fullmatch(r"(\S+) (in|notin) \((.*)\)", term):
            holds = (labels.get(found[1]) in found[3].split(",")) == (found[2] == "in")
        elif "=" in term:
            holds = labels.get(term.partition("=")[0]) == term.partition("=")[2]
        else:
            holds = (term.lstrip("!") in labels) != term.startswith("!")
        if not holds:
            return False
    return True


def merge_patch(item, patch):
    for key, value in patch.items():
        if isinstance(value, dict):
            merge_patch(item.setdefault(key, {}), value)
        else:
            item[key] = value
        if item[key] is None or item[key] == {}:
            del item[key]


class FakeApi:
    """Implements `lab.adapters.kube.KubeTransport`. `objects` has every object by its path, and `writes` every request that changed one."""

    def __init__(self):
        self.objects, self.writes = {}, []
        self.pod_ip = "10.0.0.1"
        self.admission_error = None
        self.controllers_start_pods = True
        self.pods_terminate = True
        for name, role in (NODES | {f"other-{number}": None for number in range(3)}).items():
            info = {
                "architecture": "amd64",
                "kernelVersion": "6.1",
                "kubeletVersion": "v1.31",
                "containerRuntimeVersion": "containerd://1",
            }
            status = {"conditions": [{"type": "Ready", "status": "True"}], "nodeInfo": info}
            status["allocatable"] = {"cpu": "4", "memory": "16Gi", "pods": "110"}
            taints = [{"key": "lab.role", "effect": "NoSchedule"}] if role else []
            self.add(
                f"/api/v1/nodes/{name}",
                {"lab.role": role} if role else {},
                spec={"taints": taints},
                status=status,
            )

    def add(self, path, labels=None, **fields):
        self.objects[path] = {
            "metadata": {"name": path.rpartition("/")[2], "labels": labels or {}},
            **fields,
        }
        if path == NAMESPACE:
            self.add(f"{NAMESPACE}/serviceaccounts/default")

    def select(self, collection, selector=""):
        return {
            path: item
            for path, item in self.objects.items()
            if path.rpartition("/")[0] == collection and matches(item, selector)
        }

    def request(self, method, target, body=None, **_):
        url = urlsplit(target)
        query = dict(parse_qsl(url.query))
        status, reply = getattr(self, f"_{method.lower()}")(
            url.path, query, json.loads(body) if body else {}
        )
        if method != "GET" and not url.path.endswith("reviews") and "dryRun" not in query:
            self.writes.append((method, url.path))
        return urllib3.HTTPResponse(
            io.BytesIO(json.dumps(reply).encode()), status=status, preload_content=False
        )

    def close(self):
        pass

    def _get(self, path, query, _):
        if path in self.objects:
            return 200, self.objects[path]
        if path in (*PATH_BY_KIND.values(), "/api/v1/nodes", "/api/v1/pods", f"{NAMESPACE}/events"):
            return 200, {"items": list(self.select(path, query.get("labelSelector", "")).values())}
        return 404, {"message": "not found"}

    def _post(self, path, query, item):
        if path.endswith("reviews"):
            return 201, {"status": {"allowed": True, "userInfo": {"username": "user"}}}
        if "dryRun" in query:
            return (403, {"message": self.admission_error}) if self.admission_error else (201, item)
        self.add(f"{path}/{item['metadata']['name']}", item["metadata"]["labels"])
        return 201, item

    def _patch(self, path, query, patch):
        path = path.removesuffix("/scale")
        if "fieldManager" in query and NAMESPACE in self.objects:
            self.objects[path] = patch
        elif path in self.objects:
            merge_patch(self.objects[path], patch)
        else:
            return 404, {"message": "not found"}
        if "template" in self.objects[path].get("spec", {}) and self.controllers_start_pods:
            self._start_pods(self.objects[path])
        if patch.get("kind") == "Pod":
            patch["status"] = self._running()
        return 200, self.objects[path]

    def _delete(self, path, query, options):
        if path == NAMESPACE:
            paths = [name for name in self.objects if "/namespaces/lab/" in f"{name}/"]
        elif path == PODS and not self.pods_terminate and options.get("gracePeriodSeconds") != 0:
            paths = []
        else:
            paths = (
                [path]
                if path in self.objects
                else self.select(path, query.get("labelSelector", ""))
            )
        for name in paths:
            del self.objects[name]
        return 200, {}

    def _start_pods(self, controller):
        count = (
            len(NODES)
            if controller["kind"] == "DaemonSet"
            else controller["spec"].get("replicas", 1)
        )
        labels = controller["spec"]["template"]["metadata"]["labels"]
        for number in range(count):
            spec = {"nodeName": list(NODES)[number % len(NODES)]}
            self.add(
                f"{PODS}/{controller['metadata']['name']}-{number}",
                labels,
                spec=spec,
                status=self._running(),
            )

    def _running(self):
        return {"conditions": [{"type": "Ready", "status": "True"}], "podIP": self.pod_ip}
