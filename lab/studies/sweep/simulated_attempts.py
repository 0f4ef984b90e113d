"""Stores the attempts of simulated runs, each as a small file with its verdict.

A run whose verdict is unknown gets another *attempt*, with a new seed. The latest attempt has the
run's name, such as `01-rsyslog.json`, and earlier ones are kept as `unknown-1-01-rsyslog.json`.
"""

from dataclasses import dataclass
from pathlib import Path

from lab.core.files import write_atomically
from lab.report.sweep.attempts import Attempt
from lab.report.sweep.tables import SimulatedRun
from lab.sim.chain.plan import RunPlan
from lab.studies.attempts import RUN_ATTEMPTS_MAX
from lab.studies.study import Study
from lab.studies.sweep.plan import PlannedRun

RETRY_SEED_OFFSET = 1_000_000
"""The same seed gives the same verdict, so the retries of seed 7 get 1,000,007 and 2,000,007."""


@dataclass(frozen=True, slots=True)
class AttemptStore:
    """Keeps the attempts of a simulated sweep in its folder. Attempts are counted from 1."""

    study: Study

    def next_seed(self, run: PlannedRun) -> int | None:
        """Return the seed of the run's next attempt, or None if it needs or gets no more."""
        latest = read_simulated_run(self._latest_file(run))
        if latest is None:
            return self._seed_of(run, attempt=1)

        attempt = self._attempt_of(run, latest.seed)
        if latest.verdict.verdict == "unknown" and attempt < RUN_ATTEMPTS_MAX:
            return self._seed_of(run, attempt + 1)
        return None

    def add(self, run: PlannedRun, result: SimulatedRun) -> None:
        """Store the latest attempt of a run, and keep the one that it replaces."""
        if earlier := read_simulated_run(self._latest_file(run)):
            attempt = self._attempt_of(run, earlier.seed)
            write_simulated_run(self._earlier_file(run, attempt), earlier)
        write_simulated_run(self._latest_file(run), result)

    def read(self, run: PlannedRun) -> list[Attempt]:
        """Return the attempts of a run, oldest first."""
        latest = read_simulated_run(self._latest_file(run))
        if latest is None:
            return []

        attempts = []
        for attempt in range(1, self._attempt_of(run, latest.seed)):
            # The file is missing if the sweep began with a version that kept only the latest.
            earlier = read_simulated_run(self._earlier_file(run, attempt))
            attempts.append(self._to_attempt(run, self._seed_of(run, attempt), earlier))
        return [*attempts, self._to_attempt(run, latest.seed, latest)]

    def _to_attempt(self, run: PlannedRun, seed: int, result: SimulatedRun | None) -> Attempt:
        outage_begin_s = RunPlan(self.study.experiments[run.variant]).outage_begin_s
        history_digest = result.history_sha256 if result else ""
        return Attempt(
            name=f"seed {seed}",
            verdict=result.verdict if result else None,
            sizing={"steady_end_s": outage_begin_s},  # The outage follows the steady phase.
            round=run.round,
            simulation={"seed": str(seed), "history_sha256": history_digest},
        )

    def _seed_of(self, run: PlannedRun, attempt: int) -> int:
        seed_of_round = self.study.plan.seed + run.round - 1
        return seed_of_round + (attempt - 1) * RETRY_SEED_OFFSET

    def _attempt_of(self, run: PlannedRun, seed: int) -> int:
        return 1 + (seed - self._seed_of(run, attempt=1)) // RETRY_SEED_OFFSET

    def _latest_file(self, run: PlannedRun) -> Path:
        return self.study.folder / f"{run.folder_name}.json"

    def _earlier_file(self, run: PlannedRun, attempt: int) -> Path:
        return self.study.folder / f"unknown-{attempt}-{run.folder_name}.json"


def read_simulated_run(file: Path) -> SimulatedRun | None:
    """Return a stored run, or None if its file is missing or damaged."""
    try:
        return SimulatedRun.model_validate_json(file.read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return None


def write_simulated_run(file: Path, result: SimulatedRun) -> None:
    """Write a run atomically, because the existence of its file means that it is finished."""
    write_atomically(file, result.model_dump_json(indent=1) + "\n")
