"""What a version has offered, later ones keep: scripts, build servers and dashboards hang on it."""

import re
import shlex

import pytest

from lab.core.paths import project
from lab.report.exports.metrics import HELP, metric_of
from lab.report.serve.live_metrics import LiveMetrics
from scripts.update_docs import commands
from tests import histories

LINES = (project() / "tests" / "golden" / "released-commands.txt").read_text(encoding="utf-8").splitlines()[1:]
ALL = dict(commands())


@pytest.mark.parametrize("line", [line for line in LINES if line.startswith("lab")])
def test_a_command_is_there_with_its_arguments_and_options(line: str) -> None:
    words = shlex.split(line)
    path = " ".join(word for word in words if re.fullmatch("[a-z][a-z-]*", word))
    parameters = ALL[path].params
    options = {option for parameter in parameters for option in (*parameter.opts, *parameter.secondary_opts)}
    arguments = [parameter for parameter in parameters if parameter.param_type_name == "argument"]
    assert {option for word in words if word.startswith("--") for option in word.split("/")} <= options
    assert len([word for word in words if word.isupper()]) == len(arguments)


def test_a_make_target_is_there() -> None:
    targets = set(re.findall(r"^([\w-]+):", (project() / "Makefile").read_text(encoding="utf-8"), re.MULTILINE))
    assert {line.removeprefix("make ") for line in LINES if line.startswith("make ")} <= targets


def test_a_metric_is_told_of_a_run_that_goes_on() -> None:
    going = LiveMetrics("run")
    going.see(event for event in histories.cascade().history().events if event.kind != "end")
    told = {sample.name for family in going.families() for sample in family.samples}
    known = {metric_of(series).name for series in HELP}
    assert {line for line in LINES if line.startswith("cascade_lab_")} <= {*told, *known, *(f"{name}_total" for name in known)}
