"""Says which links and limits decide a run."""

from collections.abc import Iterator

from lab.core.formatting import join_with_and
from lab.core.series_types import Need
from lab.experiments.experiment import Experiment
from lab.experiments.links import LINK_MODULES

ROUTING_LINKS = frozenset({6, 8})
"""A fault of Consul's servers or of the load balancer has one of these links. It reaches only requests that pass the balancer."""


def with_default_hypothesis(experiment: Experiment) -> Experiment:
    """If the experiment expects `held` and names no links, name all but those that only show its own faults.

    The links are stored with the run, so the verdict of a stored run does not depend on this rule.
    """
    injected = {link for fault in experiment.faults for link in fault.own_links}
    if experiment.hypothesis_links or experiment.expected.verdict != "held" or experiment.expected.limits_only or not injected:
        return experiment
    left_out = injected | experiment.unmeasured_links
    return experiment.model_copy(update={"hypothesis_links": [link for link in LINK_MODULES if link not in left_out]})


def limit_plan_lines(experiment: Experiment) -> list[str]:
    """Return the lines on the limits for a dry run."""
    lines = [" ".join(f"limit {limit.name}: {limit.describe()}".splitlines()) for limit in experiment.limits]
    return [*lines, "the limits alone decide the verdict and the exit code"] if experiment.expected.limits_only else lines


def bypassed_fault_warnings(experiment: Experiment) -> Iterator[str]:
    """Warn of each limit on traffic that does not pass what a fault hits."""
    has_balancer = experiment.unmet_needs.isdisjoint({Need.CONSUL, Need.ONE_CLUSTER})
    routing_faults = dict.fromkeys(fault.exclusive_name for fault in experiment.faults if ROUTING_LINKS.intersection(fault.own_links))
    balancer_faults = dict.fromkeys(fault.exclusive_name for fault in experiment.faults if fault.target == "balancer")
    for limit in experiment.limits:
        untested = f"warning: the limit {limit.name} does not test"
        if routing_faults and has_balancer and limit.definition.origin == "requests" and experiment.workload.through == "pods":
            yield (
                f"{untested} {join_with_and(list(routing_faults))}, because the users' requests bypass the load balancer and Consul. "
                "To send them through the balancer, set workload.through=balancer."
            )
        if balancer_faults and "deploy_ms" in (limit.definition.name, *limit.definition.sources):
            yield f"{untested} {join_with_and(list(balancer_faults))}, because the canaries of the deploys are not on that path."
