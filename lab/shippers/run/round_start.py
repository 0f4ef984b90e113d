"""Prepares the nodes for a round of scenarios, so that none begins with a broken log shipper.

Besides the lines that a test counts, each pod writes numbered *heartbeat* lines. A shipper works on
a node if it delivers new heartbeats from there. Each pod's heartbeats form one *stream*.

A round calls the public functions from top to bottom. It replaces shippers only after a problem or
for a round of `--explore`, and drains them only before it freezes their destinations.
"""

from collections.abc import Mapping, Sequence

from lab.core.errors import CHECK_STATUS_ADVICE, Aborted
from lab.core.progress import ProgressStep
from lab.logs.no_lines import FIRST_LINE_TIMEOUT_S
from lab.shippers.run.scenario_run import ScenarioRun
from lab.shippers.run.ticker import Ticker
from lab.shippers.scenarios.context import HEARTBEATS_PER_S
from lab.shippers.shipper_pods import ShipperPod
from lab.shippers.testbed import Order, Testbed

START_TIMEOUT_S = 120.0
"""Pods start within 10 s on an idle machine."""
DRAIN_TIMEOUT_S = 10.0
"""Lines that are on their way get this long to arrive."""
ORDER_DELAY_S = 1.0
"""The pods check five times a second what they should write."""
STOP_WRITING = Order(lines_per_s=0.0, heartbeats_per_s=0.0)


def await_writers(ticker: Ticker, runs: Sequence[ScenarioRun]) -> None:
    """Wait until all pods of these scenarios have begun to write heartbeats."""
    streams = {stream for run in runs for stream in run.heartbeat_streams}
    if not ticker.wait_for(lambda: streams.issubset(ticker.written), START_TIMEOUT_S):
        cause = f"not all run after {START_TIMEOUT_S:g} s"
        raise Aborted("start the pods that write lines", cause, CHECK_STATUS_ADVICE)


def replace_shippers(ticker: Ticker, nodes: Sequence[str]) -> None:
    """Give these nodes new shippers without stored state, and wait until they have started."""
    testbed = ticker.testbed
    old_uids = {uid for node in nodes for uid in testbed.discard_shippers(node)}

    def is_one_new_pod(pods: Sequence[ShipperPod]) -> bool:
        return len(pods) == 1 and pods[0].has_started and pods[0].uid not in old_uids

    def all_are_replaced() -> bool:
        pod_lists = [pods for node in nodes for pods in testbed.shipper_pods(node).values()]
        return all(map(is_one_new_pod, pod_lists))

    if not ticker.wait_for(all_are_replaced, START_TIMEOUT_S):
        cause = f"no new pods within {START_TIMEOUT_S:g} s"
        raise Aborted("replace the shippers", cause, CHECK_STATUS_ADVICE)


def await_first_lines(
    ticker: Ticker, runs: Sequence[ScenarioRun], step: ProgressStep, *, is_first_round: bool
) -> None:
    """Wait for new heartbeats of each pod. Without them, a scenario proves nothing of a shipper.

    Raises:
        Aborted: a shipper has delivered no line at all, from any node.
    """
    testbed = ticker.testbed
    streams = [stream for run in runs for stream in run.heartbeat_streams]
    written_before = {stream: ticker.written[stream] for stream in streams}
    for run in runs:
        run.order_all(Order(heartbeats_per_s=HEARTBEATS_PER_S))

    def no_shipper_is_silent() -> bool:
        silent = _silent_streams(testbed, written_before)
        step.set_detail(", ".join(silent))
        return not silent

    def no_output_is_silent() -> bool:
        all_deliver = all(arrivals.all_deliver for arrivals in testbed.arrivals.values())
        return all_deliver and no_shipper_is_silent()

    timeout_s = _first_line_timeout_s(testbed)
    all_have_begun = ticker.wait_for(no_shipper_is_silent, timeout_s)
    if all_have_begun and is_first_round:
        # An output that is still silent after this is taken to be meant for other pods.
        ticker.wait_for(no_output_is_silent, DRAIN_TIMEOUT_S + _flush_s(testbed))

    if not no_shipper_is_silent():
        _fail_silent_shippers(testbed, runs, written_before, timeout_s)


def drain_shippers(ticker: Ticker, runs: Sequence[ScenarioRun]) -> None:
    """Stop the heartbeats, and give the shippers some time to deliver those that they hold."""
    for run in runs:
        run.order_all(STOP_WRITING)
    ticker.sleep(ORDER_DELAY_S)

    def all_are_drained() -> bool:
        return all(run.is_drained(ticker.written) for run in runs)

    ticker.wait_for(all_are_drained, DRAIN_TIMEOUT_S + _flush_s(ticker.testbed))


def _first_line_timeout_s(testbed: Testbed) -> float:
    """Return the time in which every shipper can find a new log file, flush and deliver."""
    discovery_s = max(deployment.discovery_s for deployment in testbed.deployments.values())
    return _flush_s(testbed) + max(FIRST_LINE_TIMEOUT_S, discovery_s + DRAIN_TIMEOUT_S)


def _fail_silent_shippers(
    testbed: Testbed, runs: Sequence[ScenarioRun], written_before: Mapping[str, int], wait_s: float
) -> None:
    runs_by_stream = {stream: run for run in runs for stream in run.heartbeat_streams}
    evidence = f"It delivered no line from this node in the {wait_s:g} s before the scenario."
    for name, streams in _silent_streams(testbed, written_before).items():
        if not testbed.arrivals[name].delivering:
            raise testbed.nothing_delivered_error(name, wait_s)
        for stream in streams:
            runs_by_stream[stream].shippers[name].fail_proof(evidence)


def _silent_streams(testbed: Testbed, written_before: Mapping[str, int]) -> dict[str, list[str]]:
    """Return, by shipper, the streams from which no line after `written_before` has arrived."""
    silent: dict[str, list[str]] = {}
    for name, arrivals in testbed.arrivals.items():
        for stream, written in written_before.items():
            if arrivals.highest_number(stream) <= written:
                silent.setdefault(name, []).append(stream)
    return silent


def _flush_s(testbed: Testbed) -> float:
    return max(deployment.flush_s for deployment in testbed.deployments.values())
