"""Runs an experiment, and searches the process list for its secrets in the meantime."""

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.secrets import VaultKeys
from lab.core import paths
from lab.platform.gossip_key import KEYS_DIR
from tests.cluster.command import LAB, set_options

ALLOWED_S = 900.0
SCAN_INTERVAL_S = 3.0
"""Reading some 700 processes takes 20 ms, so a shorter interval would add load that the run measures."""


@dataclass(frozen=True, slots=True)
class WatchedRun:
    """Holds the results of a finished run, and the secrets that it used.

    Args:
        folder: the run's folder.
        code: its exit code.
        output: all that it wrote to the terminal.
        leaked_to_processes: whether a secret was in a command line or an environment during the run.
        secrets: Vault's credentials and the gossip keys, in plain text.
    """

    folder: Path
    code: int
    output: bytes
    leaked_to_processes: bool
    secrets: tuple[bytes, ...] = field(repr=False)

    def has_secret(self, text: bytes) -> bool:
        """Return whether the content includes one of the secrets."""
        return any(secret in text for secret in self.secrets)

    def files_with_secret(self) -> list[Path]:
        """Return the run's files that include a secret, also among its saved logs."""
        return [
            file
            for file in self.folder.rglob("*")
            if file.is_file() and self.has_secret(file.read_bytes())
        ]


def watched(experiment: str, folder: Path, *changes: str) -> WatchedRun:
    """Run `experiment` into `folder` as a user would, with some fields set."""
    output, clock, leaked_to_processes = folder.parent / "output", SystemClock(), False
    with output.open("wb") as sink:
        words = set_options(*changes)
        running = subprocess.Popen(
            [*LAB, "run", experiment, "--out", str(folder), *words],
            stdout=sink,
            stderr=subprocess.STDOUT,
        )
        end_s = clock.now_s() + ALLOWED_S
        try:
            while running.poll() is None and clock.now_s() < end_s:
                known = _secrets()
                leaked_to_processes = leaked_to_processes or any(
                    secret in text for text in _processes() for secret in known
                )
                clock.sleep(SCAN_INTERVAL_S)
        finally:
            running.terminate()
            code = running.wait()
    return WatchedRun(folder, code, output.read_bytes(), leaked_to_processes, _secrets())


def _secrets() -> tuple[bytes, ...]:
    """Return Vault's secrets and the gossip keys, if any. The result is empty until Vault is set up."""
    keys = VaultKeys.load(paths.VAULT_KEYS)
    if keys is None or keys.deployer is None:
        return ()
    hidden = [keys.unseal_key, keys.root_token, keys.deployer.role_id, keys.deployer.secret_id]
    return (
        *(secret.get_secret_value().encode() for secret in hidden),
        *(file.read_bytes() for file in KEYS_DIR.glob("*.key")),
    )


def _processes() -> Iterator[bytes]:
    """Return the command lines and environments of all processes of this machine, including those in containers."""
    for process in Path("/proc").iterdir():
        if process.name.isdecimal():
            for file in ("cmdline", "environ"):
                try:
                    yield (process / file).read_bytes()
                except OSError:
                    continue  # it has ended
