"""A user without root follows the README on a current Linux, from an empty cache: `make test-systemd`.

The tests with the fixture `box` depend on their order, and come first, because the stand-ins are made while the host has its controllers.
`PYTEST_ADDOPTS='-k refused' make test-systemd` runs only the quick ones, which need no images. The logs stay in the cache, in
systemd-box/logs.
"""

import os
import signal
from pathlib import Path

import pytest

from lab.adapters import packages
from lab.adapters.clock import SystemClock
from lab.core import paths
from lab.live.console import terminal
from lab.platform import priority
from lab.report.folder import read_header
from lab.shippers.scorecard.history import read_shipper_test
from tests.cluster import cgroup2
from tests.cluster.command import lab, stored_settings
from tests.cluster.cpu_limits import CASCADE_WEIGHTS
from tests.cluster.machine import machine
from tests.cluster.systemd import registry, root_folder
from tests.cluster.systemd.box import CACHE, CHECKOUT, USER, booted

pytestmark = [pytest.mark.cluster, pytest.mark.long, pytest.mark.systemd]

INOTIFY_LIMIT = Path("/proc/sys/fs/inotify/max_user_instances")
"""The box shares this setting with the host, and a lab that is not removed leaves it raised."""


@pytest.fixture(scope="module")
def pristine_root():
    if os.geteuid() != 0:
        pytest.fail("booting the box takes root")
    packages.install_missing(["slirp4netns"], terminal())
    return root_folder.ensure(terminal())


@pytest.fixture(scope="module")
def stand_ins():
    registry.ensure_stand_ins(terminal())
    assert lab("down").code == 0


@pytest.fixture(scope="module")
def controllers():
    """Move the host's controllers to cgroup v2, and check at the end that the boxes have left nothing behind."""
    signal.signal(
        signal.SIGTERM, signal.default_int_handler
    )  # Otherwise a time-out would leave the host without its controllers.
    state = machine()
    try:
        with cgroup2.controllers_moved():
            yield cgroup2.NEEDED
    finally:
        INOTIFY_LIMIT.write_text(state["inotify"])
    assert machine() == state


@pytest.fixture(scope="class")
def box(pristine_root, stand_ins, controllers):
    with booted("readme", pristine_root, controllers) as box:
        registry.serve_in(box)
        yield box


def succeeds(box, command, timeout_s=120):
    answer = box.as_user(command, timeout_s)
    assert answer.code == 0, answer.text
    return answer.text


def failed_lab_up(box):
    """Run `make lab-up`, which must fail, and return its output on one line with the seconds that it took."""
    clock = SystemClock()
    start_s = clock.now_s()
    answer = box.as_user("make lab-up", 600)
    assert answer.code != 0
    return answer.words, clock.now_s() - start_s


class TestReadme:
    def test_the_box_has_the_systemd_driver_and_a_user_without_root(self, box):
        succeeds(box, "dpkg-query --show systemd docker.io containerd runc python3")
        facts = succeeds(
            box, "id -un && docker info --format '{{.CgroupDriver}} {{.CgroupVersion}} {{.Driver}}'"
        )
        assert facts.split() == [USER, "systemd", "2", "overlayfs"]

    def test_lab_up_pulls_the_images_and_starts_the_lab(self, box):
        assert "The lab is running" in succeeds(box, "make lab-up", 2400)
        succeeds(box, "make doctor")

    def test_pods_on_pulled_nodes_may_open_more_than_1024_files(self, box):
        output = succeeds(
            box,
            f"{CACHE}/bin/kubectl --kubeconfig {paths.KUBECONFIG} --namespace lab exec kafka-0 -- sh -c 'ulimit -n'",
        )
        assert int(output.split()[-1]) > 1024

    def test_the_cascade_ends_as_expected_beside_a_busy_loop_of_its_user(self, box):
        answer = box.as_user(
            "python3 -c 'while True: pass' & trap \"kill $!\" EXIT; make cascade", 1800
        )
        run = max(box.host_path(CHECKOUT).glob("runs/*/verdict.json"), key=os.path.getmtime).parent
        assert answer.code == 0, answer.text
        assert (read_header(run)["host"]["cgroup"], stored_settings(run)["cpu_weights"]) == (
            "v2",
            CASCADE_WEIGHTS,
        )
        assert stored_settings(run)["priority"] == {
            "weight": priority.WEIGHT,
            "includes_runner": True,
            "refusal": "",
        }
        assert succeeds(box, "cat /sys/fs/cgroup/cascadelab.slice/cpu.weight").split() == ["100"]
        assert "from-" not in succeeds(box, "ls /sys/fs/cgroup/cascadelab.slice")

    def test_a_quick_shipper_test_proves_its_faults_and_counts_all_lines(self, box):
        answer = box.as_user(
            ".venv/bin/lab shipper test syslog-ng --quick --out runs/shipper", 1500
        )
        assert answer.code in {0, 1}, answer.text
        results = read_shipper_test(box.host_path(f"{CHECKOUT}/runs/shipper")).results
        assert {result.shippers["syslog-ng"].proof.happened for result in results.values()} == {
            True
        }
        assert results["control"].shippers["syslog-ng"].count.missing == 0

    def test_lab_down_leaves_nothing(self, box):
        succeeds(box, "make lab-down", 600)
        assert (
            succeeds(
                box,
                "docker ps --all --quiet && docker volume ls --quiet && docker network ls -qf type=custom",
            )
            == ""
        )
        assert "198.19." not in box.as_root("sh", "-c", "ip route show table all && iptables-save")
        assert USER not in box.as_root("ps", "-eo", "user").split(), box.as_root(
            "ps", "-eo", "user,args"
        )
        assert not box.host_path(str(paths.STATE)).exists()
        assert "cascadelab" not in succeeds(
            box, "ls /sys/fs/cgroup && systemctl list-units --type=slice --state=active"
        )

    def test_a_kubelet_that_keeps_exiting_ends_lab_up_with_its_error(self, box):
        """The device exists, so `lab doctor` is content, but no driver has its number."""
        succeeds(box, "make lab-down images", 2400)
        box.as_root("sh", "-c", "rm /dev/kmsg && mknod /dev/kmsg c 1 250")
        output, took_s = failed_lab_up(box)
        assert "keeps exiting" in output
        assert "open /dev/kmsg" in output
        assert took_s < 120, "kubeadm alone waits for four minutes"
        assert (
            "/dev/kmsg"
            in box.host_path(
                f"{CACHE}/logs/kind-create-nodes/cascade-lab-control-plane/kubelet.log"
            ).read_text()
        )
        succeeds(box, "make lab-down", 600)


def test_a_machine_without_the_cpu_controller_is_refused_with_the_cause(pristine_root, controllers):
    with booted("no-cpu", pristine_root, controllers - {"cpu"}) as box:
        succeeds(box, "make .venv/.runtime", 600)
        output, took_s = failed_lab_up(box)
    assert "lacks these controllers of cgroup v2: cpu " in output
    assert took_s < 60


def test_a_machine_without_the_kernel_log_is_refused_with_the_cause(pristine_root, controllers):
    with booted("no-kmsg", pristine_root, controllers) as box:
        succeeds(box, "make .venv/.runtime", 600)
        box.as_root("rm", "/dev/kmsg")
        output, took_s = failed_lab_up(box)
    assert "has no device /dev/kmsg" in output
    assert took_s < 60
