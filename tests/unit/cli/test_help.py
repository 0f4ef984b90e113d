"""Every command's help has a summary, all options, exit codes, valid examples and related commands."""

import re
import shlex
from typing import Any

import pytest
from typer.testing import CliRunner

from lab.cli.main import app
from lab.cli.on_demand import COMMANDS
from scripts.manual.commands import all_commands


def examples(command: Any) -> list[str]:
    return [line.strip() for line in (command.epilog or "").splitlines() if line.startswith("  ")]


ALL = dict(all_commands())
SUMMARY_MAX = 58
"""In 80 columns, this many characters are left for a summary beside the longest command name."""


@pytest.mark.parametrize("path", sorted(ALL))
def test_every_command_says_what_it_does_and_shows_an_example(path: str) -> None:
    command = ALL[path]
    assert path == "lab" or command.get_short_help_str(SUMMARY_MAX) in command.help
    assert examples(command)
    assert [
        parameter.name for parameter in command.params if not getattr(parameter, "help", None)
    ] == []


@pytest.mark.parametrize("name", COMMANDS)
def test_the_list_of_commands_says_the_first_sentence_of_each(name: str) -> None:
    sentence = COMMANDS[name].summary
    assert ALL[f"lab {name}"].get_short_help_str(SUMMARY_MAX) == sentence
    assert sentence in CliRunner().invoke(app, ["help"], terminal_width=100).output
    assert (sentence in CliRunner().invoke(app, ["--help"], terminal_width=100).output) == COMMANDS[
        name
    ].is_main


def test_the_first_help_has_the_main_commands_and_leads_to_all_others(lab):
    listed = re.findall(r"(?m)^  ([a-z]+)  +[A-Z]", lab("--help").out)
    assert (
        " ".join(listed)
        == "example doctor up down status heal run experiments sweep edge margin alerts shipper report serve why diff export"
    )
    assert "lab help lists all commands" in lab("--help").out
    assert {path.split()[1] for path in ALL if path != "lab"} <= set(
        re.findall(r"[a-z-]+", lab("help").out)
    )


def test_help_explains_a_command_and_refuses_an_unknown_one(lab):
    assert lab("help", "shipper", "test").out == lab("shipper", "test", "--help").out
    for words in (("nothing",), ("run", "cascade"), ("shipper", "nothing")):
        answer = lab("help", *words)
        assert (answer.code, "there is no such command" in answer.text) == (2, True)


@pytest.mark.parametrize("command", ["run", "shipper test", "shipper fix"])
def test_long_lists_of_options_are_grouped(lab, command):
    groups = dict(
        re.findall(r"(?m)^(\w[^:\n]*):\n((?:  .*\n)+)", lab(*command.split(), "--help").out)
    )
    counts = {heading: len(re.findall(r"(?m)^  -", rows)) for heading, rows in groups.items()}
    assert counts["Other options"] == 1  # Only --help has no group.
    assert max(counts.values()) <= 10
    assert sum(counts.values()) == 1 + sum(
        parameter.param_type_name == "option" for parameter in ALL[f"lab {command}"].params
    )


@pytest.mark.parametrize(
    "path",
    sorted(
        path for path, command in ALL.items() if path == "lab" or not hasattr(command, "commands")
    ),
)
def test_every_command_lists_exit_codes_and_related_commands(path: str) -> None:
    codes = re.search(r"^Exit codes: (0 .*)\.$", ALL[path].epilog, re.MULTILINE)
    assert codes
    assert all(re.fullmatch(r"([0-6]|70) \D+", each) for each in re.split(r", (?=\d)", codes[1]))
    see = re.search(r"^See also: (.*)\.$", ALL[path].epilog, re.MULTILINE)
    assert path == "lab" or see
    assert see is None or set(see[1].split(", ")) <= set(ALL) - {path}


@pytest.mark.parametrize(
    "example", sorted({example for command in ALL.values() for example in examples(command)})
)
def test_every_example_is_understood_by_the_command_line(example: str) -> None:
    words = shlex.split(example.split(" > ", maxsplit=1)[0])
    path = [words.pop(0)]
    while words and " ".join([*path, words[0]]) in ALL:
        path.append(words.pop(0))
    command: Any = ALL[" ".join(path)]
    command.make_context(command.name, words)


def test_a_missing_or_wrong_argument_has_a_plain_message(lab):
    assert "lab experiments list has their names" in lab("run").text
    assert "'--format': 'xml' is not one of" in lab("export", "run", "--format", "xml").text
