"""Tests the lab's cgroup on a made-up tree of files. tests/cluster/test_killed_run.py asks the real kernel."""

from pathlib import Path

import pytest

from lab.agent.failure import CommandFailed
from lab.agent.priority import LabCgroup

SESSION = "user.slice/user-1000.slice/user@1000.service/app.slice/vte-spawn-1.scope"


class Machine:
    """Holds /proc and /sys/fs/cgroup with the agent in the cgroup `parent`, and a runner with the pid 7 in a user's session."""

    def __init__(self, root, version, parent):
        self.proc, self.groups = root / "proc", root / "cgroup"
        self.root = self.groups / "cpu" if version == 1 else self.groups
        self.weight_file, self.unit = ("cpu.shares", 1024) if version == 1 else ("cpu.weight", 100)
        self.lab = self.root / parent
        for process, path in (("self", f"{parent}/agent"), ("7", SESSION)):
            lines = f"2:cpuacct:/{path}\n1:cpu:/{path}\n0::/\n" if version == 1 else f"0::/{path}\n"
            self.write(self.proc / process / "cgroup", lines)
        for folder in (self.root, self.lab, self.root / SESSION):
            self.write(folder / self.weight_file, self.unit)
        self.write(self.groups / "cpuacct" / parent / "cpuacct.usage", 2_500_000_000)
        self.write(self.lab / "cpu.stat", "usage_usec 2500000\n")

    @staticmethod
    def write(file, text):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(str(text))

    def cgroup(self):
        return LabCgroup(self.proc, self.groups)


@pytest.fixture(params=[(1, "cascadelab"), (2, "cascadelab"), (2, "cascadelab.slice")], ids=str)
def machine(request, tmp_path, monkeypatch):
    remove_folder = Path.rmdir

    def remove_cgroup(folder):
        for file in folder.iterdir():
            file.unlink()
        remove_folder(folder)

    monkeypatch.setattr(Path, "rmdir", remove_cgroup)
    return Machine(tmp_path, *request.param)


def test_only_the_labs_cgroup_is_raised_and_the_runner_joins_it(machine):
    machine.cgroup().raise_priority(3200, [7, 8])
    (subgroup,) = machine.lab.glob("from-*")
    assert (subgroup / "cgroup.procs").read_text() == "7"
    assert int((machine.lab / machine.weight_file).read_text()) == 32 * machine.unit
    assert int((machine.root / SESSION / machine.weight_file).read_text()) == machine.unit
    assert machine.cgroup().weight() == 3200
    assert machine.cgroup().used_s() == 2.5


@pytest.mark.parametrize("session_has_ended", [False, True])
def test_another_session_can_undo_it_without_any_record(machine, session_has_ended):
    machine.cgroup().raise_priority(3200, [7])
    if session_has_ended:
        (machine.root / SESSION).rmdir()
    for _ in range(2):
        machine.cgroup().restore_priority()
    home = machine.root if session_has_ended else machine.root / SESSION
    assert (home / "cgroup.procs").read_text() == "7"
    assert machine.cgroup().weight() == 100
    assert list(machine.groups.rglob("from-*")) == []


@pytest.mark.parametrize("parent", ["docker", "system.slice"])
def test_a_cgroup_with_other_peoples_containers_is_never_used(tmp_path, parent):
    with pytest.raises(CommandFailed, match="runs outside it"):
        Machine(tmp_path, 2, parent).cgroup()
