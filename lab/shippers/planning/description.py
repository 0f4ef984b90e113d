"""Describes a planned shipper test to the user, before it runs.

The description is a list of rows, each with a label and a text, such as `Memory  at most 200 MB`.
A *round* is a group of scenarios that run at the same time.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import chain

from lab.core.formatting import number, pluralize
from lab.core.screen import wrap, wrap_command
from lab.live.command_log import log
from lab.live.console import LabConsole
from lab.logs.destinations.servers import servers_of
from lab.logs.plan import LABEL_WIDTH, PlanRow, plan_rows
from lab.shippers.late_lines import plan_wait
from lab.shippers.planning.planned_test import PlannedTest
from lab.shippers.planning.screen import fitted_rows, wrapped_rows
from lab.shippers.planning.tried_pairs import untried_sentences
from lab.shippers.scenarios.scenario import Scenario, round_duration_s

_PIPE_ARGUMENT = re.compile(r" (?:-|/dev/fd/\d+)(?: |$)")
"""This matches an input that is read from a pipe: `-`, or a path such as `/dev/fd/63`."""


def plan_lines(
    test: PlannedTest, console: LabConsole, height: int, further: Sequence[PlanRow] = ()
) -> list[str]:
    """Describe the test in at most `height` lines, or in full if the console is verbose."""
    rows = [*_shipper_rows(test), *_scenario_rows(test), *_option_rows(test), *further]
    all_lines = wrapped_rows(rows, console.columns)
    if console.verbose:
        return all_lines

    log.info("%s", "\n".join(["the whole plan:", *all_lines]))
    return fitted_rows(rows, console.columns, height)


def _shipper_rows(test: PlannedTest) -> Iterator[PlanRow]:
    for deployment in test.deployments:
        yield from plan_rows(deployment, coverage=True)
        for sentence in untried_sentences(deployment):
            yield PlanRow("Untried", deployment.redact(sentence))

    servers = [server for deployment in test.deployments for server in servers_of(deployment)]
    for description in dict.fromkeys(server.description for server in servers):
        yield PlanRow("Server", description)
    yield PlanRow("Writers", test.describe_writers())


def _scenario_rows(test: PlannedTest) -> Iterator[PlanRow]:
    if test.rounds:
        listed = ", ".join(dict.fromkeys(scenario.original for scenario in chain(*test.rounds)))
        total_s = sum(map(round_duration_s, test.rounds))
        time = f"about {total_s:.0f} s, without the start and the waits for late lines"
        yield PlanRow("Scenarios", f"{listed} ({time})")
    for round_number, scenarios in enumerate(test.rounds, 1):
        yield PlanRow(f"Round {round_number}", _describe_round(test, scenarios))

    names_by_reason: dict[str, list[str]] = {}
    for scenario in test.selection.not_applicable(test.deployments):
        reason = scenario.why_not_applicable(test.deployments[0])
        names_by_reason.setdefault(reason, []).append(scenario.name)
    for reason, names in names_by_reason.items():
        yield PlanRow("Not run", f"{', '.join(names)}, because {reason}")


def _describe_round(test: PlannedTest, scenarios: Sequence[Scenario]) -> str:
    first = scenarios[0]
    if first.copy_of:
        names = f"{first.copy_of} on {pluralize(len(scenarios), 'node')}"
    else:
        names = ", ".join(scenario.name for scenario in scenarios)

    duration_s = round_duration_s(scenarios)
    wait_s = 0.0
    for scenario in scenarios:
        # In a frozen round, the destination is away for the whole round.
        outage_s = duration_s if first.frozen else scenario.outage_s
        for deployment in test.deployments:
            wait = plan_wait(scenario, outage_s, deployment, test.request.wait_s)
            wait_s = max(wait_s, wait.at_most_s)

    times = f"about {duration_s:.0f} s, then up to {wait_s:.0f} s for late lines"
    if first.frozen:
        return f"{names} (the destination is frozen; {times})"
    return f"{names} ({times})"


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
    if test.accepted:
        yield PlanRow("Accepted", f"losses in {', '.join(test.accepted)}")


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
