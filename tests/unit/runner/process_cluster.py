"""Provides a fake cluster whose broker is the real process with the pid in CHILD. The watchdog under test imports this module."""

import itertools
import os
from collections.abc import Sequence

import psutil

from tests.support.fakes import FakeAgent, FakeCluster, silent


class ProcessAgent(FakeAgent):
    """Sends signals to the process in CHILD."""

    def send_signal(self, nodes: Sequence[str], program: str, number: int) -> int:
        os.kill(int(os.environ["CHILD"]), number)
        return 1

    def read_process_states(self, nodes: Sequence[str], program: str) -> list[str]:
        stopped = psutil.Process(int(os.environ["CHILD"])).status() == psutil.STATUS_STOPPED
        self.frozen = {program} if stopped else set()
        return super().read_process_states(nodes, program)


def open_cluster() -> FakeCluster:
    return FakeCluster(ProcessAgent())


ATTEMPTS = itertools.count()


def open_flaky_cluster() -> FakeCluster:
    """Fail on the first two calls, like a Docker daemon that is restarting."""
    return silent() if next(ATTEMPTS) < 2 else open_cluster()
