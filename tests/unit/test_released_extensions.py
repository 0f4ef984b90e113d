"""Runs the fault and the probe that the released manual shows, exactly as users have copied them."""

import re
import runpy
from unittest.mock import create_autospec

from lab.adapters.kafka import Broker
from lab.core.nodes import Loop
from lab.core.paths import project
from lab.faults.pause_broker import PauseBroker
from lab.runner.injection import undo_commands
from tests.support.fakes import FakeClock, FakeCluster, eventually


def example(title, folder):
    """Execute the code block with this title, and return its names."""
    text = (project() / "tests/data/recorded/extend-bc6257d.txt").read_text()
    (folder / "example.py").write_text(
        re.search(rf'```python title="{title}"\n(.*?)```', text, re.DOTALL)[1]
    )
    return runpy.run_path(str(folder / "example.py"))


def test_the_released_fault_is_injected_seen_and_undone_by_the_agent(tmp_path):
    fault, cluster = (
        example("lab/faults/pause_broker.py", tmp_path)["PauseBroker"](fault="pause-broker"),
        FakeCluster(),
    )
    cluster.nodes.register_undo("run/0", undo_commands(fault, cluster), 60)
    assert not fault.has_effect(cluster)
    fault.inject(cluster)
    assert (fault.is_active(cluster), fault.has_effect(cluster), fault.witness(cluster)) == (
        True,
        True,
        True,
    )
    cluster.nodes.undo_all()
    assert not fault.is_active(cluster)


def test_a_subclass_of_a_built_in_fault_can_override_witness_and_call_super():
    class Inverted(PauseBroker):
        def witness(self, cluster):
            return not super().witness(cluster)

    assert Inverted(fault="pause-broker").has_effect(FakeCluster())


def test_a_loop_starts_a_background_script():
    nodes = FakeCluster().nodes
    nodes.start(Loop("lab-mine", ["one"], "sleep 1"))
    assert nodes.runs("lab-mine")


def test_the_released_probe_measures_the_broker(tmp_path):
    broker, clock = create_autospec(Broker, instance=True), FakeClock()
    broker.end_offset.side_effect = lambda *_: int(clock.now) * 50
    probe = example("lab/probes/kafka.py", tmp_path)["KafkaProbe"](broker, clock)

    def readings():
        clock.sleep(1)
        values = {reading.series: reading.value for reading in probe.sample()}
        return values if "shipped_lines_per_s" in values else None

    values = eventually(readings)
    assert (values["shipped_lines_per_s"], values.keys()) == (
        50,
        {"kafka_answer_ms", "kafka_end_offset", "shipped_lines_per_s"},
    )
