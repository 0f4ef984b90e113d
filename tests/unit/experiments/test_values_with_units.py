"""Tests that fields, overrides and limits accept the same spellings of times, shares and sizes."""

import pytest
from pydantic import Field

from lab.core.errors import Refused
from lab.core.strict import Strict
from lab.experiments.coerce import coerce_value
from lab.experiments.load import ExperimentSource, load_experiment
from lab.experiments.schema import add_units

LOSSY = ExperimentSource(
    "lossy",
    """
name: lossy
title: t
hypothesis: h
outage_s: 1m
workload: {shipper: fluent-bit}
faults: [{fault: partition-broker, loss_ratio: 20 %}, {fault: kill-agents}]
runbook: [{action: scale-app, keep_share: 7%}]
limits: [{name: a, series: lb_config_age_s, max: 1m}]
""",
)


def test_a_file_and_its_overrides_take_shares_in_percent():
    written = load_experiment(LOSSY)
    assert (written.faults[0].loss_ratio, written.runbook[0].keep_share) == (0.2, 0.07)
    changed = load_experiment(
        LOSSY,
        [
            "faults.0.loss_ratio=.5 %",
            "faults.1.share=10%",
            "kubernetes.unhealthy_zone_threshold=55 %",
        ],
    )
    assert (
        changed.faults[0].loss_ratio,
        changed.faults[1].share,
        changed.kubernetes.unhealthy_zone_threshold,
    ) == (0.005, 0.1, 0.55)


@pytest.mark.parametrize(
    ("series", "written", "value"),
    [
        ("lb_config_age_s", "1m", 60),
        ("lb_config_age_s", "1m30s", 90),
        ("request_latency_ms_p99", ".5s", 500),
        ("shipper_memory_bytes", "200Mi", 200 * 2**20),
        ("log_backlog_bytes_max", "500 KB", 500_000),
        ("requests_failed_ratio", ".5%", 0.005),
    ],
)
def test_a_limit_takes_the_spellings_of_fields_and_options(series, written, value):
    assert (
        load_experiment(LOSSY, [f"limits.0.series={series}", f"limits.0.max={written}"])
        .limits[0]
        .max
        == value
    )


@pytest.mark.parametrize(
    ("override", "said"),
    [
        (
            "faults.0.loss_ratio=20",
            "is 20; allowed: a number, more than 0, at most 1, or a share such as 5 %",
        ),
        ("faults.0.loss_ratio=120%", "is 120% (1.2, too large)"),
        ("faults.0.loss_ratio=5s", "or a share such as 5 %"),
        ("outage_s=2 h", 'is "2 h" (7200 seconds, too long)'),
        ("workload.requests_per_s=5s", "is 5s; allowed: a number"),
    ],
)
def test_a_value_that_does_not_fit_is_refused_with_the_unit_of_its_field(override, said):
    with pytest.raises(Refused) as caught:
        load_experiment(LOSSY, [override])
    assert said in caught.value.cause


def test_a_new_field_accepts_units_by_its_name_alone():
    class SlowNetwork(Strict):
        delay_ms: float = Field(ge=0)
        jitter_ms: int | None = None
        loss_ratio: float = 0
        queue_bytes: int = 0

    schema = SlowNetwork.model_json_schema()
    add_units(schema)
    written = {
        "delay_ms": "100 ms",
        "jitter_ms": "0.1 s",
        "loss_ratio": "5 %",
        "queue_bytes": "2Ki",
    }
    assert SlowNetwork(**coerce_value(written, schema)) == SlowNetwork(
        delay_ms=100, jitter_ms=100, loss_ratio=0.05, queue_bytes=2048
    )
