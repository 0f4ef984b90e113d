"""Lists the warnings, which may explain a verdict but never change it.

Each function in `WARNINGS` gives a sentence for everything that it finds. The warnings run after
the *doubts*, which do change a verdict, and leave out what a doubt has already said.

A *cap* is the most CPU that a node may use, and its *multiple* is the cap divided by the node's use
at rest. The *sizing* sets the caps. App nodes run the workload, and the core node runs the servers.
"""

from collections.abc import Callable, Iterable, Iterator

from lab.checkers import clock_jumps, services
from lab.checkers.doubts import load
from lab.checkers.doubts.machine import LATE_SAMPLES_SHARE_MAX
from lab.checkers.doubts.run import MeasuredRun
from lab.checkers.incident_clock import IncidentClock
from lab.checkers.lab_cost import measure_lab_cost
from lab.checkers.links.nodes_not_ready import first_loss_times_s, join_names
from lab.checkers.machine import find_shortage, high_steal_share
from lab.checkers.order import simulated_order_warnings
from lab.checkers.speed import measure_slowdown, measure_speed_up
from lab.experiments.real_time import with_real_time_command

CAP_MULTIPLE_MIN = 1.08
"""App nodes with a lower multiple can fail without a fault."""
MULTIPLE_TOLERANCE = 0.05
"""The sizing aims this close to the asked multiple, but accepts more if the use keeps swinging."""
CORE_THROTTLED_SHARE_MAX = 0.2
"""With more throttling of the core node, Vault and Consul can fail before any app node starves."""
LATE_SAMPLES_WARNING_SHARE = 0.01
"""From this share up to `LATE_SAMPLES_SHARE_MAX`, late samples are a warning and not a doubt."""
LAB_CPU_CORES_MAX = 0.05
"""If the lab's own processes use more, they may themselves have delayed the samples."""


def _wrong_caps(run: MeasuredRun) -> Iterator[str]:
    figures = run.history.sizing.sizing
    if figures is None:
        return

    achieved = figures.achieved_multiple  # Either multiple is 0 if it was not recorded.
    if 0 < achieved < CAP_MULTIPLE_MIN:
        yield (
            f"the app nodes' cap was only {achieved:.2f} times their use before the fault, "
            "so they may have failed without it"
        )

    asked = figures.asked_multiple
    aimed_at_multiple = not figures.fixed and achieved > 0 and asked > 0  # Fixed caps are given.
    if aimed_at_multiple and abs(achieved - asked) > MULTIPLE_TOLERANCE * asked:
        more_or_less = "more" if achieved > asked else "less"
        yield (
            f"the app nodes' cap was {achieved:.2f} times their use instead of {asked:g} times, "
            f"so they had {more_or_less} capacity"
        )

    share = figures.core_throttled_share
    if share > CORE_THROTTLED_SHARE_MAX:
        yield (
            f"the core node was CPU-throttled before the fault, in {share:.0%} of the periods, "
            "so Consul may have failed without it"
        )


def _saturation(run: MeasuredRun) -> Iterator[str]:
    grace_s = run.history.experiment.shape.node_grace_period_s
    lost_in_shortage = [
        node
        for node, lost_s in first_loss_times_s(run.history, run.times).items()
        if find_shortage(run.history, node, (lost_s - grace_s, lost_s))
    ]
    if lost_in_shortage and "saturation" not in run.doubts:
        yield (
            f"the machine itself was saturated before it lost {join_names(lost_in_shortage)}, "
            "so the number of lost nodes may be too high"
        )


def _late_samples(run: MeasuredRun) -> Iterator[str]:
    cost = measure_lab_cost(run.history)
    if LATE_SAMPLES_WARNING_SHARE < cost.late_share <= LATE_SAMPLES_SHARE_MAX:
        yield cost.describe_late_samples()
        if cost.cpu_cores_mean is not None and cost.cpu_cores_mean > LAB_CPU_CORES_MAX:
            yield f"the lab itself used {100 * cost.cpu_cores_mean:.1f} % of one core"


def _steal_time(run: MeasuredRun) -> Iterator[str]:
    if stolen_share := high_steal_share(run.history):
        yield (
            f"the hypervisor gave {stolen_share:.0%} of this machine's CPU to other machines: "
            "run again at a quieter time"
        )


def _changed_cpu_settings(run: MeasuredRun) -> list[str]:
    return [event["message"] for event in run.history.events_of("cpu_setting")]


def _clock_jumps(run: MeasuredRun) -> Iterator[str]:
    """Name the jumps that the check for starved nodes (link 2) took out of the leases' ages."""
    for at_s, jump_s in sorted(clock_jumps.find_jumps_s(run.history).items()):
        when = IncidentClock.from_history(run.history).describe(at_s)
        yield f"the machine's clock jumped by {jump_s} s at {when}, which link 2 leaves out"


def _differences_from_real_time(run: MeasuredRun) -> list[str]:
    """Say how a simulation or a shortened outage differs from a real one, and how to run that."""
    if run.history.is_simulated:
        return simulated_order_warnings(run.links)

    header = run.history.header
    differences = header.get("real_time_differences") or []
    backlog_s = run.history.experiment.workload.backlog_s
    return with_real_time_command(differences, header.get("command", ""), backlog_s)


def _changed_speed(run: MeasuredRun) -> Iterator[str]:
    """Name a change of the machine's speed only if it could have helped to produce the verdict.

    A faster machine causes no failure, and a slower one prevents none.
    """
    faster = measure_speed_up(run.history, run.times)
    if faster and run.answer == "held":
        yield f"{faster.description}, so the nodes had more capacity than the experiment asks for"

    slower = measure_slowdown(run.history, run.times, run.times.judged_s)
    if slower and run.answer == "deviated" and "slower-machine" not in run.doubts:
        yield f"{slower.description}, so the nodes had less capacity than the experiment asks for"


def _short_load(run: MeasuredRun) -> list[str]:
    """Warn of a short load that explained no result, and so did not become a doubt."""
    if "short-load" in run.doubts:
        return []
    return [finding.reason for finding in load.short_load(run)]


WARNINGS: tuple[Callable[[MeasuredRun], Iterable[str]], ...] = (
    services.service_warnings,
    _wrong_caps,
    _saturation,
    _late_samples,
    _steal_time,
    _changed_cpu_settings,
    _clock_jumps,
    _differences_from_real_time,
    _changed_speed,
    _short_load,
)
"""All warnings, in the order in which the verdict lists them."""
