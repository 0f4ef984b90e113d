"""Later versions keep what a released version offered, because scripts, build servers and dashboards depend on it."""

import re
import shlex

import pytest

from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.core.paths import project
from lab.history.history import HISTORY_FILE, History
from lab.report.serve.live_metrics import LiveMetrics
from scripts.manual.commands import all_commands

LINES = (
    (project() / "tests" / "data" / "golden" / "released-commands.txt")
    .read_text(encoding="utf-8")
    .splitlines()[1:]
)
ALL = dict(all_commands())


@pytest.mark.parametrize("line", [line for line in LINES if line.startswith("lab")])
def test_a_released_command_keeps_its_arguments_and_options(line: str) -> None:
    words = shlex.split(line)
    path = " ".join(word for word in words if re.fullmatch("[a-z][a-z-]*", word))
    parameters = ALL[path].params
    options = {
        option
        for parameter in parameters
        for option in (*parameter.opts, *parameter.secondary_opts)
    }
    arguments = [parameter for parameter in parameters if parameter.param_type_name == "argument"]
    assert {option for option in words if option.startswith("--")} <= options
    assert len([word for word in words if word.isupper()]) == len(arguments)


def test_every_released_make_target_exists() -> None:
    targets = set(
        re.findall(
            r"^([\w-]+):", (project() / "Makefile").read_text(encoding="utf-8"), re.MULTILINE
        )
    )
    assert {line.removeprefix("make ") for line in LINES if line.startswith("make ")} <= targets


def test_every_released_metric_is_served_while_the_recorded_run_is_active() -> None:
    metrics, events = (
        LiveMetrics("run"),
        [
            event
            for event in History.read(RECORDED_RUN_FOLDER / HISTORY_FILE).events
            if event.kind != "end"
        ],
    )
    served = set()
    for start in range(0, len(events), 1000):  # a latency is served only while its service answers
        metrics.observe(events[start : start + 1000])
        served |= {sample.name for family in metrics.metric_families() for sample in family.samples}
    assert {line for line in LINES if line.startswith("cascade_lab_")} - served == set()
