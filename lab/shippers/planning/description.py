"""Describes a planned shipper test to the user, before it runs.

The description is a list of rows, each with a label and a text, such as `Memory  at most 200 MB`.
A *round* is a group of scenarios that run at the same time, or one scenario's copies on all nodes.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import chain

from lab.core.formatting import number, pluralize
from lab.core.screen import wrap, wrap_command
from lab.deployments.destinations.servers import servers_of
from lab.deployments.plan import LABEL_WIDTH, PlanRow, plan_rows
from lab.live.command_log import log
from lab.live.console import LabConsole
from lab.shippers.late_lines import plan_wait
from lab.shippers.planning.planned_test import PlannedTest
from lab.shippers.planning.screen import all_lines_of, fitted_lines_of
from lab.shippers.planning.tried_pairs import untried_pair_warnings
from lab.shippers.scenarios.scenario import Scenario, round_duration_s

_PIPE_ARGUMENT = re.compile(r" (?:-|/dev/fd/\d+)(?: |$)")
"""This matches an input that is read from a pipe: `-`, or a path such as `/dev/fd/63`."""


def plan_lines(
    test: PlannedTest, console: LabConsole, height: int, extra_rows: Sequence[PlanRow] = ()
) -> list[str]:
    """Describe the test in at most `height` lines, and log the rest. A verbose console gets all."""
    rows = [*_shipper_rows(test), *_scenario_rows(test), *_option_rows(test), *extra_rows]
    all_lines = all_lines_of(rows, console.columns)
    if console.verbose:
        return all_lines

    log.info("%s", "\n".join(["the whole plan:", *all_lines]))
    return fitted_lines_of(rows, console.columns, height)


def _shipper_rows(test: PlannedTest) -> Iterator[PlanRow]:
    for deployment in test.deployments:
        yield from plan_rows(deployment, coverage=True)
        for sentence in untried_pair_warnings(deployment):
            yield PlanRow("Untried", deployment.redact(sentence))

    servers = [server for deployment in test.deployments for server in servers_of(deployment)]
    for description in dict.fromkeys(server.description for server in servers):
        yield PlanRow("Server", description)
    yield PlanRow("Writers", test.describe_writers())


def _scenario_rows(test: PlannedTest) -> Iterator[PlanRow]:
    if test.rounds:
        listed = ", ".join(dict.fromkeys(scenario.base_name for scenario in chain(*test.rounds)))
        total_s = sum(map(round_duration_s, test.rounds))
        time = f"about {total_s:.0f} s, without the start and the waits for late lines"
        yield PlanRow("Scenarios", f"{listed} ({time})")
    for round_number, scenarios in enumerate(test.rounds, 1):
        yield PlanRow(f"Round {round_number}", _describe_round(test, scenarios))

    names_by_reason: dict[str, list[str]] = {}
    for scenario in test.selection.not_applicable(test.deployments):
        # It applies to no shipper, so the first one's reason serves as an example.
        reason = scenario.why_not_applicable(test.deployments[0])
        names_by_reason.setdefault(reason, []).append(scenario.name)
    for reason, names in names_by_reason.items():
        yield PlanRow("Not run", f"{', '.join(names)}, because {reason}")


def _describe_round(test: PlannedTest, scenarios: Sequence[Scenario]) -> str:
    first = scenarios[0]  # All in a round are copies or none is, and the same holds for freezing.
    if first.copy_of:
        names = f"{first.copy_of} on {pluralize(len(scenarios), 'node')}"
    else:
        names = ", ".join(scenario.name for scenario in scenarios)

    duration_s = round_duration_s(scenarios)
    wait_s = _longest_wait_s(test, scenarios)
    times = f"about {duration_s:.0f} s, then up to {wait_s:.0f} s for late lines"
    if first.destination_frozen:
        return f"{names} (the destination is frozen; {times})"
    return f"{names} ({times})"


def _longest_wait_s(test: PlannedTest, scenarios: Sequence[Scenario]) -> float:
    asked_s = test.request.wait_s
    waits = []
    for scenario in scenarios:
        # A frozen destination is away for the whole round.
        outage_s = round_duration_s(scenarios) if scenario.destination_frozen else scenario.outage_s
        waits += [plan_wait(scenario, outage_s, shipper, asked_s) for shipper in test.deployments]
    return max(wait.at_most_s for wait in waits)


def _option_rows(test: PlannedTest) -> Iterator[PlanRow]:
    request = test.request
    limits = request.limits()

    if request.explore_minutes:
        minutes = f"{request.explore_minutes:g} minutes"
        yield PlanRow("Explore", f"random sequences for up to {minutes}, seed {request.seed}")
    if request.max_duplicates is not None:
        yield PlanRow("Duplicates", f"at most {request.max_duplicates:,} in each scenario")
    if limits.memory_bytes:
        yield PlanRow("Memory", f"at most {number(limits.memory_bytes, 'B')}")
    if limits.disk_bytes:
        size = number(limits.disk_bytes, "B")
        yield PlanRow("Disk", f"at most {size} on a node, without deleted logs that it holds open")
    if limits.burst:
        yield PlanRow("CPU burst", f"at most {limits.burst:g} times the use at rest")
    if test.accepted_names:
        yield PlanRow("Accepted", f"losses in {', '.join(test.accepted_names)}")


def image_rows(lines: Sequence[str]) -> list[PlanRow]:
    """Turn the lines of the image check, each a padded label and a text, into rows of the plan."""
    rows = []
    for line in lines:
        label = "Unchecked" if line.startswith("Unchecked") else "Image"
        rows.append(PlanRow(label, line[LABEL_WIDTH:]))
    return rows


def next_command(test: PlannedTest, columns: int) -> list[str]:
    """Return the last lines of a dry run, which say how to run the test."""
    command = test.redacted_command()
    needed = [option for deployment in test.deployments for option in deployment.needed_options]
    options = " ".join(dict.fromkeys(needed))

    # A command cannot be pasted if it has hidden values or several lines, or reads from a pipe.
    if "***" in command or "\n" in command or _PIPE_ARGUMENT.search(command):
        sentence = "Next: run the same command without --dry-run"
        if options:
            sentence += f", and with {options}"
        return ["", *wrap(sentence, columns=columns)]
    return ["", "Next:", *wrap_command(f"{command} {options}".strip(), "  ", columns)]
