"""Says which links and limits decide a run."""

from lab.experiments.experiment import Experiment
from lab.experiments.links import LINK_MODULES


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
