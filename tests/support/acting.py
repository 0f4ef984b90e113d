"""Provides a fake platform that the operator's actions can change, and a run on it whose time the test controls."""

import re
import signal
from pathlib import Path

from lab.core.ledger import Ledger
from lab.experiments.load import load_experiment
from lab.faults.operator_action import Targets
from lab.faults.stop_evictions import MANIFEST
from lab.history.history import HISTORY_FILE, History, HistoryWriter
from lab.history.recorder import Recorder
from lab.runner.actions import ActionRunner
from lab.runner.control import ControlServer
from lab.runner.link_judge import Judgement
from lab.runner.response import IncidentResponder
from tests.support.fakes import FakeAgent, FakeClock, FakeCluster, FakeWatchdog
from tests.support.lessons import QUERIES_CASCADE

QUERIES = 700


class PlatformAgent(FakeAgent):
    """Has CPU caps, three shippers on each app node, a Deployment and a controller manager that restarts at once."""

    def __init__(self):
        super().__init__()
        self.caps = {"id-one": 0.2, "id-two": 0.25, "id-core": 0.3}
        self.shippers = {
            f"{node}-{number}": "S" for node in ("id-one", "id-two") for number in range(3)
        }
        self.replicas = 10
        self.files[MANIFEST] = "kube-controller-manager\0--controllers=*,tokencleaner"

    def state(self):
        return dict(self.caps), dict(self.shippers), self.replicas, dict(self.files)

    def cpu_settings(self, node, group):
        return {"cap_cores": self.caps[node], "period_s": 0.5, "cpus": [0], "machine_cpus": [0]}

    def write_cap(self, node, cap_cores, period_s, group):
        self.caps[node] = cap_cores

    def signal_shippers(self, nodes, number, pods):
        for pod in self.read_shipper_states(nodes):
            if (pods is None or pod in pods) and not self.immune:
                self.shippers[pod] = "T" if number == signal.SIGSTOP else "S"

    def read_shipper_states(self, nodes):
        return {pod: state for pod, state in self.shippers.items() if pod.startswith(tuple(nodes))}

    def run(self, node, argv, timeout_s):
        if scaled := re.search(r"--replicas=(\d+)", argv[-1]):
            self.replicas = int(scaled[1])
        is_omitted = "status" in argv[-1] and not self.replicas
        return 0, self.files[MANIFEST] if "grep" in argv[
            -1
        ] else f"replicas={'' if is_omitted else self.replicas}"


class FakeQueries:
    open = QUERIES

    def limit_queries(self, number):
        self.open = number

    def count_open_queries(self):
        return self.open


class FakeJudge:
    """Reports the links in `fired`, the recovery in `recovered_at_s`, the time that link 10 needs in `decided_at_s`, and `is_calm`."""

    def __init__(self, recorder):
        self._recorder = recorder
        self.fired, self.recovered_at_s, self.decided_at_s, self.is_calm = {}, None, 0.0, False

    def poll(self, awaited, *, judge_recovery, judge_calm=False):
        is_calm = judge_calm and self.is_calm
        return Judgement(
            0,
            self._recorder.now_s(),
            list(self.fired.items()),
            self.recovered_at_s,
            self.decided_at_s,
            is_calm,
        )

    def end(self): ...


class ActingRun:
    """Runs the response of the cascade with queries and these settings, from the end of its steady phase at 0 s."""

    def __init__(self, folder: Path, *settings: str):
        self.experiment = load_experiment(QUERIES_CASCADE, settings)
        self.clock, self.agent, self.queries = FakeClock(), PlatformAgent(), FakeQueries()
        self.cluster = FakeCluster(self.agent, self.clock)
        self.folder, self.state = folder / "run", folder / "state"
        for path in (self.folder, self.state):
            path.mkdir()
        self.ledger = Ledger(self.state / "ledger.jsonl")
        self.recorder = Recorder(HistoryWriter(self.folder / HISTORY_FILE, self.clock))
        self.recorder.record("run", experiment=self.experiment.model_dump(mode="json"))
        self.judge, control = FakeJudge(self.recorder), ControlServer(self.state)
        control.reset(is_held=self.experiment.hold)
        actions = ActionRunner(
            "run",
            Targets(self.cluster, self.queries, QUERIES),
            self.ledger,
            self.recorder,
            FakeWatchdog(),
        )
        self.response = IncidentResponder(
            self.experiment, self.clock, self.recorder, actions, self.judge, control
        )
        self.response.begin(0.0)

    def run_until(self, at_s):
        self.response.advance(in_recovery_phase=True)
        while self.recorder.now_s() < at_s:
            self.clock.sleep(0.5)
            self.response.advance(in_recovery_phase=True)

    @property
    def history(self):
        return History.read(self.folder / HISTORY_FILE)

    def times(self, change):
        return [
            (event["action"], event.at_s)
            for event in self.history.events_of("action")
            if event["change"] == change
        ]
