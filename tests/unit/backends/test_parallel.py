"""Tests that no worker outlives the lab."""

import contextlib
import os
import signal
import subprocess
import sys

import pytest

PARENT = """
import os, time
from lab.backends.parallel import results_as_completed

for _ in results_as_completed({1: os.getpid}, 600, ""):
    print("a worker runs", flush=True)
    time.sleep(600)
"""


@pytest.mark.slow
def test_the_workers_end_when_their_parent_is_killed():
    argv = [sys.executable, "-c", PARENT]
    with subprocess.Popen(argv, stdout=subprocess.PIPE, start_new_session=True) as parent:
        try:
            assert parent.stdout.readline() == b"a worker runs\n"
            parent.kill()
            # The pipe closes only when the worker and the resource tracker have ended too.
            parent.communicate(timeout=30)
        finally:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(parent.pid, signal.SIGKILL)
