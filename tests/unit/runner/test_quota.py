"""Tests that a run sets Kafka's quota from the measured rate, and that no way of ending it leaves the quota behind."""

import pytest
from short import experiment

from lab.adapters.clock import SystemClock
from lab.core.cluster import Producers
from lab.core.errors import NotHealed, Unavailable
from lab.core.ledger import Ledger, LedgerEntry
from lab.experiments.kafka import Kafka
from lab.history.history import History
from lab.runner.heal import claim_and_heal
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from tests.support.fakes import FakeProgress, FakeSizing, FakeWatchdog, FakeWorld

WITH_QUOTA = experiment(flood=0, kafka=Kafka(quota=True, quota_multiple=2.5)).model_copy(
    update={"steady_s": 0.15}
)


class Lab:
    """Fakes a broker's quota in a fake world, and notes the ledger's open entries at each change of the broker."""

    def __init__(self, folder):
        self.folder, self.ledger, self.world = folder, Ledger(folder / "ledger.jsonl"), FakeWorld()
        self.producers = Producers(("a", "b"), 1000.0)
        self.quota, self.ignores_set, self.refuses_removal = None, False, False
        self.open_at_change, self.asked, self.quota_at_count = [], set(), None
        self.world.cluster.broker_quota = lambda: self
        count = self.world.count_log_lines
        self.world.count_log_lines = lambda: setattr(self, "quota_at_count", self.quota) or count()

    def start_measuring(self):
        self.open_at_change.append([entry.fault for entry in self.ledger.open_entries()])

    def finish_measuring(self):
        return self.producers

    def set(self, bytes_per_s):
        self.start_measuring()
        self.quota = None if self.ignores_set else bytes_per_s

    def read(self):
        return self.quota

    def remove(self):
        if self.refuses_removal or self.world.frozen:
            raise Unavailable("reach Kafka", "timed out")
        self.quota = None

    def throttle_s(self, client_id):
        self.asked.add(client_id)
        return 2.0

    def run(self, *observers):
        request = ExperimentRequest(WITH_QUOTA, out=self.folder / "run", state=self.folder)
        outcome = run_experiment(
            request,
            RunContext(self.world, SystemClock(), FakeProgress(), FakeWatchdog(), observers),
        )
        self.history = History.read(self.folder / "run" / "history.jsonl")
        return outcome


@pytest.fixture
def lab(tmp_path, monkeypatch):
    for limit in (
        "quota.WARM_UP_S_MAX",
        "quota.MEASURE_S_MAX",
        "quota.READ_BACK_TIMEOUT_S",
        "heal.HEAL_TIMEOUT_S",
    ):
        monkeypatch.setattr(f"lab.runner.{limit}", 0)
    monkeypatch.setattr("lab.runner.quota.SAMPLE_INTERVAL_S", 0.02)
    return Lab(tmp_path)


def test_the_quota_is_a_multiple_of_the_normal_rate_and_lasts_from_before_the_fault_until_after_the_count(
    lab,
):
    assert lab.run().error is None
    events = list(lab.history.events_of("quota"))
    assert [(event["change"], event.get("bytes_per_s")) for event in events] == [
        ("set", 2500),
        ("checked", 2500),
        ("removed", None),
    ]
    assert events[0].seq < lab.history.first_event("fault").seq
    assert lab.open_at_change == [["broker-quota"]] * 2
    assert (lab.quota_at_count, lab.quota, lab.ledger.open_entries()) == (2500, None, [])
    assert (lab.asked, {sample.value for sample in lab.history.samples("kafka_throttle_s")}) == (
        {"a", "b"},
        {2.0},
    )


@pytest.mark.parametrize(
    ("name", "value", "words"),
    [("producers", None, "too few produce requests"), ("ignores_set", True, "reports none")],
)
def test_a_quota_that_cannot_be_set_aborts_the_run_before_the_fault(lab, name, value, words):
    setattr(lab, name, value)
    assert words in lab.run().reason
    assert (lab.history.first_event("fault"), lab.ledger.open_entries()) == (None, [])


def test_a_run_that_fails_during_the_outage_removes_the_quota(lab):
    def break_load(event):
        if event.get("change") == "injected":
            lab.world.generator.died = "it crashed"

    assert lab.run(break_load).status == "aborted"
    assert lab.history.first_event("quota", change="set")
    assert (lab.quota, lab.ledger.open_entries()) == (None, [])


def test_a_quota_that_the_run_could_not_remove_is_removed_from_the_ledger_alone(lab):
    lab.refuses_removal = True
    assert isinstance(lab.run().error, NotHealed)
    lab.refuses_removal = False
    assert lab.quota == 2500
    assert claim_and_heal(lab.ledger, lab.world.cluster) == ["broker-quota"]
    assert (lab.quota, lab.ledger.open_entries()) == (None, [])


def test_the_caps_are_removed_while_the_quota_still_holds_the_flood_back(lab):
    quotas = []
    lab.world.sizing = FakeSizing(
        WITH_QUOTA, lambda: lab.ledger.open(LedgerEntry("cpu-limits", "cpu-limits", {}, 1e9))
    )
    lab.world.cluster.remove_cpu_limits, lab.world.cluster.has_cpu_limits = (
        lambda: quotas.append(lab.quota),
        lambda: False,
    )
    assert lab.run().error is None
    assert (quotas, lab.ledger.open_entries()) == ([2500], [])
