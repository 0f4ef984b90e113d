"""`workload.backlog_s` must fit Kafka's pause, and gives way to an outage in real time when the user changes the outage."""

import pytest

from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.experiments.model import Workload
from lab.experiments.time_lapse import shortest_pause_s


def test_the_pods_write_the_lines_that_the_pause_itself_does_not_leave():
    lapse = load_experiment("cascade", ["outage_s=45", "workload.backlog_s=8m"]).time_lapse
    assert (lapse.pause_s, lapse.lines, lapse.extra_lines) == (45, 45 * 600 + 435 * 360, 435 * 360)


@pytest.mark.parametrize(
    "change",
    [
        "outage_s=170",
        "outage_s=45",
        "outage_s=5",
        "faults.0.heal_at_s=20",
        "faults=[]",
        "faults.0.fault=stress-node",
    ],
)
def test_a_changed_outage_is_in_real_time(change):
    assert load_experiment("cascade").time_lapse
    assert load_experiment("cascade", [change]).time_lapse is None


@pytest.mark.parametrize("order", [1, -1])
def test_a_backlog_that_is_set_with_the_outage_stays(order):
    lapse = load_experiment(
        "cascade", ["outage_s=110", "workload.backlog_s=30m"][::order]
    ).time_lapse
    assert (lapse.pause_s, lapse.backlog_s) == (110, 1800)


@pytest.mark.parametrize(
    "change", ["workload.lines_per_request=2000", "workload.pods=50", "workload.shipper=filebeat"]
)
def test_another_load_keeps_the_backlog(change):
    assert (
        load_experiment("cascade", [change]).time_lapse.backlog_s
        == load_experiment("cascade").workload.backlog_s
    )


@pytest.mark.parametrize(
    ("name", "backlog", "cause"),
    [
        ("cascade", "30m", "does not fit Kafka's pause of 60 s.*--set outage_s=103"),
        ("cascade", "20", "at least as long as Kafka's pause"),
        ("cascade", "10h", "21,?600"),
        ("baseline", "5m", "needs exactly one fault of Kafka"),
        ("flapping", "5m", "needs exactly one fault of Kafka"),
    ],
)
def test_a_backlog_that_does_not_fit_is_refused(name, backlog, cause):
    with pytest.raises(Refused) as refused:
        load_experiment(name, [f"workload.backlog_s={backlog}"])
    refused.match(cause)


@pytest.mark.parametrize("backlog_s", [28, 60, 600, 3600, 21_600])
def test_the_suggested_pause_is_the_shortest_that_fits(backlog_s):
    settings = [f"workload.backlog_s={backlog_s}"]
    assert load_experiment(
        "cascade", [*settings, f"outage_s={shortest_pause_s(backlog_s)}"]
    ).time_lapse
    with pytest.raises(Refused):
        load_experiment("cascade", [*settings, f"outage_s={shortest_pause_s(backlog_s) - 1}"])


def test_an_experiment_without_a_backlog_is_stored_as_before():
    assert "backlog_s" not in Workload().model_dump()
