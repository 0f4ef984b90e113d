"""Runs `lab` on a stand-in for a core that does busy work three times as fast: `python -m tests.cluster.fast_cpu run docs/lessons/queries.yaml`.

The idle use stays the same, and so do the caps. The two kinds of busy work that the lab chooses shrink to a third:

- The pods write a third of the lines of a backlog, and the lab is told that they wrote and shipped all of them.
- A third of the blocking queries watch the pods' services. The others are open too, but watch a service that never changes.

The machine has another name, so it has a calibration of its own. Starting a pod and renewing a lease are not faster.
"""

import importlib
import sys
from dataclasses import replace

from lab.adapters.docker import Docker
from lab.cli.main import main
from lab.core import paths
from lab.core.ledger import Ledger
from lab.experiments.load import load_experiment
from lab.experiments.time_lapse import REST_S
from lab.logs import tally
from lab.workload import locust

SPEED = 3
COUNTING_MODULES = ("lab.runner.backlog_writer", "lab.sizing.line_cost")
"""These modules count the lines that they have asked for. The probes and the final count see the real lines."""
WATCHERS = f"""
import runpy, sys
program = runpy.run_path(sys.argv.pop(1))["main"]
keep_open = program.__globals__["keep_queries_open"]
program.__globals__["keep_queries_open"] = lambda number, server, services: keep_open(
    number, server, [name for service in services for name in (service, *["consul"] * {SPEED - 1})]
)
program(*sys.argv[1:])
"""


def pretend(replace_attribute=setattr):
    """Install the stand-in. A test passes `monkeypatch.setattr`."""
    start_backlog, watchers_argv, info = (
        locust.LocalLoadGenerator.start_backlog,
        locust.watchers_argv,
        Docker.info,
    )
    unwritten = [0]

    def write_a_third(self, lines, duration_s, nodes=None):
        is_paused = any(
            entry.fault == "pause-broker"
            for entry in Ledger(paths.FAULT_LEDGER_FILE).open_entries()
        )
        lines_per_s = (
            self._settings.requests_per_s * load_experiment("cascade").workload.lines_per_request
        )
        flooded_share = sum(nodes.values()) if nodes else 1
        of_users = (
            flooded_share * lines_per_s * (duration_s + REST_S) if is_paused else 0
        )  # They are part of the backlog, and are all written.
        written = max(0, round((lines + of_users) / SPEED - of_users))
        unwritten[0] += lines - written
        start_backlog(self, written, duration_s, nodes)

    def count_all(files):
        tallies = tally.parse_tallies(files)
        more = unwritten[0] // max(1, len(tallies))
        return {
            pod: replace(
                real,
                written_lines=real.written_lines + more,
                shipped_lines=real.shipped_lines + more,
            )
            for pod, real in tallies.items()
        }

    replace_attribute(locust.LocalLoadGenerator, "start_backlog", write_a_third)
    replace_attribute(
        locust,
        "watchers_argv",
        lambda settings: [sys.executable, "-c", WATCHERS, *watchers_argv(settings)[1:]],
    )
    replace_attribute(
        Docker,
        "info",
        lambda self: {**(real := info(self)), "Name": f"{real.get('Name')} with fast cores"},
    )
    for module in COUNTING_MODULES:
        replace_attribute(importlib.import_module(module), "parse_tallies", count_all)


if __name__ == "__main__":
    pretend()
    main()
