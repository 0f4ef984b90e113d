"""Sends the requests of `lab margin`, all of which are GETs, and collects the result.

Each kubelet is asked through the API server for its config, and twice for its CPU counters. Its
metrics have megabytes, so a large cluster has them read on one node of each set of *equal* nodes,
which have the same cores, software and config. If that node's weights were changed by hand, all of
the set are read. A node that fails once is unknown, and is not asked again.
"""

import threading
from collections.abc import Callable, Iterable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import contextmanager
from typing import Any, TypeVar

import urllib3

from lab.adapters.kube import NODES, BadRequest, Forbidden, Kube, KubeTransport, Object
from lab.core.clock import Clock
from lab.core.errors import Refused, Unavailable
from lab.core.formatting import pluralize
from lab.core.progress import Progress
from lab.margin.cgroups import Cgroups, parse_daemonset_log
from lab.margin.judge import NodeFacts, judge_node, merge_groups
from lab.margin.nodes import KubeletConfig, Node
from lab.margin.pods import DAEMONSET_NAME, DAEMONSET_NAMESPACE, PodCensus
from lab.margin.result import NodeGroup, NoMargin, Survey
from lab.margin.usage import Counters, Usage

T = TypeVar("T")

WINDOW_S = 30.0
"""The use of CPU is measured for this long. A kubelet updates its counters every 10 to 20 s."""
REQUESTS_PER_S = 100
"""Chosen: 1,000 nodes then fit into the window. kube-scheduler's default burst is as high."""
PARALLEL_REQUESTS = 32
"""Chosen: this keeps the rate up if an answer takes 0.3 s, or if some nodes do not answer."""
PARALLEL_METRICS_REQUESTS = 6
"""Chosen: the metrics of a full node take about 10 MB of memory while they are read."""
UNSAMPLED_NODES_MAX = 100
"""Chosen: the metrics of this many nodes can all be read within the window."""
SAMPLE_ROUNDS = 3
"""Chosen: if the node that stands for a set does not answer, two others are tried before all."""
PAGE_ITEMS = 500
"""kubectl lists in pages of this size too."""
PAGE_TIMEOUT_S = 60.0
"""The API server gives up on a list after this time."""

ROLE_STEP = "Ask for the role in manifests/margin/role.yaml."
RAW_REQUEST = "kubectl get --raw /api/v1/nodes/NAME/proxy/configz"
UNFINISHED_PODS = {"fieldSelector": "status.phase!=Succeeded,status.phase!=Failed"}


def survey_cluster(
    transport: KubeTransport, selector: str | None, clock: Clock, progress: Progress
) -> Survey:
    """Read the margins of the nodes that match a label selector, and look at all pods.

    Raises:
        Refused: the user may not list the nodes, or there is none.
        Unavailable: the API server does not answer.
    """
    kube = Kube(_PacedTransport(transport, clock))
    nodes = _NodeReader(kube, progress)
    nodes.list_nodes(selector)

    with ThreadPoolExecutor(1) as background:
        census = PodCensus()
        stopped = threading.Event()
        pods_listing = background.submit(_count_pods, kube, census, stopped)
        try:
            first_counters = nodes.read_counters(clock)
            configs = nodes.read_configs()
            with progress.step("Listing the pods"):
                pods_error = pods_listing.result()
        finally:
            stopped.set()

    weights_by_daemonset = nodes.read_daemonset_logs(census.daemonset_pod_by_node)
    cgroups = nodes.read_cgroups(configs, weights_by_daemonset)
    usages = nodes.read_usages(first_counters, clock)

    judged = []
    for name, node in list(nodes.readable.items()):
        by_daemonset = weights_by_daemonset.get(name, {})
        facts = NodeFacts(name, node, configs[name], cgroups[name], by_daemonset, usages[name])
        with nodes.unknown_on_failure(name):
            judged.append(judge_node(facts))

    return Survey(
        groups=merge_groups([*judged, *nodes.unknown]),
        pods=None if pods_error else census.findings(),
        pods_error=pods_error,
    )


def _count_pods(kube: Kube, census: PodCensus, stopped: threading.Event) -> str | None:
    """Add all pods to the census. Return why that failed, if it did."""
    try:
        for pod in _list_in_pages(kube, "/api/v1/pods", UNFINISHED_PODS):
            if stopped.is_set():
                break
            census.add(pod)
    except Forbidden:
        return f"You may not list the pods of all namespaces. {ROLE_STEP}"
    except Unavailable as error:
        return f"The pods could not be listed: {error.cause}"
    return None


def _list_in_pages(kube: Kube, path: str, query: Mapping[str, str]) -> Iterator[Object]:
    page_query = {**query, "limit": str(PAGE_ITEMS)}
    while True:
        page = kube.get(path, page_query, timeout_s=PAGE_TIMEOUT_S)
        yield from page["items"]

        next_page = page["metadata"].get("continue")
        if not next_page:
            return
        page_query["continue"] = next_page


class _NodeReader:
    """Asks the kubelets in parallel, and moves a node that fails from `readable` to `unknown`."""

    def __init__(self, kube: Kube, progress: Progress) -> None:
        self._kube = kube
        self._progress = progress
        self.readable: dict[str, Node] = {}
        self.unknown: list[NodeGroup] = []

    def list_nodes(self, selector: str | None) -> None:
        query = {"labelSelector": selector} if selector else {}
        try:
            with self._progress.step("Listing the nodes"):
                for item in _list_in_pages(self._kube, NODES, query):
                    name = item["metadata"]["name"]
                    with self.unknown_on_failure(name):
                        self.readable[name] = Node.parse(item)
        except Forbidden as error:
            raise Refused("list the nodes", error.cause, ROLE_STEP) from error
        except BadRequest as error:
            raise Refused("list the nodes", error.cause, "correct --selector") from error

        if not self.readable and not self.unknown:
            cause = f"no node matches {selector}" if selector else "the cluster has no nodes"
            raise Refused("measure a margin", cause, "kubectl get nodes --show-labels")

    def read_counters(self, clock: Clock) -> dict[str, tuple[float, Counters]]:
        """Return the counters of each node, with the time at which they arrived."""

        def read(name: str) -> tuple[float, Counters]:
            counters = self._get_counters(name)
            return clock.now_s(), counters

        return self._for_each(self.readable, read, "Reading the CPU counters")

    def read_configs(self) -> dict[str, KubeletConfig]:
        def read(name: str) -> KubeletConfig:
            configz = self._kube.get(f"{NODES}/{name}/proxy/configz")
            return KubeletConfig.parse(configz, self.readable[name].cores)

        return self._for_each(self.readable, read, "Reading the kubelets' configs")

    def read_daemonset_logs(self, pod_by_node: Mapping[str, str]) -> dict[str, dict[str, int]]:
        """Return the weights that the DaemonSet has last read on each node that runs it."""

        def read(name: str) -> dict[str, int]:
            # The kubelet serves the log too, so this needs no permission for `pods/log`.
            container = f"{DAEMONSET_NAMESPACE}/{pod_by_node[name]}/{DAEMONSET_NAME}"
            log = self._kube.text(f"{NODES}/{name}/proxy/containerLogs/{container}?tailLines=1")
            return parse_daemonset_log(log)

        names = [name for name in self.readable if name in pod_by_node]
        return self._for_each(names, read, "Reading the DaemonSet's weights")

    def read_cgroups(
        self, configs: Mapping[str, KubeletConfig], by_daemonset: Mapping[str, Mapping[str, int]]
    ) -> dict[str, Cgroups]:
        """Return the cgroups of each node, which in a large cluster are those of an equal one."""

        def read(name: str) -> Cgroups:
            cadvisor = self._kube.text(f"{NODES}/{name}/proxy/metrics/cadvisor")
            metrics = self._kube.text(f"{NODES}/{name}/proxy/metrics")
            return Cgroups.parse(cadvisor, metrics, configs[name])

        if len(self.readable) <= UNSAMPLED_NODES_MAX:
            return self._for_each(self.readable, read, "Reading cgroups", PARALLEL_METRICS_REQUESTS)

        names_by_kind: dict[object, list[str]] = {}
        for name, node in self.readable.items():
            kind = (node, configs[name], frozenset(by_daemonset.get(name, {}).items()))
            names_by_kind.setdefault(kind, []).append(name)

        cgroups: dict[str, Cgroups] = {}
        unread_sets = list(names_by_kind.values())
        for _ in range(SAMPLE_ROUNDS):
            samples = [names[0] for names in unread_sets]
            cgroups |= self._for_each(samples, read, "Reading cgroups", PARALLEL_METRICS_REQUESTS)

            unsettled_sets = []
            for sample, *others in unread_sets:
                found = cgroups.get(sample)
                if found is None and others:
                    unsettled_sets.append(others)
                elif found and found.is_as_configured(
                    configs[sample], by_daemonset.get(sample, {})
                ):
                    cgroups |= dict.fromkeys(others, found)
            unread_sets = unsettled_sets

        remaining = [name for name in self.readable if name not in cgroups]
        title = "Reading the cgroups of each node that may differ"
        return cgroups | self._for_each(remaining, read, title, PARALLEL_METRICS_REQUESTS)

    def read_usages(
        self, first: Mapping[str, tuple[float, Counters]], clock: Clock
    ) -> dict[str, Usage]:
        """Read each node's counters again when its window is over."""

        def names_when_due() -> Iterator[str]:
            # This thread waits, and not the pool's, because only this one gets Ctrl-C.
            for name in sorted(self.readable, key=lambda name: first[name][0]):
                read_at_s, _ = first[name]
                clock.sleep(read_at_s + WINDOW_S - clock.now_s())
                yield name

        def read(name: str) -> Usage:
            _, counters = first[name]
            return Usage.between(counters, self._get_counters(name))

        return self._for_each(names_when_due(), read, f"Measuring the CPU use for {WINDOW_S:g} s")

    def _for_each(
        self,
        names: Iterable[str],
        read: Callable[[str], T],
        title: str,
        parallel: int = PARALLEL_REQUESTS,
    ) -> dict[str, T]:
        """Call `read` for each node, and return the results of those for which it works."""
        results = {}
        pool = ThreadPoolExecutor(parallel)
        try:
            with self._progress.step(title) as step:
                name_by_future = {pool.submit(read, name): name for name in names}
                total = pluralize(len(name_by_future), "node")
                for done, future in enumerate(as_completed(name_by_future), start=1):
                    name = name_by_future[future]
                    with self.unknown_on_failure(name):
                        results[name] = future.result()
                    step.set_detail(f"{done:,} of {total}")
        finally:
            pool.shutdown(wait=False, cancel_futures=True)  # Ctrl-C must not wait for the queue.
        return results

    def _get_counters(self, name: str) -> Counters:
        path = f"{NODES}/{name}/proxy/stats/summary"
        return Counters.parse(self._kube.get(path, {"only_cpu_and_memory": "true"}))

    @contextmanager
    def unknown_on_failure(self, name: str) -> Iterator[None]:
        """Make a node unknown if the block fails on it."""
        try:
            yield
        except NoMargin as error:
            self._mark_unknown(name, error.reason, error.step)
        except Forbidden:
            self._mark_unknown(name, "You may not get nodes/proxy.", ROLE_STEP)
        except Unavailable as error:
            reason = f"The kubelet did not answer: {' '.join(error.cause.split())}"
            self._mark_unknown(name, reason, f"Try again, or ask it yourself: {RAW_REQUEST}")
        except (LookupError, TypeError, ValueError, AttributeError, ArithmeticError) as error:
            reason = f"The node's answer has an unexpected form: {type(error).__name__}: {error}"
            self._mark_unknown(name, reason, f"Check that it is a kubelet: {RAW_REQUEST}")

    def _mark_unknown(self, name: str, reason: str, step: str) -> None:
        self.readable.pop(name, None)
        self.unknown.append(NodeGroup(status="unknown", nodes=(name,), reason=reason, step=step))


class _PacedTransport:
    """Spaces the requests of all threads evenly, and asks for compressed answers."""

    def __init__(self, transport: KubeTransport, clock: Clock) -> None:
        self._transport = transport
        self._clock = clock
        self._lock = threading.Lock()
        self._next_turn_s = clock.now_s()

    def request(self, method: str, target: str, **options: Any) -> urllib3.BaseHTTPResponse:
        with self._lock:
            turn_s = max(self._next_turn_s, self._clock.now_s())
            self._next_turn_s = turn_s + 1 / REQUESTS_PER_S
        self._clock.sleep(turn_s - self._clock.now_s())

        # A kubelet refuses to send a log to a client that accepts only JSON.
        accepted = {"Accept": "application/json, */*", "Accept-Encoding": "gzip"}
        options["headers"] = {**options["headers"], **accepted}
        return self._transport.request(method, target, **options)

    def close(self) -> None:
        self._transport.close()
