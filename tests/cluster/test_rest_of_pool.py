"""Runs the stand-in for the rest of the gossip pool on the cluster, and asks the machine about it."""

import psutil
import pytest

from tests.cluster.background import running_small
from tests.cluster.command import wait_for

pytestmark = [pytest.mark.cluster, pytest.mark.long]


def stand_ins():
    commands = (process.info["cmdline"] or [""] for process in psutil.process_iter(["cmdline"]))
    return [argv for argv in commands if argv[0] == "python3" and '"pass_on_share"' in argv[-1]]


def test_the_stand_in_adds_no_member_without_an_eviction_and_ends_with_a_killed_run(tmp_path, up):
    up()
    with running_small(tmp_path, "rest_of_pool.members=41000") as run:
        run.await_event("fault", change="witnessed")
        assert len(stand_ins()) == 1
        members = run.events("sample", series="stand_in_members_total")
        assert {sample["value"] for sample in members} == {0}
    wait_for(lambda: not stand_ins(), 10)
