"""Fakes the cluster of a shipper test: pods that follow their orders, shippers with simple habits, and a topic for each shipper."""

from bisect import bisect
from collections import Counter, defaultdict
from dataclasses import dataclass, field, replace
from statistics import fmean
from types import SimpleNamespace

from lab.adapters.kafka_topic import Partition
from lab.core.errors import Aborted
from lab.deployments.deployment import Output
from lab.deployments.destinations.kafka.destination import KafkaDestination
from lab.deployments.writer_pods import DEFAULT_WRITERS
from lab.shippers.output_arrivals import arrivals_by_shipper
from lab.shippers.scenarios.writer import HEARTBEAT_SUFFIX
from lab.shippers.shipper_pods import ShipperPod
from lab.shippers.testbed import ContainerUsage, Order, WriterPod
from tests.support.topics import batch


@dataclass
class Habits:
    """Describes a shipper. By default it delivers every line as soon as Kafka takes it.

    Args:
        timeout_s: it drops a line that has waited this long.
        late_s: it sends the lines of an outage this long after Kafka's return, and new ones at once.
        lines_per_s: it sends no more than this from one node.
        hangs_after_outage: a process that has seen Kafka away never sends again.
        queue_in_memory: a restart loses what it holds.
        rereads_logs: a restart loses what it holds of logs that are gone.
        line_bytes_max: it cuts longer lines.
        keeps: it keeps only the lines whose number passes this test.
        copies: its further outputs, each with the age in seconds at which it gives a line up.
    """

    timeout_s: float = 1e9
    late_s: float = 0.0
    lines_per_s: float = 1e9
    hangs_after_outage: bool = False
    queue_in_memory: bool = False
    rereads_logs: bool = False
    line_bytes_max: int = 1_000_000
    keeps: object = lambda number: True
    filters: tuple = ()
    flush_s: float = 0.0
    samples: bool = False
    rate_limit: object = None
    retry_pause_s: float = 0.0
    discovery_s: float = 0.0
    copies: dict = field(default_factory=dict)


@dataclass
class Process:
    pod: ShipperPod
    queue: list = field(default_factory=list)
    hangs: bool = False
    sent: int = 0
    away_s: float = -1e9


class FakeTestbed:
    def __init__(self, cluster, habits):
        self.cluster, self.clock, self.habits = cluster, cluster.clock, habits
        self.deployments = {
            name: SimpleNamespace(
                **vars(one), name=name, outputs=[Output((name,), "pods"), *one.copies]
            )
            for name, one in habits.items()
        }
        self.destinations = [KafkaDestination(cluster, self, list(self.deployments.values()))]
        self.arrivals = arrivals_by_shipper(self.destinations)
        self.writers = DEFAULT_WRITERS
        self.log = defaultdict(list)
        self.ids = {
            output.title: "old" for one in self.deployments.values() for output in one.outputs
        }
        self.nodes, self.orders, self.counts, self.due = {}, {}, Counter(), defaultdict(float)
        self.processes = {
            (name, node): Process(ShipperPod(name, f"{name}-{node}", "id", True))
            for name in habits
            for node in cluster.app_nodes
        }
        self.discarded, self.crashes, self.log_bytes = [], defaultdict(set), Counter()
        self.stepped_s, self.away_s = self.clock.now_s(), -1e9

    def written(self):
        now_s = self.clock.now_s()
        elapsed_s, self.stepped_s = now_s - self.stepped_s, now_s
        for pod, node in self.nodes.items():
            order = self.orders.get(pod, Order())
            self._write(node, pod, order.lines_per_s * elapsed_s, order)
            self._write(node, pod + HEARTBEAT_SUFFIX, order.heartbeats_per_s * elapsed_s, Order())
        is_frozen = not self.cluster.broker_answers(0)
        self.away_s = now_s if is_frozen else self.away_s
        for (name, node), process in self.processes.items():
            habits, is_away = (
                self.habits[name],
                is_frozen or f"id-{node}" in self.cluster.agent.cut_off,
            )
            process.hangs |= is_away and habits.hangs_after_outage
            process.away_s = now_s if is_away else process.away_s
            if (
                not is_away
                and not process.hangs
                and now_s % max(habits.flush_s, 1e-9) < max(elapsed_s, 1e-9)
            ):
                self._ship(name, process, habits, int(habits.lines_per_s * elapsed_s))
        return dict(self.counts)

    def _write(self, node, stream, lines, order):
        self.due[stream] += lines
        first = self.counts[stream] + 1
        self.counts[stream] = min(int(self.due[stream]), order.lines_max or 10**9)
        self.due[stream] = min(self.due[stream], self.counts[stream] + 1 - 1e-6)
        self.log_bytes[stream] += (self.counts[stream] + 1 - first) * (
            120 + fmean(order.text_bytes or [115])
        )
        if 0 < order.crash_after <= self.counts[stream]:
            self.crashes[stream].add(order.crash_after)
        for name, habits in self.habits.items():
            numbers = filter(habits.keeps, range(first, self.counts[stream] + 1))
            self.processes[name, node].queue += [
                (self.clock.now_s(), stream, number, order.sizes.get(number, 2))
                for number in numbers
            ]

    def _ship(self, name, process, habits, lines_max):
        now_s = self.clock.now_s()
        queue = process.queue  # It is in the order of time.
        del queue[: bisect(queue, False, key=lambda line: now_s - line[0] < habits.timeout_s)]
        held = (
            bisect(queue, process.away_s, key=lambda line: line[0])
            if now_s < process.away_s + habits.late_s
            else 0
        )
        sent = queue[held : held + lines_max]
        del queue[held : held + lines_max]
        process.sent += len(sent)
        texts = [
            f"line:{pod}:{number}:2:{'a.' if size <= habits.line_bytes_max else 'a'}"
            for _, pod, number, size in sent
        ]
        for output, age_s_max in {Output((name,)): habits.timeout_s, **habits.copies}.items():
            if kept := [
                text for text, line in zip(texts, sent, strict=True) if now_s - line[0] < age_s_max
            ]:
                self.log[output.title].append("\n".join(kept).encode())

    def partitions(self):
        return [Partition(name, 0, topic_id) for name, topic_id in self.ids.items()]

    def fetch(self, partition, offset):
        records = self.log[partition.topic]
        return batch(records[offset:], offset) if records[offset:] else b"", len(records)

    def install_writer_script(self):
        pass

    def create_writer(self, node, pod):
        self.nodes[pod] = node

    def order(self, node, pod, order):
        self.orders[pod] = order

    def delete_writer(self, pod):
        self.nodes.pop(pod, None)

    def writer_pod(self, pod):
        return WriterPod(pod, len(self.crashes[pod])) if pod in self.nodes else WriterPod()

    def log_files(self, node, pod):
        return (
            [
                "0.log",
                *(f"0.log.{number}" for number in range(int(self.log_bytes[pod] // (10 * 2**20)))),
            ]
            if pod in self.nodes
            else []
        )

    def count_in_log(self, node, pod, pattern):
        return sum(size // 16384 for size in self.orders[pod].sizes.values())

    def remove_logs(self, node, pods):
        pass

    def shipper_pods(self, node):
        return {name: [self.processes[name, node].pod] for name in self.habits}

    def shippers_are_ready(self, node):
        return True

    def surges(self, name):
        return False

    def update_shipper(self, name, pod):
        node = next(node for (_, node), process in self.processes.items() if process.pod == pod)
        self._restart(name, node, uid=pod.uid + "+")

    def kill_shippers(self, node):
        for name in self.habits:
            self._restart(
                name, node, restarts=self.processes[name, node].pod.restarts + 1, last_exit_code=137
            )

    def discard_shippers(self, node):
        self.discarded.append(node)
        old = {name: pods[0] for name, pods in self.shipper_pods(node).items()}
        self.processes |= {
            (name, node): Process(replace(pod, uid=pod.uid + "+")) for name, pod in old.items()
        }
        return {pod.uid for pod in old.values()}

    def _restart(self, name, node, **changes):
        old = self.processes[name, node]
        habits = self.habits[name]
        kept = [
            line
            for line in old.queue
            if not habits.rereads_logs or line[1].removesuffix(HEARTBEAT_SUFFIX) in self.nodes
        ]
        self.processes[name, node] = Process(
            replace(old.pod, **changes), [] if habits.queue_in_memory else kept
        )

    def usage(self, node):
        """A shipper needs 10 microseconds to send a line, and 1 MB and 100 bytes for each line that it holds."""
        own = {name: self.processes[name, node] for name in self.habits}
        return {
            name: ContainerUsage(str(one.pod), one.sent / 1e5, 10**6 + 100 * len(one.queue))
            for name, one in own.items()
        }

    def disk_bytes(self, node):
        return {
            name: 0 if one.queue_in_memory else 200 * len(self.processes[name, node].queue)
            for name, one in self.habits.items()
        }

    def scrape(self, name, node, pod):
        return {"dropped_total": 0.0}

    def log_tail(self, name, pod):
        return f"the log of {pod.uid}"

    def nothing_delivered_error(self, name, waited_s):
        return Aborted(f"get log lines from the shipper {name}")

    def delete_topics(self, names):
        self.ids, self.log = {}, defaultdict(list)

    def create_topics(self, names, timeout_s):
        self.ids = dict.fromkeys(names, "new")
