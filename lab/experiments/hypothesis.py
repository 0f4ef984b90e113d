"""Works out which links and limits decide a run, before the run starts.

The *hypothesis* of an experiment is the list of links that must not fire (`hypothesis_links`).
*Limits* are the user's own thresholds on measured series. This module fills in a missing
hypothesis, describes the limits for a dry run, and warns of a limit that no fault can affect.
"""

from collections.abc import Iterable, Iterator

from lab.core.formatting import join_with_and
from lab.core.series_types import Need
from lab.experiments.experiment import Experiment
from lab.experiments.limits import Limit
from lab.experiments.links import LINK_MODULES
from lab.faults.fault import Fault

ROUTING_LINKS = frozenset({6, 8})
"""The links of a fault in Consul's servers or in the load balancer. Such a fault reaches only the
requests that pass the balancer."""


def with_default_hypothesis(experiment: Experiment) -> Experiment:
    """Give a hypothesis to an experiment that expects `held` and names no links.

    The hypothesis has all measured links, except those that only show the injected faults. It is
    stored with the run, so the verdict of a stored run does not depend on this rule.
    """
    expected = experiment.expected
    if experiment.hypothesis_links or expected.verdict != "held" or expected.limits_only:
        return experiment

    injected_links = {link for fault in experiment.faults for link in fault.own_links}
    if not injected_links:
        return experiment  # An empty hypothesis already means all links.

    left_out = injected_links | experiment.unmeasured_links
    links = [link for link in LINK_MODULES if link not in left_out]
    return experiment.model_copy(update={"hypothesis_links": links})


def limit_plan_lines(experiment: Experiment) -> list[str]:
    """Return the lines with which a dry run describes the limits."""
    lines = [f"limit {limit.name}: {limit.describe()}" for limit in experiment.limits]

    if experiment.expected.limits_only:
        lines.append("the limits alone decide the verdict and the exit code")
    return lines


def bypassed_fault_warnings(experiment: Experiment) -> Iterator[str]:
    """Warn of each limit on traffic that does not pass through the target of a fault."""
    faults = experiment.faults
    routing_faults = [fault for fault in faults if ROUTING_LINKS.intersection(fault.own_links)]
    balancer_faults = [fault for fault in faults if fault.target == "balancer"]

    has_balancer = experiment.unmet_needs.isdisjoint({Need.CONSUL, Need.ONE_CLUSTER})
    requests_bypass_balancer = has_balancer and experiment.workload.through == "pods"

    for limit in experiment.limits:
        if routing_faults and requests_bypass_balancer and limit.definition.origin == "requests":
            yield (
                f"warning: the limit {limit.name} does not test {_list_names(routing_faults)}, "
                "because the users' requests bypass the load balancer and Consul. "
                "To send them through the balancer, set workload.through=balancer."
            )
        if balancer_faults and _is_on_deploys(limit):
            yield (
                f"warning: the limit {limit.name} does not test {_list_names(balancer_faults)}, "
                "because the canaries of the deploys are not on that path."
            )


def _is_on_deploys(limit: Limit) -> bool:
    series = limit.definition
    return series.name == "deploy_ms" or "deploy_ms" in series.sources


def _list_names(faults: Iterable[Fault]) -> str:
    distinct_names = dict.fromkeys(fault.exclusive_name for fault in faults)
    return join_with_and(list(distinct_names))
