"""Injects the made-up fault that takes a node away, in a process whose table has it: `node_run.py FOLDER`.

The events of the real injector go into a made-up history, because fake nodes have no Kubernetes that would notice their loss.
"""

import sys
from contextlib import closing
from pathlib import Path

from lab.core.ledger import Ledger
from lab.experiments.load import ExperimentSource, load_experiment
from lab.history.history import HistoryWriter
from lab.history.recorder import Recorder
from lab.report.run.page import render_report
from lab.runner.injector import FaultInjector
from tests.support.fakes import FakeClock, FakeCluster, FakeWatchdog
from tests.support.histories import APP_NODES, FLOOD, OUTAGE, baseline, store

FILE = "{name: a, title: t, hypothesis: h, outage_s: 45, faults: [{fault: power-off-node}], expected: {verdict: held}}"


def injected_events(folder, fault):
    cluster, events = FakeCluster(clock=FakeClock()), []
    cluster.app_nodes = APP_NODES
    cluster.nodes = type(cluster.nodes)(cluster.agent, lambda: {name: name for name in APP_NODES})
    with closing(HistoryWriter(folder / "faults.jsonl", cluster.clock, [events.append])) as history:
        injector = FaultInjector(
            "run", cluster, Ledger(folder / "ledger.jsonl"), Recorder(history), FakeWatchdog()
        )
        injector.inject(0, fault, cluster.clock.now_s() + 45, 0)
        injector.await_effects()
        cluster.clock.sleep(45)
        injector.heal(0)
    return events


def main(folder):
    experiment = load_experiment(ExperimentSource("a.yaml", FILE))
    events = injected_events(folder, experiment.faults[0])
    cases = {
        "returns": (APP_NODES[-1], FLOOD + 2),
        "stays-away": (APP_NODES[-1], 999),
        "another-node": (APP_NODES[0], FLOOD + 2),
    }
    for name, (node, ready_s) in cases.items():
        story = (
            baseline()
            .with_platform()
            .asking(**experiment.model_dump(mode="json", include={"faults", "hypothesis_links"}))
        )
        for event in events:
            story.add(OUTAGE + event.at_s, event.kind, **event.fields)
        story.add(OUTAGE + 15, "node", node=node, ready="Unknown").add(
            ready_s, "node", node=node, ready="True"
        )
        story.series(
            "lease_gap_s",
            node,
            lambda at_s, until_s=ready_s: at_s - OUTAGE if OUTAGE <= at_s < until_s else at_s % 2,
        )
        store(story.history(), folder / name)
        sys.stdout.write(render_report(*story.judged()))


if __name__ == "__main__":
    main(Path(sys.argv[1]))
