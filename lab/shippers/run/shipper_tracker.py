"""Collects what one log shipper does in one scenario: its lines, its restarts and its cost.

A shipper may have several outputs, and the lines of each are counted separately. After the
scenario, the lab waits for late lines until the counts are *final*: a longer wait would not change
them. The *proofs* say whether the scenario's fault has really reached this shipper.
"""

from collections.abc import Mapping

from lab.deployments.deployment import Output
from lab.deployments.destinations.servers import SERVERS
from lab.logs.filtering import Baseline
from lab.shippers.late_lines import Wait
from lab.shippers.results import Cost, Count, Proof, ShipperOutcome
from lab.shippers.run.cost_meter import CostMeter
from lab.shippers.run.scenario_count import ScenarioCount
from lab.shippers.scenarios.context import ScenarioContext
from lab.shippers.shipper_pods import ShipperPod

WAIT_MIN_S = 2.0
"""The pods check five times a second what they should write, so by then they have stopped."""

Baselines = Mapping[tuple[str, Output], Baseline]
"""This has the share of lines that a config drops on purpose, by shipper name and output."""


class ShipperTracker:
    """Follows one shipper through one scenario.

    After the scenario, call `begin_wait`, then `recount` until `is_final`, and then `outcome`.

    Attributes:
        counters: follows the lines of each output as they arrive.
        counts: the latest count of each output that must deliver every line.
        sightings: the shipper's pods on the node, each time that they were listed.
    """

    def __init__(self, name: str, context: ScenarioContext) -> None:
        self.name = name
        self.deployment = context.testbed.deployments[name]
        self.arrivals = context.testbed.arrivals[name]
        self._context = context

        self.counters = {output: self._new_counter(output) for output in self.arrivals.by_output}
        self.counts: dict[Output, Count] = {}
        self.meter = CostMeter()
        self.proofs: list[Proof] = []
        self.sightings: list[ShipperPod] = []
        self.wait = Wait(at_most_s=0.0, retries_over_s=0.0)
        self._wait_began_s = 0.0

    @property
    def arrived(self) -> int:
        """Return the lines that the slowest output has delivered."""
        return min(self.counters[output].arrived for output in self.arrivals.required_outputs)

    def fail_proof(self, evidence: str) -> None:
        """Note why the scenario says nothing about this shipper."""
        self.proofs.append(Proof(happened=False, evidence=evidence))

    def check_senders(self) -> None:
        observation = self.arrivals.describe_other_senders(self._context.pods, self._context.node)
        if observation:
            self.fail_proof(
                f"{observation}, which can hide a loss here. "
                "Let each shipper read only the pods of its own node."
            )

    def begin_wait(self, wait: Wait, written: Mapping[str, int], now_s: float) -> None:
        self.wait = wait
        self._wait_began_s = now_s
        for counter in self.counters.values():
            counter.begin_wait(written, now_s, wait.silence_s)

    def recount(self, baselines: Baselines, now_s: float) -> None:
        self.counts = {}
        for output in self.arrivals.required_outputs:
            baseline = baselines.get((self.name, output), Baseline())
            self.counts[output] = self.counters[output].count(baseline, now_s, self.wait.at_most_s)

    def is_final(self) -> bool:
        """Return whether a longer wait would not change the counts."""
        now_s = self._context.clock.now_s()
        for output, count in self.counts.items():
            counter = self.counters[output]
            is_sending = count.still_arriving or counter.is_repeating(now_s)
            may_retry = count.lost > 0 and counter.since_last_line_s(now_s) < self.wait.retry_gap_s
            is_too_early = now_s - self._wait_began_s < self._wait_needed_s(count)
            if is_sending or may_retry or is_too_early:
                return False
        return True

    def cut_wait_short(self) -> None:
        """Mark the lines as still arriving, so that the missing ones are not taken for lost."""
        late = {"still_arriving": True, "stuck": False}
        for output, count in self.counts.items():
            self.counts[output] = count.model_copy(update=late)

    def outcome(self, cost: Cost) -> ShipperOutcome:
        """Return the result with the latest counts. After a loss, this fetches the pod's log."""
        worst = max(self.counts.values(), key=_severity)
        counts_by_title = {output.title: count for output, count in self.counts.items()}
        silent_outputs = [output for output in self.counters if output not in self.counts]

        log_tail = ""
        if self.sightings and worst.is_incomplete:
            log_tail = self._context.testbed.log_tail(self.name, self.sightings[-1])

        planned_restarts = self._context.restarts
        return ShipperOutcome(
            count=worst,
            proof=Proof.of_steps(self.proofs),
            restarts=max(0, self._observed_restarts() - planned_restarts),
            oom_killed=self._was_oom_killed(),
            log_tail=log_tail,
            outputs=counts_by_title if len(self.counters) > 1 else {},
            silent_outputs=tuple(output.title for output in silent_outputs),
            cost=cost,
            longer_pause_s=self._uncovered_pause_s(),
        )

    def _uncovered_pause_s(self) -> float:
        """Return the config's longest pause between retries, or 0 if the wait has covered it."""
        # The other scenarios of the round can make the wait longer than planned.
        waited_s = self._context.clock.now_s() - self._wait_began_s
        return self.wait.uncovered_pause_s if waited_s < self.wait.uncovered_pause_s else 0.0

    def _new_counter(self, output: Output) -> ScenarioCount:
        return ScenarioCount(
            arrivals=self.arrivals.by_output[output],
            pods=self._context.pods,
            line_bytes=self._context.line_bytes,
            flush_s=self.deployment.flush_s,
            has_sampler=self.deployment.samples,
            rate_limit=self.deployment.rate_limit,
            line_bytes_max=SERVERS[output.kind].line_bytes_max,
            rejected=self._context.rejected_lines,
        )

    def _wait_needed_s(self, count: Count) -> float:
        """Return the shortest wait: all of it if stuck, or until no retry can fill a gap."""
        if count.stuck:
            return self.wait.at_most_s
        return self.wait.retries_over_s if count.missing else WAIT_MIN_S

    def _observed_restarts(self) -> int:
        """Return the restarts so far. A pod that went from 2 to 3, and a new one at 1, give 2."""
        if not self.sightings:
            return 0
        latest_restarts_by_pod = {pod.uid: pod.restarts for pod in self.sightings}
        return sum(latest_restarts_by_pod.values()) - self.sightings[0].restarts

    def _was_oom_killed(self) -> bool:
        for pod in self.sightings:
            first = self.sightings[0]
            if pod.oom_killed and (pod.uid != first.uid or pod.restarts > first.restarts):
                return True
        return False


def _severity(count: Count) -> tuple[int, ...]:
    """Rank the count of an output. A certain loss is worse than lines that may only be late."""
    return (
        count.is_certain_loss,
        count.missing,
        count.stuck,
        count.duplicates,
        count.joined,
        count.filtered,
    )
