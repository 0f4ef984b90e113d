"""Compares the simulated gossip pool with published results, for `lab sim validate`.

Three kinds of results are checked here: those of the paper on SWIM (the protocol behind Consul's
gossip), the timers of its implementation memberlist, and a law of how many updates a pool can
spread. Each comparison runs an experiment of measurements.py once per seed, and yields rows for the
table of validation_table.py. The comparison that takes minutes is in lifeguard.py.
"""

from collections.abc import Iterator, Sequence

import numpy as np
from numpy.random import default_rng

from lab.sim import formulas, measurements
from lab.sim.constants import ALIVE_BYTES, LIFEGUARD_OFF, Rules, Timing
from lab.sim.lifeguard import PAPER_MEMBERS, PAPER_SUSPICION_MULT, paper_rules
from lab.sim.measurements import Spreading
from lab.sim.validation_table import ValidationRow, row_within_distance, row_within_share

SWIM_SOURCE = "SWIM (DSN 2002) 5"
"""The measurements are in section 5 of the paper."""
SWIM_POOL_SIZES = (8, 28, 55)
SWIM_PERIOD_S = 2
SWIM_RULES = Rules(
    Timing(probe_interval_ms=1000 * SWIM_PERIOD_S, relays=1, gossip_nodes=0, retransmit_mult=3),
    LIFEGUARD_OFF,
)
"""The paper ran SWIM with one relay, and with updates only on pings and acks."""
SWIM_MESSAGES_PER_PERIOD = 2.0
"""On average, a member sends one ping and one ack in each period."""
SWIM_TAIL_MEMBERS = 28
SWIM_TAIL_MESSAGES = 5
"""For this one pool size, the paper says in how many periods a member sent fewer messages."""
COUNTED_PERIODS = 40
DEATHS_PER_SEED = 20

PROBE_DELAY_S = 1.75
"""A death is first suspected after 1.5 to 2 s."""
PUSH_PULL_RUN_S = 360
"""This is a whole number of push/pull intervals with 128 members (90 s) and with 1,000 (180 s)."""
PUSH_PULL_SEEDS_MAX = 3
"""More seeds add nothing: in whole intervals, every seed gives the same number of push/pulls."""

CAPACITY_SOURCE = "capacity law, derived"
CAPACITY_MEMBERS = 128
CAPACITY_SEEDS_MAX = 5
"""Five seeds already give a coverage to within 0.002 (tests/sim/measured.md)."""
GOSSIP_PACKETS_PER_S = 15
"""A member with news sends three packets in each of five rounds a second."""
GOSSIPED_MESSAGES_PER_S = GOSSIP_PACKETS_PER_S * formulas.messages_per_packet(ALIVE_BYTES)
MESSAGES_PER_PING = 6
MESSAGES_PER_ACK = 5
ALL_MESSAGES_PER_S = GOSSIPED_MESSAGES_PER_S + MESSAGES_PER_PING + MESSAGES_PER_ACK
"""A member also sends one ping and one ack a second, which have room for alive messages too."""


def swim_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Yield SWIM's claims that load and detection time do not depend on the size of the pool."""
    for members in SWIM_POOL_SIZES:
        yield from _message_rows(members, seeds)
    for members in SWIM_POOL_SIZES:
        yield _first_detection_row(members, seeds)


def timer_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Yield the rows that check memberlist's timers in a running pool."""
    yield _suspicion_timer_row(seeds)
    for members in (128, 1000):
        yield _push_pull_row(members, seeds[:PUSH_PULL_SEEDS_MAX])


def capacity_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Yield the rows for the law of a pool's *capacity*, the updates per second that it can spread.

    Below its capacity, a pool hears all updates, and its queues stay short. Above it, each update
    is sent less often, and its *coverage* (the share of members that hear it) falls.
    """
    seeds = seeds[:CAPACITY_SEEDS_MAX]
    yield from _half_capacity_rows(seeds)
    for transmissions in (1.2, 2.0, 3.0):
        yield from _overload_rows(transmissions, seeds)


QUICK_COMPARISONS = {
    "SWIM: messages and detection": swim_rows,
    "timers of whole pools": timer_rows,
    "capacity": capacity_rows,
}
"""These are the parts of the table, by their titles."""


def _message_rows(members: int, seeds: Sequence[int]) -> Iterator[ValidationRow]:
    packets_by_seed = [
        measurements.count_packets_per_period(members, SWIM_RULES, COUNTED_PERIODS, rng)
        for rng in map(default_rng, seeds)
    ]
    means = [float(packets.mean()) for packets in packets_by_seed]
    title = f"messages per member and period, N = {members}"
    yield row_within_share(title, SWIM_MESSAGES_PER_PERIOD, SWIM_SOURCE, means)

    if members == SWIM_TAIL_MEMBERS:
        shares = tuple(float((packets < SWIM_TAIL_MESSAGES).mean()) for packets in packets_by_seed)
        yield ValidationRow(
            title=f"share of periods with fewer than {SWIM_TAIL_MESSAGES} messages, N = {members}",
            published=0.99,
            source=SWIM_SOURCE,
            pass_min=0.985,  # This still rounds to the published 99 %.
            pass_max=1.0,
            simulated=shares,
        )


def _first_detection_row(members: int, seeds: Sequence[int]) -> ValidationRow:
    return row_within_share(
        title=f"periods until first detection, N = {members}",
        published=formulas.first_detection_periods() + 0.5,
        source=f"{SWIM_SOURCE}, e / (e - 1)",
        simulated=[_mean_detection_periods(members, seed) for seed in seeds],
        caveat="the formula counts whole periods; half a period is added for a death within one",
    )


def _mean_detection_periods(members: int, seed: int) -> float:
    delays_s = []
    for death in range(DEATHS_PER_SEED):
        detection = measurements.measure_detection(members, SWIM_RULES, default_rng([seed, death]))
        delays_s.append(detection.suspected_after_s)
    return float(np.mean(delays_s)) / SWIM_PERIOD_S


def _suspicion_timer_row(seeds: Sequence[int]) -> ValidationRow:
    """Check how soon a dead member is marked as failed, in the Lifeguard paper's pool.

    The expected time is the probe's delay plus the shortest suspicion, which lasts alpha x log10(N)
    probe intervals.
    """
    rules = paper_rules(LIFEGUARD_OFF)
    detections = [
        measurements.measure_detection(PAPER_MEMBERS, rules, default_rng(seed)) for seed in seeds
    ]
    interval_ms = rules.timing.probe_interval_ms
    suspicion_s = formulas.suspicion_min_ms(PAPER_MEMBERS, interval_ms, PAPER_SUSPICION_MULT) / 1000
    return row_within_share(
        title=f"first death noted, N = {PAPER_MEMBERS}, alpha {PAPER_SUSPICION_MULT}, s",
        published=suspicion_s + PROBE_DELAY_S,
        source="physics 3.2",
        simulated=[detection.failed_after_s for detection in detections],
        caveat="derived: shortest suspicion and 1.5 to 2 s for the probe",
    )


def _push_pull_row(members: int, seeds: Sequence[int]) -> ValidationRow:
    """Check that each member exchanges its whole list with another once in each interval."""
    interval_s = formulas.push_pull_interval_ms(members, Timing().push_pull_ms) / 1000
    rates_per_s = [
        measurements.measure_push_pulls_per_s(members, PUSH_PULL_RUN_S, default_rng(seed))
        for seed in seeds
    ]
    title = f"push/pulls per second, N = {members}"
    return row_within_share(title, members / interval_s, "memberlist util.go:95", rates_per_s)


def _half_capacity_rows(seeds: Sequence[int]) -> Iterator[ValidationRow]:
    capacity_per_s = formulas.updates_per_s_max(CAPACITY_MEMBERS, ALIVE_BYTES, GOSSIP_PACKETS_PER_S)
    results = _measure_spreading(capacity_per_s / 2, seeds, duration_s=120)

    yield ValidationRow(
        title="coverage at half the capacity",
        published=1.0,  # Every member hears every update.
        source=CAPACITY_SOURCE,
        pass_min=0.99,
        pass_max=1.001,
        simulated=tuple(result.coverage for result in results),
    )
    yield ValidationRow(
        title="queue at the end over half way, half the capacity",
        published=1.0,  # The queues' final length divided by that at mid-run shows no growth.
        source=CAPACITY_SOURCE,
        pass_min=0.0,
        pass_max=1.5,  # Queues that grow steadily would give 2.
        simulated=tuple(result.queue_growth for result in results),
    )


def _overload_rows(transmissions: float, seeds: Sequence[int]) -> Iterator[ValidationRow]:
    """Send so many updates that a member can pass each on only `transmissions` times.

    The coverage is compared with two laws. The first lets each *carrier*, a member that has heard
    an update, send it exactly that often. The second lets every member send all it can: c messages
    a second, in a pool with u updates a second, give a coverage of 1 - exp(-c / u).
    """
    updates_per_s = GOSSIPED_MESSAGES_PER_S / transmissions
    results = _measure_spreading(updates_per_s, seeds, duration_s=60)
    coverages = [result.coverage for result in results]

    yield row_within_distance(
        title=f"coverage at {transmissions:g} transmissions a carrier",
        published=formulas.rumour_coverage(transmissions),
        source=CAPACITY_SOURCE,
        simulated=coverages,
        caveat="the law gives every carrier the same number of transmissions; "
        "here who has heard less sends each more often",
    )
    yield row_within_distance(
        title=f"the same against 1 - exp(-c / u), {transmissions:g}",
        published=formulas.coverage_at_load(ALL_MESSAGES_PER_S, updates_per_s),
        source="derived after the first run",
        simulated=coverages,
        caveat="written after the rows above had been seen; "
        "it explains them and is no independent target",
    )


def _measure_spreading(
    updates_per_s: float, seeds: Sequence[int], duration_s: int
) -> list[Spreading]:
    return [
        measurements.measure_spreading(CAPACITY_MEMBERS, updates_per_s, duration_s, rng)
        for rng in map(default_rng, seeds)
    ]
