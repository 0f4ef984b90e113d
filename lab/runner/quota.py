"""Gives Kafka a quota for the length of a run: measures the producers, sets the quota, records the throttling, and removes it."""

from collections.abc import Callable, Iterator
from contextlib import suppress
from itertools import cycle

from lab.checkers.run_times import WARM_UP_S_MAX
from lab.core.cluster import Cluster, Producers
from lab.core.errors import Aborted, LabError
from lab.core.ledger import Entry
from lab.core.polling import poll
from lab.core.protocols import Reading
from lab.experiments.experiment import Experiment
from lab.probes.polling import measured, polling_probe
from lab.runner.heal import BROKER_QUOTA, POLL_INTERVAL_S, HealFailure, close_ledger_entry, heal_entry, not_healed_error
from lab.runner.life_cycle import LifeCycle
from lab.runner.watchdog_client import Watchdog

MEASURE_S_MIN, MEASURE_S_MAX = 30.0, 120.0
"""The producers are measured for `steady_s` within these bounds: at least three flushes of Filebeat, and a log of a few MB at most."""
READ_BACK_TIMEOUT_S = 10.0
"""An idle broker applies a quota within half a second."""
COUNT_MARGIN_S = 600.0
"""The watchdog allows this time for healing and for reading the topics, on top of the wait for late lines."""
SAMPLE_INTERVAL_S = 2.0
"""Each sample opens a connection. This interval still gives five samples in one of Kafka's quota windows."""


class QuotaRunner:
    """Carries out `kafka.quota` in one run. The quota is in the ledger before the broker is changed, so any process can remove it.

    Attributes:
        probe: samples the throttle time once the quota is set.
        setup_s: is about the time that `set` takes.
    """

    def __init__(self, experiment: Experiment, cluster: Cluster, life_cycle: LifeCycle, watchdog: Watchdog) -> None:
        self._experiment = experiment
        self._cluster = cluster
        self._life_cycle = life_cycle
        self._watchdog = watchdog
        self._quota = cluster.broker_quota()
        self._entry: Entry | None = None
        self._client_ids: Iterator[str] | None = None
        self._measure_s = min(max(experiment.steady_s, MEASURE_S_MIN), MEASURE_S_MAX)
        self.setup_s = WARM_UP_S_MAX + self._measure_s
        self.probe = polling_probe("quota", self._sample, interval_s=SAMPLE_INTERVAL_S, timeout_s=SAMPLE_INTERVAL_S, max_in_flight=1)

    def set(self, wait: Callable[[float], None], run_s_max: float) -> None:
        """Measure the producers under the steady load, set the quota, and read it back.

        Args:
            wait: sleeps for some seconds, and raises if the run must stop.
            run_s_max: the longest time that the run can last from then on.

        Raises:
            Aborted: the ledger cannot be written, the producers have no rate, or the broker does not have the quota afterwards.
            Unavailable: the broker or its log cannot be reached.
        """
        self._store_undo(self.setup_s + run_s_max + 2 * self._experiment.workload.late_lines_s + COUNT_MARGIN_S)
        producers = self._measure_producers(wait)
        bytes_per_s = max(1, round(self._experiment.kafka.quota_multiple * producers.bytes_per_s))
        self._quota.set(bytes_per_s)

        def check() -> str | None:
            found = self._quota.read()
            return None if found == bytes_per_s else f"the broker reports {'none' if found is None else f'{found:.0f} B/s'}"

        if problem := poll(self._cluster.clock, check, READ_BACK_TIMEOUT_S, POLL_INTERVAL_S):
            raise Aborted(f"set a quota of {bytes_per_s} B/s on Kafka", problem, "lab doctor; then run again")
        normal, ids = round(producers.bytes_per_s, 1), list(producers.client_ids)
        self._life_cycle.recorder.record(
            "quota", sync=True, change="set", bytes_per_s=bytes_per_s, normal_bytes_per_s=normal, client_ids=ids
        )
        self._client_ids = cycle(producers.client_ids)

    def remove(self) -> None:
        """Record the quota that the broker still has, remove it, and confirm that. The rest of the backlog then floods Kafka.

        Raises:
            NotHealed: the removal is not confirmed; the ledger keeps the quota.
        """
        if self._entry is None:
            return
        with suppress(LabError):
            self._life_cycle.recorder.record("quota", change="checked", bytes_per_s=self._quota.read())
        why = heal_entry(self._entry, self._cluster) or close_ledger_entry(self._life_cycle.ledger, self._entry)
        self._watchdog.ledger_changed()
        if why is not None:
            raise not_healed_error([HealFailure(self._entry, why)])
        self._entry = None
        with suppress(LabError):
            self._life_cycle.recorder.record("quota", sync=True, change="removed")

    def _store_undo(self, remove_after_s: float) -> None:
        self._watchdog.ensure_ready()
        self._entry = Entry(f"{self._life_cycle.folder.name}/quota", BROKER_QUOTA, {}, self._cluster.clock.now_s() + remove_after_s)
        try:
            self._life_cycle.ledger.open(self._entry)
        except OSError as error:
            self._entry = None
            raise Aborted("write the ledger before the quota", f"{error.strerror or error}; no quota was set", "free disk space") from error
        self._watchdog.ledger_changed()

    def _measure_producers(self, wait: Callable[[float], None]) -> Producers:
        wait(WARM_UP_S_MAX)
        self._quota.start_measuring()
        wait(self._measure_s)
        if (producers := self._quota.finish_measuring()) is None:
            raise Aborted(
                "measure the normal rate of Kafka's producers",
                f"the broker's log has too few produce requests from {self._measure_s:g} s",
                f"for a shipper that flushes rarely, add --set steady_s={MEASURE_S_MAX:g}",
            )
        return producers

    def _sample(self) -> list[Reading]:
        if (client_ids := self._client_ids) is None:
            return []
        return [measured("kafka_throttle_s", "producers", lambda: self._quota.throttle_s(next(client_ids)))]
