"""Parses every command in the manual and the code guides, and runs those that are fast and need no cluster.

Runs, sweeps and edge searches become dry runs, which check their experiments and fields.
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
from pages import SHELLS, Block, blocks, code_guides, spans

from lab.cli.example_command import RECORDED_RUN_FOLDER
from lab.cli.main import main
from lab.core.paths import project
from lab.experiments.load import EXPERIMENTS
from scripts.manual.commands import all_commands
from scripts.update_docs import manual_pages
from tests.support import histories

FILE_COMMANDS = {"example", "experiments", "judge", "report", "why", "diff", "export"}
"""These commands only write files below the current folder."""
OTHER_PROGRAMS = {
    "loki",
    "python",
    "git",
    "cd",
    "cp",
    "export",
    "docker",
    "kubectl",
    "helm",
    "chown",
    "uv",
    "pipx",
    "promtool",
    "prometheus",
    "kafka-configs.sh",
    "cat",
    "consul",
    "curl",
    "rm",
    "sudo",
    "systemctl",
}
BASELINE = "20260101T120000Z-baseline"
"""The manual uses this name for a run of the reader."""
ALL: dict[str, Any] = dict(all_commands())
TARGETS = set(
    re.findall(
        r"^## ([\w-]+): ", (project() / "Makefile").read_text(encoding="utf-8"), re.MULTILINE
    )
)
PAGES = {str(file.relative_to(project())): file for file in [*manual_pages(), *code_guides()]}


def command_of(words: list[str]) -> Any:
    """Return the command that `words` call, and its arguments."""
    command, rest = ALL["lab"], list(words)
    while rest and rest[0] in getattr(command, "commands", {}):
        command = command.commands[rest.pop(0)]
    return command, rest


def assert_valid(line: str) -> None:
    """Raise an error unless the command exists and accepts these options."""
    words = shlex.split(re.split(r" [|>] ", line)[0])
    if words[0] == "make":
        assert {word for word in words[1:] if "=" not in word} <= TARGETS, line
    elif words[0] == "lab":
        command, rest = command_of(words[1:])
        if rest not in (["--help"], ["--install-completion"]):
            command.make_context(command.name, rest)
    elif words[0].startswith("scripts/"):
        assert os.access(project() / words[0], os.X_OK), line
    else:
        assert words[0] in OTHER_PROGRAMS, line


@pytest.mark.parametrize("page", PAGES)
def test_every_command_in_a_block_is_valid(page: str) -> None:
    for block in blocks(PAGES[page]):
        assert block.language, block.place
        assert block.commands or block.language not in SHELLS, block.place
        for line in block.commands:
            assert_valid(line)


@pytest.mark.parametrize("guide", code_guides(), ids=lambda guide: guide.parent.name)
def test_the_paths_in_a_code_guide_exist(guide: Path) -> None:
    named = re.findall(
        r"`((?:lab|tests|images|manifests|loadtests)/[a-z_./-]*)`",
        guide.read_text(encoding="utf-8"),
    )
    assert [path for path in named if not (project() / path).exists()] == []


@pytest.mark.parametrize("page", PAGES)
def test_inline_commands_and_their_options_exist(page: str) -> None:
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
        options = {option for parameter in command.params for option in parameter.opts} | {
            "--help",
            "--install-completion",
        }
        assert {word.split("=")[0] for word in rest if word.startswith("--")} <= options, span


@pytest.fixture
def checkout(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Change to a folder that has the manifests, the manual, the recorded run and a small baseline."""
    for folder in ("manifests", "docs"):
        (tmp_path / folder).symlink_to(project() / folder)
    shutil.copytree(RECORDED_RUN_FOLDER, tmp_path / "runs" / "example")
    histories.store(histories.baseline().history(), tmp_path / "runs" / BASELINE)
    monkeypatch.chdir(tmp_path)
    return tmp_path


def runnable(line: str) -> str | None:
    """Return the command to run for this line, or None if it needs a cluster, minutes or another program."""
    words = shlex.split(line)
    if words[0] != "lab" or "sim" in words or "--context" in words:
        return None
    if "--open" in words:
        return line.replace(" --open", "") if words[1] == "example" else None
    if words[1] in {"run", "sweep", "edge"}:
        return line if "--dry-run" in words else line.replace(words[1], f"{words[1]} --dry-run", 1)
    return line if words[1] in FILE_COMMANDS or "--second" in words else None


def run(line: str, monkeypatch: pytest.MonkeyPatch) -> int:
    """Run `lab` in this process, with an optional pipe into another program, and return the exit code."""
    left, _, right = line.partition(" | ")
    monkeypatch.setattr(sys, "argv", shlex.split(left))
    output = io.StringIO()
    with redirect_stdout(output), pytest.raises(SystemExit) as ended:
        main()
    if right:
        through = subprocess.run(
            shlex.split(right),
            input=output.getvalue(),
            text=True,
            check=False,
            stdout=subprocess.DEVNULL,
        )
        return through.returncode
    return int(ended.value.code or 0)


@pytest.mark.slow
@pytest.mark.parametrize(
    "page", [name for name, file in PAGES.items() if blocks(file) or spans(file)]
)
def test_commands_work_in_the_order_of_the_page(
    page: str, checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for block in blocks(PAGES[page]):
        if block.language in SHELLS:
            for line in filter(None, map(runnable, block.commands)):
                if line == "lab example":
                    shutil.rmtree(checkout / "runs" / "example")
                assert run(line, monkeypatch) == 0, f"{block.place}: {line}"
        elif block.title and not (checkout / block.title).exists():
            (checkout / block.title).parent.mkdir(parents=True, exist_ok=True)
            (checkout / block.title).write_text("\n".join(block.lines), encoding="utf-8")
    for span in spans(PAGES[page]):
        _, command, experiment, *_ = *span.split(), "", ""
        if (
            command in {"run", "sweep", "edge"}
            and experiment in EXPERIMENTS
            and (line := runnable(span))
        ):
            assert run(line, monkeypatch) == 0, f"{page}: {line}"


PYTHON = [
    block
    for file in PAGES.values()
    for block in blocks(file)
    if block.language == "python" and not block.title
]


@pytest.mark.slow
@pytest.mark.parametrize("block", PYTHON, ids=lambda block: block.place)
def test_a_python_example_runs(block: Block, checkout: Path) -> None:
    exec(compile("\n".join(block.lines), block.place, "exec"), {})


@pytest.mark.slow
def test_the_tutorial_has_a_config_to_which_its_recorded_patch_applies(
    checkout: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    subprocess.run(["git", "init", "--quiet"], check=True)
    for line in (
        command
        for block in blocks(PAGES["docs/shippers/tutorial.md"])
        for command in block.commands
    ):
        if line.startswith("lab example"):
            assert run(line, monkeypatch) == 0, line
        elif line.startswith(("cp ", "git apply")):
            subprocess.run(shlex.split(line.replace(" fix/", " runs/example-fix/")), check=True)
    assert "storage: file_storage" in (checkout / "collector.yaml").read_text(encoding="utf-8")
