"""Runs a command of the lab in the background, follows its history, and kills it."""

import json
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from lab.history.history import HISTORY_FILE
from tests.cluster.command import LAB, SMALL_EXPERIMENT, set_options, wait_for

EVENT_TIMEOUT_S = 900.0
"""Before its first event, a run may have to build an image and recreate the cluster."""


@dataclass(frozen=True, slots=True)
class BackgroundRun:
    process: subprocess.Popen
    folder: Path
    output_file: Path

    @property
    def output(self):
        return self.output_file.read_text(encoding="utf-8")

    def events(self, kind, **fields):
        """Return the events so far that have this kind and these fields."""
        history = self.folder / HISTORY_FILE
        complete_lines = history.read_bytes().split(b"\n")[:-1] if history.exists() else []
        return [
            event
            for event in map(json.loads, complete_lines)
            if event.items() >= {"kind": kind, **fields}.items()
        ]

    def await_event(self, kind, **fields):
        """Wait for such an event, and fail with the command's output if it ends first."""
        wait_for(
            lambda: self.process.poll() is not None or self.events(kind, **fields), EVENT_TIMEOUT_S
        )
        assert self.events(kind, **fields), (
            f"the run ended without the event {kind} {fields}:\n{self.output}"
        )


@contextmanager
def running(command, folder):
    """Start the command with `--out folder/run`, and send it SIGKILL at the end of the block."""
    output = folder / "output.txt"
    with (
        output.open("w") as file,
        subprocess.Popen(
            [*command, "--out", folder / "run"], stdout=file, stderr=subprocess.STDOUT
        ) as process,
    ):
        try:
            yield BackgroundRun(process, folder / "run", output)
        finally:
            process.kill()


def running_small(folder, *changes):
    """Start small.yaml with these `FIELD=VALUE` changes, as `running` does."""
    return running([*LAB, "run", SMALL_EXPERIMENT, *set_options(*changes)], folder)
