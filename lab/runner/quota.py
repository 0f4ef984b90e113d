"""Carries out `kafka.quota`, a fix that limits how fast the log shippers may send to Kafka.

The quota is a multiple of the producers' normal rate, which is measured before the first fault.
For example, a normal rate of 50 kB/s and a `quota_multiple` of 2 give a quota of 100 kB/s. It
applies to each client id: the lab's sidecar has one for each pod, and a stock shipper one for all.

The quota is first written to the *ledger*, a file from which the *watchdog* process removes it if
the run dies.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import cycle

from lab.checkers.run_times import WARM_UP_S_MAX
from lab.core.cluster import Cluster, Producers
from lab.core.errors import CHECK_MACHINE_ADVICE, Aborted, LabError
from lab.core.ledger import LedgerEntry
from lab.core.polling import poll
from lab.core.protocols import Reading
from lab.experiments.experiment import Experiment
from lab.probes.polling import measured, polling_probe
from lab.runner import heal
from lab.runner.life_cycle import LifeCycle
from lab.runner.watchdog_client import Watchdog

MEASURE_S_MIN = 30.0
"""The producers are measured for as long as the experiment's steady phase, but at least this long,
in which Filebeat flushes three times."""

MEASURE_S_MAX = 120.0
"""A measurement of this length makes the broker write a log of a few MB at most."""

READ_BACK_TIMEOUT_S = 10.0
"""An idle broker applies a quota within half a second."""

CLEAN_UP_MARGIN_S = 600.0
"""After the run's latest end, the quota may stay this long while the run heals and cleans up."""

SAMPLE_INTERVAL_S = 2.0
"""Each sample opens a connection. At this interval, one of Kafka's quota windows gets five."""


class QuotaRunner:
    """Sets and removes the quota of one run. `probe` samples how long the broker throttles."""

    def __init__(
        self, experiment: Experiment, cluster: Cluster, life_cycle: LifeCycle, watchdog: Watchdog
    ) -> None:
        self._experiment = experiment
        self._cluster = cluster
        self._life_cycle = life_cycle
        self._watchdog = watchdog
        self._broker_quota = cluster.broker_quota()
        self._entry: LedgerEntry | None = None  # This is set while the quota is in the ledger.
        self._measure_s = min(max(experiment.steady_s, MEASURE_S_MIN), MEASURE_S_MAX)

        # The probe's thread takes the producers' ids in turn, as soon as `set` has provided them.
        self._clients_to_sample: Iterator[str] | None = None

        self.setup_s = WARM_UP_S_MAX + self._measure_s  # This is roughly how long `set` takes.
        self.probe = polling_probe(
            "quota",
            self._sample_throttle_time,
            interval_s=SAMPLE_INTERVAL_S,
            timeout_s=SAMPLE_INTERVAL_S,
            max_in_flight=1,
        )

    def set(self, wait: Callable[[float], None], run_s_max: float) -> None:
        """Measure the producers under the steady load, set the quota, and read it back.

        Args:
            wait: sleeps for some seconds, and raises if the run must stop.
            run_s_max: the longest time that the run can last from then on.

        Raises:
            Aborted: the ledger cannot be written, the producers have no rate, or the broker does
                not have the quota afterwards.
            Unavailable: the broker or its log cannot be reached.
        """
        self._open_in_ledger(heal_after_s=self._longest_lifetime_s(run_s_max))

        producers = self._measure_producers(wait)
        bytes_per_s = max(1, round(self._experiment.kafka.quota_multiple * producers.bytes_per_s))
        self._broker_quota.set(bytes_per_s)
        self._await_quota(bytes_per_s)

        self._life_cycle.recorder.record(
            "quota",
            sync=True,
            change="set",
            bytes_per_s=bytes_per_s,
            normal_bytes_per_s=round(producers.bytes_per_s, 1),
            client_ids=list(producers.client_ids),
        )
        self._clients_to_sample = cycle(producers.client_ids)

    def _longest_lifetime_s(self, run_s_max: float) -> float:
        # After the run, the count of delivered log lines waits up to twice `late_lines_s`.
        count_s_max = 2 * self._experiment.workload.late_lines_s
        return self.setup_s + run_s_max + count_s_max + CLEAN_UP_MARGIN_S

    def _open_in_ledger(self, heal_after_s: float) -> None:
        self._watchdog.ensure_ready()

        ledger = self._life_cycle.ledger
        entry_id = f"{self._life_cycle.folder.name}/quota"
        heal_by_s = self._cluster.clock.now_s() + heal_after_s
        # The entry is kept before it is written, so that `remove` also knows it after a Ctrl-C.
        self._entry = LedgerEntry(entry_id, heal.BROKER_QUOTA, record={}, heal_by_s=heal_by_s)
        try:
            heal.open_ledger_entry(ledger, self._entry, "the quota", on_failure="no quota was set")
        except Aborted:
            self._entry = None
            raise
        self._watchdog.ledger_changed()

    def _measure_producers(self, wait: Callable[[float], None]) -> Producers:
        wait(WARM_UP_S_MAX)
        self._broker_quota.start_measuring()
        wait(self._measure_s)

        producers = self._broker_quota.finish_measuring()
        if producers is None:
            raise Aborted(
                "measure the normal rate of Kafka's producers",
                f"the broker's log has too few produce requests from {self._measure_s:g} s",
                f"for a shipper that flushes rarely, add --set steady_s={MEASURE_S_MAX:g}",
            )
        return producers

    def _await_quota(self, bytes_per_s: int) -> None:
        def describe_mismatch() -> str | None:
            reported = self._broker_quota.read()
            if reported == bytes_per_s:
                return None
            if reported is None:
                return "the broker reports none"
            return f"the broker reports {reported:.0f} B/s"

        clock = self._cluster.clock
        problem = poll(clock, describe_mismatch, READ_BACK_TIMEOUT_S, heal.POLL_INTERVAL_S)
        if problem:
            what = f"set a quota of {bytes_per_s} B/s on Kafka"
            raise Aborted(what, problem, CHECK_MACHINE_ADVICE)

    def remove(self) -> None:
        """Record the quota that the broker still has, and remove it. Any backlog then floods Kafka.

        Raises:
            NotHealed: the removal is not confirmed; the ledger keeps the quota.
        """
        if self._entry is None:
            return

        # Neither a silent broker nor a full disk may stop the removal, so the events are optional.
        recorder = self._life_cycle.recorder
        with suppress(LabError):
            recorder.record("quota", change="checked", bytes_per_s=self._broker_quota.read())

        failure = heal.heal_and_close_entry(self._entry, self._life_cycle.ledger, self._cluster)
        self._watchdog.ledger_changed()
        if failure:
            raise heal.not_healed_error([failure])

        self._entry = None
        with suppress(LabError):
            recorder.record("quota", sync=True, change="removed")

    def _sample_throttle_time(self) -> list[Reading]:
        """Return how long the broker throttles a producer. Each sample asks about the next one."""
        client_ids = self._clients_to_sample
        if client_ids is None:
            return []

        def read_throttle_s() -> float:
            return self._broker_quota.throttle_s(next(client_ids))

        return [measured("kafka_throttle_s", "producers", read_throttle_s)]
