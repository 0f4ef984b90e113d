"""Tests that options for times accept the units that experiment files accept."""

from typing import Annotated

import pytest
import typer
from typer.testing import CliRunner

from lab.cli.shipper_options import ExploreMinutes, Wait
from lab.cli.time_option import time_option


def invoke(*words):
    app = typer.Typer()

    @app.command()
    def show(
        wait_s: Wait = None,
        minutes: ExploreMinutes = None,
        at: Annotated[float | None, time_option("--at", "a time")] = None,
    ):
        typer.echo(f"{wait_s} {minutes} {at}")

    return CliRunner().invoke(app, words)


@pytest.mark.parametrize(
    ("words", "values"),
    [
        (["--wait", "120", "--explore", "20"], "120.0 20.0 None"),
        (["--wait", "2m", "--explore", "1h30m", "--at", ".5 s"], "120.0 90.0 0.5"),
    ],
)
def test_a_time_is_a_plain_number_in_the_unit_of_its_option_or_has_a_unit(words, values):
    assert invoke(*words).output.strip() == values


@pytest.mark.parametrize("text", ["soon", "-1", "5 %"])
def test_other_text_is_refused(text):
    assert invoke("--at", text).exit_code == 2
