"""Runs the made-up fault on a fake cluster, in a process whose table has it, and opens the run: `short_run.py STATE OUT OLD`."""

import json
import sys
from pathlib import Path

from typer.testing import CliRunner

from lab.adapters.clock import SystemClock
from lab.cli.main import app
from lab.core.errors import Refused
from lab.experiments.load import load_experiment
from lab.report.folder import read_and_judge
from lab.runner.run import ExperimentRequest, RunContext, run_experiment
from tests.support.fakes import FakeProgress, FakeWatchdog, FakeWorld

COMMANDS = (
    "judge RUN",
    "report RUN",
    "why RUN",
    "diff RUN RUN",
    "export RUN --format junit",
    "export RUN --format openmetrics",
    "export RUN --format chaostoolkit",
)


def opened(run: Path) -> dict[str, str]:
    """Return the output of every command that opens a run, by command name, and the files that the commands write."""
    history, _ = read_and_judge(run)
    seen = history.first_event("fault", change="witnessed")
    outputs = {}
    for command in (*COMMANDS, f"watch RUN --at {seen.at_s if seen else 0}"):
        result = CliRunner().invoke(app, command.replace("RUN", str(run)).split())
        if result.exit_code not in (0, 1, 3) or isinstance(result.exception, Refused):
            raise RuntimeError(f"{command}: {result.exception!r}\n{result.output}")
        outputs[command.split()[0]] = result.output
    return outputs | {
        name: (run / name).read_text() for name in ("report.html", "chaostoolkit/experiment.json")
    }


def main() -> None:
    state, out, old = map(Path, sys.argv[1:])
    chosen = load_experiment("cascade", ["faults=[{fault: pause-balancer, heal_at_s: 40}]"])
    faults = [fault.model_copy(update={"heal_at_s": 0.5}) for fault in chosen.faults]
    brief = {"faults": faults, "steady_s": 0.5, "outage_s": 0.5, "flood_s": 0.2, "recovery_s": 0.2}
    parts = RunContext(FakeWorld(), SystemClock(), FakeProgress(), FakeWatchdog())
    outcome = run_experiment(
        ExperimentRequest(chosen.model_copy(update=brief), out=out, state=state), parts
    )
    if outcome.error:
        raise outcome.error
    opened(old)
    sys.stdout.write(json.dumps(opened(out)))


if __name__ == "__main__":
    main()
