"""Measures the load balancer's latency, and how far it lags behind Consul.

The balancer's backends are rendered from Consul's catalog. The *config age* is the time since the
loaded backends last matched the instances that pass Consul's health checks. It keeps growing while
either side does not answer.
"""

from lab.adapters.balancer import Balancer
from lab.adapters.consul import ConsulClient
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.probes.polling import latency, measured, missing, polling_probe, reason

APP_SERVICE = "app"
TARGET = "balancer"
REQUEST_INTERVAL_S = 0.9
"""The balancer is judged over about 20 requests. The interval is not 1 s, because the probe shares
the round robin with the users. If they sent 4 requests a second, the probe would get every fifth
turn, and always the same two pods of ten. Those pods would serve no user, and log nothing."""
CONFIG_INTERVAL_S = 2.0
"""A change normally reaches the balancer within 1 to 3 s."""


def balancer_answers(balancer: Balancer, clock: Clock) -> Probe:
    """Return a probe that times a page request through the balancer, with the users' time-out."""
    request = balancer.request_page
    return latency(
        "lb_answer_ms", TARGET, request, clock, interval_s=REQUEST_INTERVAL_S, timeout_s=10.0
    )


def balancer_config(balancer: Balancer, catalog: ConsulClient, clock: Clock) -> Probe:
    """Return a probe of the config age, and of the state of the balancer's backends."""
    measure = _ConfigComparison(balancer, catalog, clock).measure
    return polling_probe(
        "lb", measure, interval_s=CONFIG_INTERVAL_S, timeout_s=5.0, max_in_flight=3
    )


class _ConfigComparison:
    """Compares the balancer's backends with the catalog, and remembers when they last matched."""

    def __init__(self, balancer: Balancer, catalog: ConsulClient, clock: Clock) -> None:
        self._balancer = balancer
        self._catalog = catalog
        self._clock = clock
        self._matched_at_s: float | None = None

    def measure(self) -> list[Reading]:
        start_s = self._clock.now_s()
        try:
            health_by_backend = self._balancer.backends()
            renders = self._balancer.render_count()  # It counts since the balancer's pod started.
        except Unavailable as error:
            series = ("lb_config_differs", "lb_backends_live", "lb_rerenders")
            return [self._config_age(), *missing(series, TARGET, reason(error))]

        def count_backends_on_one_side_only() -> int:
            return len(health_by_backend.keys() ^ self._catalog.healthy_instances(APP_SERVICE))

        differences = measured("lb_config_differs", TARGET, count_backends_on_one_side_only)
        if differences.value == 0:
            # Measurements overlap, so one that started later may already have ended.
            self._matched_at_s = max(start_s, self._matched_at_s or start_s)

        return [
            self._config_age(),
            differences,
            Reading("lb_backends_live", TARGET, sum(health_by_backend.values())),
            Reading("lb_rerenders", TARGET, renders),
        ]

    def _config_age(self) -> Reading:
        if self._matched_at_s is None:
            return Reading("lb_config_age_s", TARGET, None, "has not matched the catalog yet")
        age_s = max(0.0, self._clock.now_s() - self._matched_at_s)
        return Reading("lb_config_age_s", TARGET, round(age_s, 3))
