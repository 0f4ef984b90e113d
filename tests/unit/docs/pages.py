"""Extracts code blocks and inline commands from the pages of the manual."""

import re
from dataclasses import dataclass
from pathlib import Path

from lab.core.paths import project

SHELLS = ("sh", "bash", "console", "shell")
FENCED = re.compile(r'^```(\w*)(?: title="([^"]*)")?\n(.*?)^```$', re.MULTILINE | re.DOTALL)
SPAN = re.compile(r"`((?:lab |make |scripts/)[^`]+)`")
STEP = re.compile(r"^ *- run: (?:sudo )?(?:\.venv/bin/)?(.*)$", re.MULTILINE)


@dataclass(frozen=True)
class Block:
    """Holds one fenced block. Its place is `file:line`."""

    place: str
    language: str
    title: str
    lines: tuple[str, ...]

    @property
    def commands(self) -> list[str]:
        """Return the shell commands without comments, or the steps of a CI workflow."""
        if self.language not in SHELLS:
            return STEP.findall("\n".join(self.lines))
        commands = (
            re.sub("(^| )#.*", "", line).strip().removeprefix(".venv/bin/") for line in self.lines
        )
        return [command for command in commands if command]


def code_guides() -> list[Path]:
    """Return the READMEs beside the code, which are checked like the pages of the manual."""
    return sorted((project() / "lab").rglob("README.md"))


def blocks(file: Path) -> list[Block]:
    text, fenced = file.read_text(encoding="utf-8"), []
    assert "```" not in FENCED.sub("", text), f"{file}: a block is indented or not closed"
    for block in FENCED.finditer(text):
        line = text.count("\n", 0, block.start()) + 1
        fenced.append(
            Block(f"{file.name}:{line}", block[1], block[2] or "", tuple(block[3].splitlines()))
        )
    return fenced


def spans(file: Path) -> list[str]:
    """Return the commands that are quoted in sentences and tables."""
    return SPAN.findall(FENCED.sub("", file.read_text(encoding="utf-8")))
