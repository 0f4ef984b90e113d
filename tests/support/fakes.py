"""Provides small stateful fakes. Tests inspect their attributes."""

import inspect
import itertools
import json
import resource
import signal
from base64 import b64encode
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import psutil

from lab.adapters.clock import SystemClock
from lab.agent.commands import Handlers
from lab.agent.protocol import COMMAND_KEY
from lab.core.errors import Aborted, Unavailable
from lab.core.nodes import Nodes
from lab.core.protocols import Reading
from lab.probes.polling import SimpleProbe


@contextmanager
def largest_file(size_bytes: int) -> Iterator[None]:
    """Simulate a disk that is full after `size_bytes`, by making the kernel refuse writes with EFBIG. Python ignores SIGXFSZ."""
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (size_bytes, before[1]))
    try:
        yield
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def silent(*_: Any, **__: Any) -> Any:
    """Fail like a service that does not answer."""
    raise Unavailable("ask a silent service", "timed out")


def eventually(look: Any) -> Any:
    """Poll `look` until its result is true, and return it. Use this for real processes and threads."""
    for _ in range(6000):
        if result := look():
            return result
        SystemClock().sleep(0.01)
    raise AssertionError("not seen within a minute")


def has_ended(process: psutil.Process) -> bool:
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


class FakeClock:
    """Advances its time instead of sleeping."""

    def __init__(self, start_s: float = 1000.0) -> None:
        self.now = start_s
        self.slept: list[float] = []

    def now_s(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.slept.append(seconds)
        self.now += max(seconds, 0.0)

    def utc(self) -> datetime:
        return datetime(2019, 1, 15, tzinfo=UTC) + timedelta(seconds=self.now)


class FakeStep:
    def __init__(self) -> None:
        self.said: list[str] = []

    def set_detail(self, text: str) -> None:
        self.said.append(text)


class FakeProgress:
    """Records the titles of its steps."""

    def __init__(self) -> None:
        self.titles: list[str] = []

    @contextmanager
    def step(self, title: str, allowed_s: float | None = None) -> Iterator[FakeStep]:
        self.titles.append(title)
        yield FakeStep()

    def allows(self, question: str) -> bool:
        return True


class FakeLoad:
    profile = died = None

    def problem(self) -> str | None:
        return self.died

    def start(self, profile: str, duration_s: float) -> None:
        self.profile = profile

    def stop(self) -> None:
        self.profile = None


class FakeAgent:
    """Fakes the node agent, with state instead of nodes.

    Args:
        frozen: holds the programs that are stopped.
        loops: holds the script of each running loop. Files that a script names then contain 7.
        held: holds the commands that undo each fault.
        claimed_by: names another process that uses the lab.
        stuck: makes SIGCONT do nothing.
        immune: makes SIGSTOP do nothing.
    """

    def __init__(self) -> None:
        self.asked: list[str] = []
        self.frozen: set[str] = set()
        self.tallies: dict[str, bytes] = {}
        self.loops: dict[str, str] = {}
        self.files: dict[str, str] = {}
        self.held: dict[str, list[dict[str, Any]]] = {}
        self.stuck = self.immune = False
        self.claimed_by = ""

    def __call__(self, command: str, /, *, within_s: float = 0.0, **params: Any) -> Any:
        inspect.signature(getattr(Handlers, command)).bind(
            None, **params
        )  # The real agent must accept these parameters.
        self.asked.append(command)
        return getattr(self, command)(**params)

    def write_cap(self, **_: Any) -> None:
        pass

    def write_cpu_weight(self, **_: object) -> None:
        pass

    def pin(self, node, number, count):
        """Fake nodes have no cores."""

    def consul_cgroups(self, node):
        return {}

    def send_signal(self, nodes: Sequence[str], program: str, number: int) -> int:
        if number == signal.SIGSTOP and not self.immune:
            self.frozen.add(program)
        if number == signal.SIGCONT:
            self.frozen -= set() if self.stuck else {program}
        return 1

    def kill_shippers(self, nodes: Sequence[str]) -> int:
        return len(nodes)

    def read_process_states(self, nodes: Sequence[str], program: str) -> list[str]:
        return ["T" if program in self.frozen else "S"]

    def start_loop(self, name: str, nodes: Sequence[str], script: str, group: str) -> None:
        self.loops.setdefault(name, script)
        self.files.update({path: "7\n" for path in self.files if path in script})

    def end_loop(self, name: str) -> None:
        self.loops.pop(name, None)

    def loop(self, name: str) -> dict[str, float]:
        return {"running": name in self.loops, "used_s": 2.0 * (name in self.loops)}

    def read(self, node: str, path: str) -> str:
        return self.files[path]

    def write(self, node: str, path: str, text: str) -> None:
        self.files[path] = text

    def counters(self) -> dict[str, str]:
        return {name: b64encode(raw).decode() for name, raw in self.tallies.items()}

    def delete_counters(self) -> None:
        self.tallies.clear()

    def pods(self, nodes: Sequence[str]) -> list[str]:
        return []

    def register_undo(self, name: str, commands: list[dict[str, Any]], after_s: float) -> None:
        self.held[name] = json.loads(json.dumps(commands))

    def clear_undo(self, name: str) -> None:
        self.held.pop(name, None)

    def claim(self, who: str) -> str:
        return self.claimed_by

    def undo_all(self) -> list[str]:
        for name in list(self.held):
            self.undo(name)
        return []

    def undo(self, name: str) -> None:
        """Undo a fault, as the agent does when its connection ends."""
        for params in self.held.pop(name):
            self(params.pop(COMMAND_KEY), **params)


class FakeCluster:
    """Fakes four nodes behind an agent. Its broker answers while it is not frozen, or always if `deaf` is set."""

    core, control, app_nodes = "core", "control", ("one", "two")

    def __init__(self, agent: FakeAgent | None = None, clock: Any = None) -> None:
        self.agent = agent or FakeAgent()
        self.nodes = Nodes(
            self.agent,
            lambda: {name: f"id-{name}" for name in (self.core, self.control, *self.app_nodes)},
        )
        self.clock = clock or SystemClock()
        self.deaf = False

    def broker_answers(self, timeout_s: float) -> bool:
        return not self.agent.frozen & {"java", "kafka-restarter"} or self.deaf


class FakeSizing:
    """Stands in for `NodeSizing`, and settles on this experiment after a call of `meanwhile`."""

    def __init__(
        self, experiment: Any, meanwhile: Any = lambda: None, changed_setup: str = ""
    ) -> None:
        self.experiment = experiment
        self.meanwhile = meanwhile
        self.changed_setup = changed_setup
        self.has_lost_caps = False
        self.guard = self

    def settle(self, *_: Any) -> Any:
        self.meanwhile()
        return self.experiment

    def require_caps(self) -> None:
        if self.has_lost_caps:
            raise Aborted("keep the nodes' CPU caps", "another process removed them")

    def verify(self) -> None:
        if self.changed_setup:
            raise Aborted("keep the nodes' CPU limits", self.changed_setup)


class FakeWorld:
    """Fakes a steady system around a fake cluster. `pods_missing` breaks the steady state."""

    def __init__(self) -> None:
        self.cluster: Any = FakeCluster()
        self.pods = 0
        self.provided = 0
        self.sizing: FakeSizing | None = None
        self.pods_missing = 0
        self.generator = FakeLoad()

    @property
    def agent(self) -> FakeAgent:
        return self.cluster.agent

    @property
    def frozen(self) -> bool:
        """Return whether the broker is frozen."""
        return "java" in self.agent.frozen

    def prepare_machine(self) -> None:
        self.provided += 1

    def reset(self, pods: int) -> None:
        self.pods = pods

    def probes(self) -> list[Any]:
        running = Reading("pods_running", "lab", self.pods - self.pods_missing)
        steady = [
            Reading("nodes_not_ready", "cluster", 0.0),
            running,
            Reading("consul_read_ms", "servers", 2.0),
        ]
        return [SimpleProbe("steady", 0.02, 60.0, lambda: steady)]

    def watches(self) -> list[Any]:
        return []

    def load_generator(self, folder: Path) -> FakeLoad:
        return self.generator

    def facts(self) -> dict[str, Any]:
        return {"host": {"cores": 2}, "versions": {}, "settings": {"cap": 0.2}, "fidelity": []}

    def logs_arrive(self, waited_s: float) -> bool:
        return True

    def save_logs(self, folder: Path, last_s: float) -> list[dict[str, Any]]:
        return []

    def count_log_lines(self) -> dict[str, Any]:
        return {
            "written": 3,
            "delivered": 3,
            "backlog": 0,
            "gone_with_pod": 0,
            "unaccounted": 0,
            "duplicates": 0,
        }


class FakeWatchdog:
    """Fakes a watchdog that does nothing."""

    def start(self) -> None: ...
    def ensure_ready(self) -> None: ...
    def ledger_changed(self) -> None: ...
    def end(self) -> None: ...


def assert_even(times_s, gap_s):
    """Check the spacing of the last 20 requests. The median ignores the few that a busy machine delays; in bursts it is near 0."""
    last = sorted(times_s)[-21:]
    gaps_s = sorted(later - earlier for earlier, later in itertools.pairwise(last))
    assert 0.7 * gap_s < gaps_s[len(gaps_s) // 2] < 1.3 * gap_s, gaps_s
