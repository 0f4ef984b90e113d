"""Measures link 8: the config age, backends and latency of the load balancer, which is configured from Consul's catalog."""

from lab.adapters.balancer import Balancer
from lab.adapters.consul import Consul
from lab.core.clock import Clock
from lab.core.errors import Unavailable
from lab.core.protocols import Probe, Reading
from lab.probes.polling import latency, measured, missing, polling_probe, reason

APP_SERVICE = "app"
SERIES_TARGET = "balancer"


def balancer_answers(balancer: Balancer, clock: Clock) -> Probe:
    """Time a page request through the balancer to any pod.

    Link 8 is judged over about 20 requests. The interval is not 1 s, because the probe shares the balancer's round robin with the users:
    at 4 requests a second, it would take every turn of two pods in ten, which then log nothing. The time-out is that of the users.
    """
    return latency("lb_answer_ms", SERIES_TARGET, balancer.request_page, clock, interval_s=0.9, timeout_s=10.0)


def balancer_config(balancer: Balancer, catalog: Consul, clock: Clock) -> Probe:
    """Return a probe of the age of the balancer's configuration, and of the state of its backends.

    The age is the time since the loaded backends last matched the instances that pass Consul's health checks. It keeps growing while
    either side does not answer. The interval is 2 s because a change normally reaches the balancer within 1 to 3 s.
    """
    matched_s: float | None = None

    def measure() -> list[Reading]:
        nonlocal matched_s
        start_s = clock.now_s()
        differs, *others = _backend_readings(balancer, catalog)
        if differs.value == 0:
            matched_s = max(start_s, matched_s or start_s)
        if matched_s is None:
            return [Reading("lb_config_age_s", SERIES_TARGET, None, "has not matched the catalog yet"), differs, *others]
        return [Reading("lb_config_age_s", SERIES_TARGET, round(max(0.0, clock.now_s() - matched_s), 3)), differs, *others]

    return polling_probe("lb", measure, interval_s=2.0, timeout_s=5.0, max_in_flight=3)


def _backend_readings(balancer: Balancer, catalog: Consul) -> list[Reading]:
    """Count the backends that only one side has, the healthy backends, and the config renderings since the balancer's pod started."""
    try:
        backends, renders = balancer.backends(), balancer.render_count()
    except Unavailable as error:
        return missing(("lb_config_differs", "lb_backends_live", "lb_rerenders"), SERIES_TARGET, reason(error))
    differs = measured("lb_config_differs", SERIES_TARGET, lambda: len(backends.keys() ^ catalog.healthy_instances(APP_SERVICE)))
    return [differs, Reading("lb_backends_live", SERIES_TARGET, sum(backends.values())), Reading("lb_rerenders", SERIES_TARGET, renders)]
