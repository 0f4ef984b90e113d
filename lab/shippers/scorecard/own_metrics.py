"""Checks whether a team would have known of a loss from the shipper's own metrics.

The lab scrapes each shipper during a scenario. A shipper *admits* a loss if its counters of lost
lines rose. If they did not, a counter of errors or retries may at least serve as a warning.
"""

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from lab.checkers.result import VerdictPart
from lab.shippers.metrics import METRICS, ProgramMetrics, series_selector
from lab.shippers.results import PlannedShipper, Scrape, ShipperTest

ADMITTED_SHARE_MIN = 0.5
"""The counters admit a loss if they rose by this share of it, and partly if they rose less."""


class MetricsAnswer(VerdictPart):
    """Says whether a team would have known of a loss from the shipper's own metrics."""

    admitted: Literal["yes", "partly", "no", "unknown"]
    sentence: str
    alert_on: str | None = Field(
        None, description="the metric that showed the loss or the trouble, if one did"
    )


def check_own_metrics(
    test: ShipperTest, shipper: PlannedShipper, scenario: str, missing: int
) -> MetricsAnswer:
    """Compare a shipper's metrics in one scenario with the lines that went missing there."""
    metrics = METRICS.get(shipper.program)
    if metrics is None:
        sentence = "The lab cannot read the metrics of this program."
        return MetricsAnswer(admitted="unknown", sentence=sentence)
    if not shipper.has_metrics:
        return MetricsAnswer(admitted="no", sentence="No: the config does not turn its metrics on.")

    in_scenario = [scrape for scrape in test.scrapes if scrape.scenario == scenario]
    scrapes = [scrape for scrape in in_scenario if scrape.shipper == shipper.name]
    if len(scrapes) < 2:  # A rise needs two readings.
        sentence = "Its metrics did not answer at the pod's address."
        return MetricsAnswer(admitted="unknown", sentence=sentence)

    return _check_losses(metrics, scrapes, missing) or _check_warnings(metrics, scrapes)


def _check_losses(
    metrics: ProgramMetrics, scrapes: Sequence[Scrape], missing: int
) -> MetricsAnswer | None:
    """Compare the sum of the counters with the loss, and name the highest. None means none rose."""
    rises = {name: _rise(scrapes, name) for name in metrics.losses}
    risen = [name for name in rises if rises[name]]
    if not risen:
        return None

    counter = max(risen, key=lambda name: rises[name])
    advice = f"{counter} rose by {rises[counter]:,.0f}. Alert on it."
    if sum(rises.values()) >= ADMITTED_SHARE_MIN * missing:
        return MetricsAnswer(admitted="yes", sentence=f"Yes: {advice}", alert_on=counter)
    return MetricsAnswer(admitted="partly", sentence=f"Partly: {advice}", alert_on=counter)


def _check_warnings(metrics: ProgramMetrics, scrapes: Sequence[Scrape]) -> MetricsAnswer:
    for warning in metrics.warnings:
        if rise := _rise(scrapes, warning):
            clause = f"{series_selector(warning)} rose by {rise:,.0f}"
            sentence = f"No metric counted a lost line. {clause}, so alert on that as a warning."
            return MetricsAnswer(admitted="no", sentence=sentence, alert_on=warning)

    sentence = "No: none of the metrics that the lab read showed a drop, an error or a retry."
    return MetricsAnswer(admitted="no", sentence=sentence)


def _rise(scrapes: Sequence[Scrape], name: str) -> float:
    """Return how far a metric rose above its first value, across restarts of the shipper.

    A counter starts at 0 in each new process: the values 10, 15, a restart, and 4 give 9.
    The peak of each process is used, because a gauge such as a queue's size can fall again.
    """
    peaks: dict[str, float] = {}
    for scrape in scrapes:
        peaks[scrape.process] = max(peaks.get(scrape.process, 0.0), scrape.values.get(name, 0.0))
    return sum(peaks.values()) - scrapes[0].values.get(name, 0.0)
