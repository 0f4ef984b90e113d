"""Tests the settings, the refusals and the summary of slow-network."""

import gzip
import json

import pytest

from lab.clusters.kind.kernel import has_netfilter_queue
from lab.core.errors import Refused
from lab.experiments.load import ExperimentSource, load_experiment
from lab.faults.slow_network import KERNEL_OPTION, SlowNetwork
from lab.report.run.sentence import summarize_run
from tests.support.fakes import FakeCluster
from tests.support.histories import OUTAGE, baseline

CONSUL, KAFKA = (
    {"fault": "slow-network", "path": path, "delay_ms": "0.1 s"}
    for path in ("between-consul-servers", "clients-to-kafka")
)
MEASURED = {
    "path": "between-consul-servers",
    "delay_ms": 100.6,
    "held": 1900,
    "dropped": 0,
    "not_held": 0,
}


def loaded(*faults, **fields):
    file = {
        "name": "a",
        "title": "t",
        "hypothesis": "h",
        "outage_s": 30,
        "faults": faults,
        "expected": {"verdict": "held"},
        **fields,
    }
    return load_experiment(ExperimentSource("a.yaml", json.dumps(file)))


def test_values_take_units_and_two_paths_may_overlap():
    first, _ = loaded({**CONSUL, "jitter_ms": "20 ms", "loss_ratio": "5 %"}, KAFKA).faults
    assert (first.delay_ms, first.jitter_ms, first.loss_ratio) == (100, 20, 0.05)


@pytest.mark.parametrize(
    ("faults", "fields", "cause"),
    [
        ([CONSUL, CONSUL], {}, "slow-network on between-consul-servers"),
        ([{**CONSUL, "delay_ms": 0}], {}, "needs delay_ms or loss_ratio"),
        ([{**CONSUL, "jitter_ms": 101}], {}, "must be at most delay_ms"),
        ([{**CONSUL, "path": "consul"}], {}, "between-consul-servers"),
        ([KAFKA], {"workload": {"logging": False}}, "needs workload.logging"),
        (
            [{**CONSUL, "path": "balancer-to-app"}],
            {"workload": {"consul_and_vault": False}},
            "needs workload.consul_and_vault",
        ),
    ],
)
def test_a_fault_that_cannot_work_is_refused(faults, fields, cause):
    with pytest.raises(Refused, match=cause):
        loaded(*faults, **fields)


@pytest.mark.parametrize(("loss_ratio", "effects"), [(0.5, []), (1, ["kafka-away"])])
def test_only_a_total_loss_takes_kafka_away(loss_ratio, effects):
    assert (
        loaded({**KAFKA, "loss_ratio": loss_ratio}).faults[0].history_fields([])["effects"]
        == effects
    )


def test_a_kernel_without_the_queue_is_refused():
    cluster = FakeCluster()
    cluster.agent.run = lambda **_: (
        4,
        "Warning: Extension NFQUEUE revision 0 not supported, missing kernel module?",
    )
    with pytest.raises(Refused, match=f"(?s)no netfilter queue.*{KERNEL_OPTION}"):
        SlowNetwork(fault="slow-network", path="clients-to-kafka", delay_ms=5).require_support(
            cluster
        )


@pytest.mark.parametrize(
    ("line", "found"),
    [(f"{KERNEL_OPTION}=m", True), (f"# {KERNEL_OPTION} is not set", False), (None, None)],
)
def test_the_doctor_reads_the_kernels_configuration(tmp_path, line, found):
    if line:
        (tmp_path / "proc").mkdir()
        (tmp_path / "proc/config.gz").write_bytes(gzip.compress(f"CONFIG_NET=y\n{line}\n".encode()))
    assert has_netfilter_queue(tmp_path) is found


def slowed(changes=("injected", "witnessed"), **at_heal):
    story = baseline().asking(faults=[CONSUL])
    for change in changes:
        story.add(OUTAGE, "fault", fault="slow-network", target="consul", change=change, effects=[])
    return story.add(
        OUTAGE + 45, "fault", fault="slow-network", target="consul", change="healed", **at_heal
    )


@pytest.mark.parametrize(
    ("figures", "said"),
    [
        (
            {},
            "On 1,900 packets between Consul's servers, the lab added 101 ms to each round trip, and held all of them.",
        ),
        ({"not_held": 100}, "and could not hold 100 of them."),
        ({"dropped": 100}, "and dropped 100 of them (5 %)."),
        ({"dropped": 100, "held": 0, "delay_ms": 0}, "the lab dropped 100 of them (100 %)."),
    ],
)
def test_the_summary_gives_what_was_measured(figures, said):
    assert said in " ".join(summarize_run(*slowed(measured=MEASURED | figures).judged()).split())


@pytest.mark.parametrize(
    ("story", "reason"),
    [
        (lambda: slowed(["injected"]), "had no visible effect"),
        (lambda: slowed(problem="its program ended"), "did: its program ended"),
    ],
)
def test_a_path_without_packets_or_without_counters_has_no_verdict(story, reason):
    verdict = story().verdict()
    assert (verdict.verdict, reason in verdict.reasons[0]) == ("unknown", True)
