"""Suggests the command that repeats a time-lapse with an outage in real time.

In a time-lapse, a short pause of Kafka leaves the logs of a long outage
(`lab.experiments.time_lapse`). Some settings behave differently in a really long outage. The lab
then lists those differences, and ends with the command that is built here.
"""

import shlex

from lab.core.durations import PHASE_S_MAX
from lab.core.formatting import long_duration

REAL_TIME_PREFIX = "for an outage in real time, run: "

_TIME_LAPSE_FIELDS = ("outage_s", "workload.backlog_s")


def with_real_time_command(differences: list[str], command: str, backlog_s: float) -> list[str]:
    """Return the differences, followed by the command for an outage in real time.

    Args:
        differences: a sentence for each way in which the time-lapse differs from real time.
            Without any, the result is empty too.
        command: the command that started the run.
        backlog_s: the length of the outage that the time-lapse stands for.
    """
    if not differences:
        return []

    # A run that another command started is repeated from the experiment in its folder.
    if command.startswith("lab run "):
        words = _without_replaced_options(shlex.split(command))
    else:
        words = ["lab", "run", "experiment.json"]

    if backlog_s > PHASE_S_MAX:
        advice = f"an outage in real time can last at most {long_duration(PHASE_S_MAX)}"
    else:
        advice = REAL_TIME_PREFIX + shlex.join([*words, "--set", f"outage_s={backlog_s:g}"])
    return [*differences, advice]


def _without_replaced_options(words: list[str]) -> list[str]:
    """Return a command without its `--out`, and without the overrides that set its time-lapse."""
    kept = []
    remaining = iter(words)
    for word in remaining:
        option, equals, value = word.partition("=")
        if option not in ("--out", "--set"):
            kept.append(word)
            continue

        if not equals:  # The option's value is the next word.
            value = next(remaining, "")
        field, _, _ = value.partition("=")
        if option == "--set" and field.strip() not in _TIME_LAPSE_FIELDS:
            kept += ["--set", value]
    return kept
