"""Boots Debian with systemd as process 1, in namespaces of its own. Docker has its systemd driver there, and a user without root.

The box has its own network, which reaches the outside through slirp4netns, so it needs no bridge or firewall rule on the host. Its
processes, mounts and network end with its process 1.
"""

import json
import os
import re
import shlex
import shutil
import ssl
import subprocess
import sys
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import psutil

from lab.adapters import shell
from lab.adapters.capabilities import missing_capabilities
from lab.core.paths import project
from tests.cluster import cgroup2
from tests.cluster.command import Answer, wait_for
from tests.cluster.systemd import root_folder

USER, HOME = "user", "/home/user"
CHECKOUT, CACHE = f"{HOME}/cascade-lab", f"{HOME}/.cache/cascade-lab"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
MASKED_UNITS = (
    *(
        "systemd-sysctl.service",
        "systemd-binfmt.service",
        "systemd-modules-load.service",
        "systemd-pstore.service",
    ),
    *(
        "systemd-random-seed.service",
        "console-getty.service",
        "getty@tty1.service",
        "getty-static.service",
    ),
    *("apt-daily.timer", "apt-daily-upgrade.timer", "fstrim.timer"),
)
"""These units would change the host's kernel, need a console, or take CPU during a run."""
DIES_WITH_PARENT = ("setpriv", "--pdeathsig", "KILL")
BOOT_SCRIPT = """
mount --bind "$0" "$0"
cd "$0"
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
# systemd would raise these limits for the whole host.
for limit in file-max nr_open; do mount --bind --read-only "proc/sys/fs/$limit" "proc/sys/fs/$limit"; done
mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/kmsg dev/
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec env -i container=box /lib/systemd/systemd
"""
TRACEBACK = re.compile(
    r"Traceback \(most recent call last\)|Exception ignored|:\d+: \w*Warning: |^goroutine \d+ \[|\.go:\d+$",
    re.MULTILINE,
)
BOOT_TIMEOUT_S = 120


class Box:
    """Runs commands in a booted box. `root` is its root folder on the host, and `logs` the folder that is kept."""

    def __init__(self, root, pid, logs, on_exit):
        self.root, self.pid, self.logs, self._on_exit = root, pid, logs, on_exit
        self.variables = {
            "SSL_CERT_FILE": CA_BUNDLE
        }  # uv and the conda client read the system's certificates only with this.

    def as_root(self, *argv):
        return shell.run(
            [
                "nsenter",
                f"--target={self.pid}",
                "--all",
                "env",
                "-i",
                "PATH=/usr/sbin:/usr/bin",
                *argv,
            ],
            timeout_s=BOOT_TIMEOUT_S,
        )

    def as_user(self, command, timeout_s=120):
        """Run a shell command in the user's checkout, and show and log its output. A traceback or a warning of Python fails the test."""
        # As a unit, the command is in the box's cgroup. With this kill mode, a process that it leaves behind stays.
        unit = [
            "systemd-run",
            "--quiet",
            "--wait",
            "--pipe",
            "--collect",
            "--expand-environment=no",
            "--property=KillMode=process",
        ]
        unit += [
            f"--uid={USER}",
            f"--working-directory={CHECKOUT}",
            *(f"--setenv={name}={text}" for name, text in self.variables.items()),
        ]
        argv = [
            "nsenter",
            f"--target={self.pid}",
            "--all",
            *unit,
            "timeout",
            "--kill-after=60",
            str(timeout_s),
            "sh",
            "-c",
            command,
        ]
        self._show(f"\n$ {command}\n")
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
        )
        with process, ExitStack() as on_exit:
            on_exit.callback(process.kill)  # After an interrupt, it would wait for the unit.
            output = "".join(map(self._show, process.stdout))
            code = process.wait()
        assert not TRACEBACK.search(output), output
        return Answer(code, output)

    def _show(self, line):
        with (self.logs / "commands.log").open("a") as log:
            log.write(line)
        sys.stdout.write(line)
        sys.stdout.flush()
        return line

    def serve(self, argv):
        """Run a program of the host in the box's network, until the box ends."""
        self._on_exit.enter_context(
            _running(
                ["nsenter", f"--target={self.pid}", "--net", *argv], self.logs / f"{argv[0]}.log"
            )
        )

    def host_path(self, path):
        """Return where the host finds a file of the box."""
        return self.root / path.lstrip("/")

    def save_logs(self):
        with suppress(Exception):  # The journal is missing if the box did not boot.
            (self.logs / "journal.log").write_text(self.as_root("journalctl", "--no-pager"))
        for name, folder in (("lab", f"{CACHE}/logs"), ("runs", f"{CHECKOUT}/runs")):
            if self.host_path(folder).is_dir():
                shutil.copytree(self.host_path(folder), self.logs / name, symlinks=True)


@contextmanager
def booted(name, pristine_root, controllers):
    """Boot a fresh copy of the root folder with these cgroup controllers, which the host's cgroup v2 must offer, and yield its Box."""
    root, logs = root_folder.folder() / name, root_folder.folder() / "logs" / name
    for folder in (root, logs):
        _remove_folder(folder)
    logs.mkdir(parents=True)
    with ExitStack() as on_exit:
        on_exit.callback(_remove_folder, root)
        shell.run(["cp", "--archive", str(pristine_root), str(root)], timeout_s=300)
        _configure_system(root)
        _add_user(root)
        group = on_exit.enter_context(_cgroup(f"cascade-lab-{name}", controllers))
        # The cgroup namespace comes last, because its root is the cgroup of the process that creates it.
        join = f'echo 0 >{shlex.quote(str(group / "cgroup.procs"))} && exec unshare --cgroup sh -ec "$@"'
        unshare = [
            "unshare",
            "--mount",
            "--pid",
            "--net",
            "--ipc",
            "--uts",
            "--fork",
            "--kill-child",
            "--propagation=private",
        ]
        outer = on_exit.enter_context(
            _running([*unshare, "sh", "-c", join, "sh", BOOT_SCRIPT, str(root)], logs / "boot.log")
        )
        wait_for(lambda: outer.poll() is not None or _systemd_listens(outer), BOOT_TIMEOUT_S)
        assert outer.poll() is None, (logs / "boot.log").read_text()
        box = Box(root, outer.children()[0].pid, logs, on_exit)
        on_exit.callback(box.save_logs)
        slirp = [
            "slirp4netns",
            "--configure",
            "--mtu=65520",
            "--disable-host-loopback",
            str(box.pid),
            "tap0",
        ]
        on_exit.enter_context(_running(slirp, logs / "slirp4netns.log"))
        wait_for(lambda: box.as_root("ip", "route", "show", "default"), 30)
        box.as_root("systemctl", "start", "dbus.service", "docker.service")
        yield box


def _systemd_listens(outer):
    return any(
        first.name() == "systemd" and Path(f"/proc/{first.pid}/root/run/systemd/private").exists()
        for first in outer.children()
    )


def _configure_system(root):
    files = {
        "etc/hostname": "box\n",
        "etc/hosts": "127.0.0.1 localhost box\n",
        "etc/resolv.conf": "nameserver 10.0.2.3\n",  # slirp4netns forwards this to the host's resolver.
        "etc/ssl/host-ca.pem": Path(ssl.get_default_verify_paths().cafile or CA_BUNDLE).read_text(),
    }
    docker = {
        "features": {"containerd-snapshotter": True}
    }  # This is the default from Docker 29 on.
    if missing_capabilities():
        shutil.copy(project() / "scripts" / "boundcaps", root / "usr/local/bin")
        docker |= {
            "runtimes": {"boundcaps": {"path": "/usr/local/bin/boundcaps"}},
            "default-runtime": "boundcaps",
        }
        no_limits = "[Service]\nOOMScoreAdjust=0\nLimitNOFILE=\nLimitNPROC=\nLimitCORE=\n"
        files |= {
            f"etc/systemd/system/{unit}.service.d/limits.conf": no_limits
            for unit in ("docker", "containerd")
        }
    files["etc/docker/daemon.json"] = json.dumps(docker)
    for name, text in files.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).unlink(missing_ok=True)
        (root / name).write_text(text)
    links = {f"etc/systemd/system/{unit}": "/dev/null" for unit in MASKED_UNITS}
    links[CA_BUNDLE.lstrip("/")] = "/etc/ssl/host-ca.pem"  # The bundle is a link, as on Fedora.
    for name, target in links.items():
        (root / name).unlink(missing_ok=True)
        (root / name).symlink_to(target)


def _add_user(root):
    shell.run(
        ["chroot", str(root), "useradd", "--create-home", "--groups=docker", USER], timeout_s=60
    )
    checkout = root / CHECKOUT.lstrip("/")
    checkout.mkdir()
    cgroup2.copy_of_lab(checkout)
    shell.run(["chroot", str(root), "chown", "--recursive", f"{USER}:", CHECKOUT], timeout_s=60)


@contextmanager
def _cgroup(name, controllers):
    """Yield a new cgroup that has exactly these controllers, and remove it with its subgroups on exit."""
    top = cgroup2.unified_root()
    parent, added = (
        top / name,
        set(controllers) - set((top / "cgroup.subtree_control").read_text().split()),
    )
    with ExitStack() as on_exit:
        _switch_controllers(top, "+", added)
        on_exit.callback(_switch_controllers, top, "-", added)
        (parent / "box").mkdir(parents=True, exist_ok=True)
        on_exit.callback(_remove_cgroup, parent)
        _switch_controllers(parent, "+", controllers)
        yield parent / "box"


def _switch_controllers(group, sign, controllers):
    if controllers:
        (group / "cgroup.subtree_control").write_text(
            " ".join(f"{sign}{name}" for name in controllers)
        )


def _remove_cgroup(group):
    wait_for(lambda: "populated 0" in (group / "cgroup.events").read_text(), BOOT_TIMEOUT_S)
    for folder, _, _ in os.walk(group, topdown=False):
        Path(folder).rmdir()


def _remove_folder(folder):
    shell.run(["rm", "-rf", "--one-file-system", str(folder)], timeout_s=600)


@contextmanager
def _running(argv, log):
    """Run a program until the block ends, or this process does. Ctrl-C does not reach it, so the logs can still be saved."""
    with log.open("ab") as output:
        process = psutil.Popen(
            [*DIES_WITH_PARENT, *argv],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            start_new_session=True,
        )
    try:
        yield process
    finally:
        with suppress(psutil.NoSuchProcess):
            process.kill()
        process.wait()
