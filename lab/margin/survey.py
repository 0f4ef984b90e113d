"""Asks a cluster about its nodes and pods, and collects the result of `lab margin`.

A node that runs one of the DaemonSets is read from two of its reports. On any other node, the
kubelet is asked through the API server for its config, and twice for its CPU counters. Its metrics
have megabytes, so a large cluster has them read on one node of each set of *equal* nodes, which
have the same cores, software, config and counters. If that node's weights were changed by hand, all
of the set are read. A node that fails once is unknown, and is not asked again.
"""

from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from typing import TypeVar
from urllib.parse import quote

from lab.adapters.kube import (
    NAME_LABEL,
    NAMESPACES,
    NODES,
    BadRequest,
    Forbidden,
    Kube,
    KubeTransport,
    NotFound,
)
from lab.core.clock import Clock
from lab.core.errors import Refused, Unavailable
from lab.core.formatting import pluralize
from lab.core.progress import Progress
from lab.margin import steps
from lab.margin.api import MALFORMED, PacedTransport, list_objects, name_of
from lab.margin.cgroups import Cgroups, parse_process_use_s
from lab.margin.facts import NodeFacts
from lab.margin.judge import judge_node, merge_groups
from lab.margin.nodes import KubeletConfig, Node
from lab.margin.pods import (
    DAEMONSET_NAMESPACE,
    FIX_DAEMONSET,
    REPORT_DAEMONSET,
    DaemonSetPods,
    PodCensus,
    daemonset_pods_by_node,
)
from lab.margin.reports import Report
from lab.margin.result import NodeGroup, NoMargin, PodFindings, Survey
from lab.margin.usage import Counter, Counters, Usage

T = TypeVar("T")

WINDOW_S = 30.0
"""The use of CPU is measured for this long. A kubelet updates its counters every 10 to 20 s."""
PARALLEL_REQUESTS = 32
"""Chosen: this keeps the rate up if an answer takes 0.3 s, or if some nodes do not answer."""
PARALLEL_METRICS_REQUESTS = 6
"""Chosen: the metrics of a full node take about 10 MB of memory while they are read."""
UNSAMPLED_NODES_MAX = 100
"""Chosen: the metrics of this many nodes can all be read within the window."""
SAMPLE_ROUNDS = 3
"""Chosen: if the node that stands for a set does not answer, two others are tried before all."""

UNFINISHED_PODS = {"fieldSelector": "status.phase!=Succeeded,status.phase!=Failed"}
DAEMONSET_PODS = f"{NAMESPACES}/{DAEMONSET_NAMESPACE}/pods"
DAEMONSET_SELECTOR = {"labelSelector": f"{NAME_LABEL} in ({FIX_DAEMONSET},{REPORT_DAEMONSET})"}

RAW_REQUEST = "kubectl get --raw /api/v1/nodes/NAME/proxy/stats/summary"
AUTOPILOT_AUTHORIZERS = ("GKE Warden", "GKEAutopilot")
"""GKE Autopilot names itself like this when it denies a request (grafana/alloy#1808)."""


def survey_cluster(
    transport: KubeTransport,
    selector: str | None,
    clock: Clock,
    progress: Progress,
    kubectl_options: str = "",
) -> Survey:
    """Read the margins of the nodes that match a label selector, and look at all pods.

    The commands in the result get `kubectl_options`, which select the cluster.

    Raises:
        Refused: the user may not list the nodes, or there is none.
        Unavailable: the API server does not answer.
    """
    background = ThreadPoolExecutor(1)
    with closing(Kube(PacedTransport(transport, clock))) as kube:
        nodes = _NodeReader(kube, clock, progress)
        nodes.list_nodes(selector)

        pods_listing = background.submit(_count_pods, kube)
        background.shutdown(wait=False)
        groups = nodes.judge()
        with progress.step("Listing the pods"):
            findings, pods_error = pods_listing.result()

    for number, group in enumerate(groups):
        step = group.step and steps.with_context(group.step, kubectl_options)
        groups[number] = group.model_copy(update={"step": step})
    return Survey(groups=merge_groups(groups), pods=findings, pods_error=pods_error)


def _count_pods(kube: Kube) -> tuple[PodFindings | None, str | None]:
    """Return what the pods have, or else why that is unknown."""
    census = PodCensus()
    try:
        for pod in list_objects(kube, "/api/v1/pods", UNFINISHED_PODS):
            census.add(pod)
        return census.findings(), None
    except Forbidden:
        return None, f"You may not list the pods of all namespaces. {steps.ROLE_STEP}"
    except Unavailable as error:
        cause = _one_line(error.cause)
        return None, f"The pods could not be listed: {cause}. Run this command again."
    except MALFORMED as error:
        return None, f"A pod has an unexpected form: {_describe_error(error)}"


@dataclass(slots=True)
class _Readings:
    """Holds what has been read at the start of each node's window, by the node's name."""

    reports: dict[str, Report] = field(default_factory=dict)
    counters: dict[str, Counters] = field(default_factory=dict)
    read_at_s: dict[str, float] = field(default_factory=dict)
    configs: dict[str, KubeletConfig] = field(default_factory=dict)
    cgroups: dict[str, Cgroups] = field(default_factory=dict)


class _NodeReader:
    """Reads the nodes in parallel, and moves a node that fails from `_readable` to `_unknown`."""

    def __init__(self, kube: Kube, clock: Clock, progress: Progress) -> None:
        self._kube = kube
        self._clock = clock
        self._progress = progress
        self._readable: dict[str, Node] = {}
        self._unknown: list[NodeGroup] = []
        self._daemonsets: dict[str, DaemonSetPods] = {}
        self._first = _Readings()

    def list_nodes(self, selector: str | None) -> None:
        query = {"labelSelector": selector} if selector else {}
        try:
            with self._progress.step("Listing the nodes"):
                for item in list_objects(self._kube, NODES, query):
                    name = name_of(item)
                    if not name:
                        self._mark_unknown("?", "The node has no name.", "Run this command again.")
                        continue
                    with self._unknown_on_failure(name):
                        self._readable[name] = Node.parse(item)
        except Forbidden as error:
            raise Refused("list the nodes", error.cause, steps.ROLE_STEP) from error
        except BadRequest as error:
            raise Refused("list the nodes", error.cause, "correct --selector") from error
        except Unavailable as error:
            advice = error.next_step or "run this command again"
            raise Unavailable("list the nodes", error.cause, advice) from error

        if not self._readable and not self._unknown:
            cause = f"no node matches {selector}" if selector else "the cluster has no nodes"
            raise Refused("measure a margin", cause, "kubectl get nodes --show-labels")

    def judge(self) -> list[NodeGroup]:
        """Return a group for each listed node."""
        self._find_daemonsets()
        self._for_each(self._readable, self._start_window, "Reading the CPU counters")

        unreported = [name for name in self._readable if name not in self._first.reports]
        if unreported:
            title = "Reading the kubelets' configs"
            self._first.configs = self._for_each(unreported, self._get_config, title)
            configured = [name for name in unreported if name in self._first.configs]
            self._first.cgroups = self._read_cgroups(configured)

        title = f"Measuring the CPU use for {WINDOW_S:g} s"
        judged = self._for_each(self._names_when_due(), self._end_window, title)
        return [*judged.values(), *self._unknown]

    def _find_daemonsets(self) -> None:
        # Without this list, the kubelets are asked. The census reports why pods cannot be listed.
        with self._progress.step("Listing the pods that report"), suppress(Unavailable, *MALFORMED):
            pods = list_objects(self._kube, DAEMONSET_PODS, DAEMONSET_SELECTOR)
            self._daemonsets = daemonset_pods_by_node(pods)

    def _start_window(self, name: str) -> None:
        """Read a node's first report, or else its kubelet's counters."""
        if name in self._daemonsets:
            try:
                self._first.reports[name] = self._get_report(name)
            except NoMargin as problem:
                self._daemonsets[name].problem = problem

        if name not in self._first.reports:
            self._first.counters[name] = self._get_counters(name)
        self._first.read_at_s[name] = self._clock.now_s()

    def _names_when_due(self) -> Iterator[str]:
        # This thread waits, and not the pool's, because only this one gets Ctrl-C.
        read_at_s = self._first.read_at_s
        for name in sorted(self._readable, key=read_at_s.__getitem__):
            self._clock.sleep(read_at_s[name] + WINDOW_S - self._clock.now_s())
            yield name

    def _end_window(self, name: str) -> NodeGroup:
        if name in self._first.reports:
            facts = self._facts_from_reports(name)
        else:
            usage = Usage.between(self._first.counters[name], self._get_counters(name))
            config = self._first.configs[name]
            facts = self._first.cgroups[name].facts(self._readable[name], config, usage)
        return judge_node(name, facts, self._daemonsets.get(name, DaemonSetPods()))

    def _facts_from_reports(self, name: str) -> NodeFacts:
        report = self._get_report(name)

        config = None
        if report.needs_config:
            with suppress(Unavailable, NoMargin):  # The smaller role gets a range.
                config = self._get_config(name)
        return report.facts(self._first.reports[name], self._readable[name], config)

    def _read_cgroups(self, names: list[str]) -> dict[str, Cgroups]:
        """Return the cgroups of each node, which in a large cluster are those of an equal one."""
        if len(names) <= UNSAMPLED_NODES_MAX:
            return self._get_all_cgroups(names, "Reading cgroups")

        configs = self._first.configs
        names_by_kind: dict[object, list[str]] = {}
        for name in names:
            services = self._first.counters[name].services
            counters = (frozenset(services), len(set(services.values())))
            kind = (self._readable[name], configs[name], counters)
            names_by_kind.setdefault(kind, []).append(name)

        cgroups: dict[str, Cgroups] = {}
        unread_sets = list(names_by_kind.values())
        for _ in range(SAMPLE_ROUNDS):
            if not unread_sets:
                break
            cgroups |= self._get_all_cgroups([each[0] for each in unread_sets], "Reading cgroups")

            unsettled_sets = []
            for sample, *others in (each for each in unread_sets if len(each) > 1):
                found = cgroups.get(sample)
                if found is None:
                    unsettled_sets.append(others)
                elif found.is_as_configured(configs[sample]):
                    cgroups |= dict.fromkeys([sample, *others], found.for_equal_nodes())
            unread_sets = unsettled_sets

        remaining = [name for name in names if name in self._readable and name not in cgroups]
        title = "Reading the cgroups of each node that may differ"
        return cgroups | self._get_all_cgroups(remaining, title)

    def _get_all_cgroups(self, names: list[str], title: str) -> dict[str, Cgroups]:
        def read(name: str) -> Cgroups:
            cadvisor = self._kube.text(_kubelet_path(name, "metrics/cadvisor"))
            metrics = self._kube.text(_kubelet_path(name, "metrics"))
            config, counters = self._first.configs[name], self._first.counters[name]
            return Cgroups.parse(cadvisor, metrics, config, counters)

        return self._for_each(names, read, title, PARALLEL_METRICS_REQUESTS) if names else {}

    def _get_report(self, name: str) -> Report:
        """Return the latest report of a node's DaemonSets, or raise `NoMargin`."""
        problem = NoMargin("The DaemonSet's pod does not run on the node.", steps.LOG_STEP)
        for pod in self._daemonsets[name].running:
            try:
                log = self._kube.text(f"{DAEMONSET_PODS}/{quote(pod, safe='')}/log?tailLines=1")
                return Report.parse(log)
            except NoMargin as error:
                problem = error
            except Forbidden:
                reason = "You may not get pods/log, so the DaemonSet's report was not read."
                problem = NoMargin(reason, steps.REPORT_ROLE_STEP)
            except Unavailable as error:
                cause = _one_line(error.cause.replace(pod, "POD"))
                problem = NoMargin(f"The DaemonSet's log is unavailable: {cause}.", steps.LOG_STEP)
            except MALFORMED:
                problem = NoMargin("The DaemonSet's report is damaged.", steps.UPDATE_STEP)
        raise problem

    def _get_counters(self, name: str) -> Counters:
        query = {"only_cpu_and_memory": "true"}
        counters = Counters.parse(self._kube.get(_kubelet_path(name, "stats/summary"), query))
        if "kubelet" in counters.services:
            return counters

        # A kubelet that may not lower its OOM score leaves its own cgroup out of the summary.
        used_s = parse_process_use_s(self._kube.text(_kubelet_path(name, "metrics")))
        return replace(counters, kubelet_process=Counter(self._clock.now_s(), used_s))

    def _get_config(self, name: str) -> KubeletConfig:
        try:
            configz = self._kube.get(_kubelet_path(name, "configz"))
        except NotFound as error:
            reason = (
                "The kubelet does not serve its config, as with enableDebuggingHandlers: false. "
                "That setting also hides the logs of the DaemonSet that reports."
            )
            step = "Set enableDebuggingHandlers: true in the kubelet's config on one such node."
            raise NoMargin(reason, step) from error
        return KubeletConfig.parse(configz, self._readable[name].cores)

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
                    with self._unknown_on_failure(name):
                        results[name] = future.result()
                    step.set_detail(f"{done:,} of {total}")
        finally:
            pool.shutdown(wait=False, cancel_futures=True)  # Ctrl-C must not wait for the queue.
        return results

    @contextmanager
    def _unknown_on_failure(self, name: str) -> Iterator[None]:
        """Make a node unknown if the block fails on it."""
        try:
            yield
        except NoMargin as error:
            self._mark_unknown(name, error.reason, error.step)
        except Forbidden as error:
            denial = _explain_denial(_one_line(error.cause.replace(f'"{name}"', '"NAME"')))
            self._mark_unknown(name, denial.reason, denial.step)
        except Unavailable as error:
            reason = f"The kubelet did not answer: {_one_line(error.cause)}"
            self._mark_unknown(name, reason, f"Try again, or ask it yourself:\n{RAW_REQUEST}")
        except MALFORMED as error:
            reason = f"The node's answer has an unexpected form: {_describe_error(error)}"
            self._mark_unknown(name, reason, f"Check that it is a kubelet:\n{RAW_REQUEST}")

    def _mark_unknown(self, name: str, reason: str, step: str) -> None:
        # Where a DaemonSet is applied, its report is the way to a margin.
        daemonsets = self._daemonsets.get(name)
        if daemonsets and daemonsets.problem:
            reason, step = f"{daemonsets.problem.reason} {reason}", daemonsets.problem.step

        self._readable.pop(name, None)
        self._unknown.append(NodeGroup(status="unknown", nodes=(name,), reason=reason, step=step))


def _explain_denial(message: str) -> NoMargin:
    if any(authorizer in message for authorizer in AUTOPILOT_AUTHORIZERS):
        reason = (
            "GKE Autopilot denies nodes/proxy to every role, and hostPID to the DaemonSet that "
            f"reports. The server says: {message}"
        )
        step = "Google manages these nodes, so no weight can be set. Limit your shippers' CPU."
        return NoMargin(reason, step)

    reason = f"You may not get nodes/proxy. The server says: {message}"
    return NoMargin(reason, f"{steps.ROLE_STEP} The reports need less. {steps.REPORT_STEP}")


def _kubelet_path(node: str, endpoint: str) -> str:
    return f"{NODES}/{quote(node, safe='')}/proxy/{endpoint}"


def _describe_error(error: Exception) -> str:
    return _one_line(f"{type(error).__name__}: {error}")


def _one_line(text: str) -> str:
    """Return a server's words on one line, without characters that UTF-8 cannot hold."""
    return " ".join(text.encode(errors="replace").decode().split())
