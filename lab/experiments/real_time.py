"""Gives the command that runs the outage of a time-lapse in real time."""

import shlex

from lab.core.durations import PHASE_S_MAX
from lab.core.formatting import long_duration

REAL_TIME_PREFIX = "for an outage in real time, run: "


def with_real_time_command(differences: list[str], command: str, backlog_s: float) -> list[str]:
    """Return these sentences, and after them the variant of a `lab run` command whose outage really lasts `backlog_s`."""
    if not differences:
        return []
    words, kept = shlex.split(command) if command.startswith("lab run ") else ["lab", "run", "experiment.json"], list[str]()
    while words:
        option, _, value = (word := words.pop(0)).partition("=")
        value = words.pop(0) if word in ("--out", "--set") and words else value
        if option == "--set" and value.partition("=")[0].strip() not in ("outage_s", "workload.backlog_s"):
            kept += [option, value]
        elif option not in ("--out", "--set"):
            kept.append(word)
    if backlog_s > PHASE_S_MAX:
        return [*differences, f"an outage in real time can last at most {long_duration(PHASE_S_MAX)}"]
    return [*differences, f"{REAL_TIME_PREFIX}{shlex.join([*kept, '--set', f'outage_s={backlog_s:g}'])}"]
