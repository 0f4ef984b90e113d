"""Completes the history of a run whose faults are healed, and removes the run's last settings."""

from pathlib import Path

from lab.core.requests import requests_for_history
from lab.runner import cpu_limits
from lab.runner.life_cycle import LifeCycle, Status
from lab.runner.phases import Phases

_PROBLEM_CHARACTERS_MAX = 300


def wrap_up(phases: Phases, life_cycle: LifeCycle, status: Status) -> list[str]:
    """Record the final measurements, and then remove the CPU limits and Kafka's quota.

    `phases` has driven the run, and holds its parts. It records no event if the disk is full.
    Return the problems that do not fail the run, such as "probe-consul did not end".
    """
    try:
        problems = phases.stop_sampling()
        _save_service_logs(phases, life_cycle.folder)
        if status == "completed":
            problems += _count_log_lines(phases)
        _record_user_requests(phases, life_cycle.folder)
    finally:
        # The CPU limits go first, because the end of the quota releases a flood of logs.
        try:
            cpu_limits.remove(phases.world.cluster, life_cycle.ledger)
        finally:
            if phases.quota:
                phases.quota.remove()
    return problems


def _save_service_logs(phases: Phases, folder: Path) -> None:
    """Save the logs, and record each with its `name`, and with a `problem` if it is missing."""
    with phases.progress.step("Saving the services' logs") as step:
        try:
            lookback_s = phases.recorder.now_s() - phases.logs_since_s
            logs = phases.world.save_logs(folder, lookback_s)
        except Exception as error:  # noqa: BLE001  # Missing logs must not cost the result.
            problem = f"{type(error).__name__}: {error}"
            logs = [{"name": "all logs", "problem": problem[:_PROBLEM_CHARACTERS_MAX]}]

        for log in logs:
            phases.record_if_possible("log_file", **log)

        missing = [log["name"] for log in logs if "problem" in log]
        if missing:
            step.set_detail(f"not saved: {', '.join(missing)}")


def _count_log_lines(phases: Phases) -> list[str]:
    """Record how many of the pods' log lines have arrived. Return the problem, if there is one."""
    with phases.progress.step("Counting log lines") as step:
        try:
            phases.record_if_possible("accounting", **phases.world.count_log_lines())
        except Exception as error:  # noqa: BLE001  # A healed run can do without the count.
            step.set_detail(str(error))
            return [f"log lines were not counted: {error}"]
    return []


def _record_user_requests(phases: Phases, folder: Path) -> None:
    """Add the load generator's HTTP requests to the history, from its file in `folder`."""
    requests = requests_for_history(folder)
    if requests is not None:
        phases.record_if_possible("requests", rows=requests)
