"""Runs an experiment, and searches the process list for its secrets in the meantime."""

import subprocess
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.secrets import VaultKeys
from lab.core import paths
from lab.platform.gossip_key import FOLDER
from tests.cluster.command import LAB

ALLOWED_S = 900.0
LOOK_EVERY_S = 3.0
"""Reading some 700 processes takes 20 ms, so a shorter interval would add load that the run measures."""


@dataclass(frozen=True, slots=True)
class WatchedRun:
    """Holds the results of a finished run, and the secrets that it used.

    Args:
        folder: of the run.
        code: its exit code.
        said: all that it wrote to the terminal.
        shown: whether a secret stood in a command line or an environment while it ran.
        secrets: what opened the lab's Vault during it, and the keys of its gossip, in the clear.
    """

    folder: Path
    code: int
    said: bytes
    shown: bool
    secrets: tuple[bytes, ...] = field(repr=False)

    def found_in(self, text: bytes) -> bool:
        """Return whether the content includes one of the secrets."""
        return any(secret in text for secret in self.secrets)


def watched(experiment: str, folder: Path, *changes: str) -> WatchedRun:
    """Run `experiment` into `folder` as a user would, with some fields set."""
    said, clock, shown = folder.parent / "said", SystemClock(), False
    with said.open("wb") as sink:
        words = [word for change in changes for word in ("--set", change)]
        running = subprocess.Popen([*LAB, "run", experiment, "--out", str(folder), *words], stdout=sink, stderr=subprocess.STDOUT)
        end_s = clock.now_s() + ALLOWED_S
        try:
            while running.poll() is None and clock.now_s() < end_s:
                known = _secrets()
                shown = shown or any(secret in text for text in _processes() for secret in known)
                clock.sleep(LOOK_EVERY_S)
        finally:
            running.terminate()
            code = running.wait()
    return WatchedRun(folder, code, said.read_bytes(), shown, _secrets())


def _secrets() -> tuple[bytes, ...]:
    """Return Vault's secrets and the gossip keys, if any. The result is empty until Vault is set up."""
    keys = VaultKeys.load(paths.VAULT_KEYS)
    if keys is None or keys.deployer is None:
        return ()
    hidden = [keys.unseal_key, keys.root_token, keys.deployer.role_id, keys.deployer.secret_id]
    return (*(secret.get_secret_value().encode() for secret in hidden), *(file.read_bytes() for file in FOLDER.glob("*.key")))


def _processes() -> Iterator[bytes]:
    """Return the command lines and environments of all processes of this machine, including those in containers."""
    for process in Path("/proc").iterdir():
        if process.name.isdecimal():
            for file in ("cmdline", "environ"):
                try:
                    yield (process / file).read_bytes()
                except OSError:
                    continue  # it has ended
