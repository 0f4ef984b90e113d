"""Every command in README and documentation is understood, and is run here if it needs neither a cluster nor minutes.

A run on the cluster becomes a dry run, and a sweep ends before its first run, so that their experiments and fields are checked.
"""

import io
import os
import re
import shlex
import shutil
import subprocess
import sys
from contextlib import redirect_stdout
from pathlib import Path
from typing import Any

import pytest
from pages import SHELLS, Block, blocks, spans

from lab.cli.example_command import RECORDED
from lab.cli.main import main
from lab.core.paths import project
from lab.experiments.load import EXPERIMENTS
from scripts.update_docs import commands, pages
from tests import histories

HARMLESS = {"example", "experiments", "judge", "report", "why", "diff", "export", "sweep", "edge"}
"""Commands that only write files below the current folder. The last two do so before their first run, and are stopped there."""
OTHERS = {"git", "cd", "export", "docker", "kubectl", "chown"}
"""Programs that are not the lab's."""
BASELINE = "20260101T120000Z-baseline"
"""A run of the reader's own, next to the recorded one of `lab example`."""
ALL: dict[str, Any] = dict(commands())
TARGETS = set(re.findall(r"^## ([\w-]+): ", (project() / "Makefile").read_text(encoding="utf-8"), re.MULTILINE))
PAGES = {str(file.relative_to(project())): file for file in pages()}


def command_of(words: list[str]) -> Any:
    """The command that `words` call, and the words that are left for it."""
    command, rest = ALL["lab"], list(words)
    while rest and rest[0] in getattr(command, "commands", {}):
        command = command.commands[rest.pop(0)]
    return command, rest


def understood(line: str) -> None:
    """Does the command exist, with these options? Raises if not."""
    words = shlex.split(re.split(r" [|>] ", line)[0])
    if words[0] == "make":
        assert {word for word in words[1:] if "=" not in word} <= TARGETS, line
    elif words[0] == "lab":
        command, rest = command_of(words[1:])
        if rest not in (["--help"], ["--install-completion"]):
            command.make_context(command.name, rest)
    else:
        assert words[0] in OTHERS, line


@pytest.mark.parametrize("page", PAGES)
def test_every_command_in_a_block_is_understood(page: str) -> None:
    for block in blocks(PAGES[page]):
        assert block.language, block.place
        assert block.commands or block.language not in SHELLS, block.place
        for line in block.commands:
            understood(line)


def test_the_files_on_the_map_of_the_code_exist() -> None:
    named = re.findall(r"`((?:lab|tests|images|manifests|loadtests)/[a-z_./-]*)`", PAGES["docs/code.md"].read_text(encoding="utf-8"))
    assert [path for path in named if not (project() / path).exists()] == []


@pytest.mark.parametrize("page", PAGES)
def test_what_a_sentence_names_exists(page: str) -> None:
    for span in spans(PAGES[page]):
        words = span.replace("[", " ").replace("]", " ").split()
        if words[0].startswith("scripts/"):
            assert os.access(project() / words[0], os.X_OK), span
            continue
        if words[0] == "make":
            assert words[1] in TARGETS, span
            continue
        command, rest = command_of(words[1:])
        assert command is not ALL["lab"] or words[1].startswith("-") or words[1].isupper(), span
        options = {option for parameter in command.params for option in parameter.opts} | {"--help", "--install-completion"}
        assert {word.split("=")[0] for word in rest if word.startswith("--")} <= options, span


@pytest.fixture
def place(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder as a checkout, with its manifests, the recorded run, and a hand-written baseline."""
    (tmp_path / "manifests").symlink_to(project() / "manifests")
    shutil.copytree(RECORDED, tmp_path / "runs" / "example")
    histories.store(histories.baseline().history(), tmp_path / "runs" / BASELINE)
    monkeypatch.setattr("lab.platform.sizing.CACHE_FILE", "of-no-machine.json")  # what fits one machine is refused on another
    for command in ("sweep", "edge"):
        monkeypatch.setattr(f"lab.cli.{command}_commands.keep", lambda *_: sys.exit(0))
    monkeypatch.chdir(tmp_path)
    return tmp_path


def rehearsed(line: str) -> str:
    """What is run here for this line; "" if that needs a cluster, minutes, or a program that is not the lab's."""
    words = shlex.split(line)
    if words[0] != "lab" or "sim" in words or "--context" in words:
        return ""
    if words[1] == "run":
        return line if "--dry-run" in words else re.sub("^lab run", "lab run --dry-run", line)
    return line if words[1] in HARMLESS or "--at" in words else ""


def run(line: str, monkeypatch: pytest.MonkeyPatch) -> int:
    """One line as a shell would run it: `lab` in this process, maybe through one more program. Its exit code."""
    left, _, right = line.partition(" | ")
    monkeypatch.setattr(sys, "argv", shlex.split(left))
    said = io.StringIO()
    with redirect_stdout(said), pytest.raises(SystemExit) as ended:
        main()
    if right:
        through = subprocess.run(shlex.split(right), input=said.getvalue(), text=True, check=False, stdout=subprocess.DEVNULL)
        return through.returncode
    return int(ended.value.code or 0)


@pytest.mark.parametrize("page", [name for name, file in PAGES.items() if blocks(file) or spans(file)])
def test_commands_work_in_the_order_of_the_page(page: str, place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for block in blocks(PAGES[page]):
        if block.language in SHELLS:
            for line in filter(None, map(rehearsed, block.commands)):
                if line == "lab example":
                    shutil.rmtree(place / "runs" / "example")
                assert run(line, monkeypatch) == 0, f"{block.place}: {line}"
        elif block.title and not (place / block.title).exists():
            (place / block.title).parent.mkdir(parents=True, exist_ok=True)
            (place / block.title).write_text("\n".join(block.lines), encoding="utf-8")
    for span in spans(PAGES[page]):
        if span.split()[1:2] == ["run"] and span.split()[2:3] and span.split()[2] in EXPERIMENTS and (line := rehearsed(span)):
            assert run(line, monkeypatch) == 0, f"{page}: {line}"


PYTHON = [block for file in PAGES.values() for block in blocks(file) if block.language == "python" and not block.title]


@pytest.mark.parametrize("block", PYTHON, ids=lambda block: block.place)
def test_a_python_example_runs(block: Block, place: Path) -> None:
    exec(compile("\n".join(block.lines), block.place, "exec"), {})
