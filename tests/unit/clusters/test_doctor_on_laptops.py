"""`lab doctor` reads made-up laptops, whose engine is a mock, for a user without root."""

import json
import os
import shutil
import sys
from types import SimpleNamespace

import pytest
import typer

from lab.adapters import packages, shell
from lab.cli.doctor_command import doctor_command
from lab.clusters.kind import disks, doctor, obstacles, power
from lab.clusters.kind.doctor import GIB
from lab.images import containers, parts, target
from lab.images.table import IMAGES
from tests.support.mock_engine import MockEngine, served

UNTRUSTED = "tls: failed to verify certificate: x509: certificate signed by unknown authority"
CONTAINERD_STORE = {
    "DriverStatus": [["driver-type", "io.containerd.snapshotter.v1"]],
    "Containerd": {"Address": "/run/containerd/containerd.sock"},
}


class Laptop:
    """Holds what a test may change about a machine that is ready at first."""

    def __init__(self, folder, capsys):
        self.folder = folder
        self.user_id = 1000
        self.programs = {"docker", "debootstrap", "mvn"}
        self.free_gib = {}
        self.has_images = False
        resources = {"NCPU": 8, "MemTotal": 16 * GIB, "DockerRootDir": str(folder / "root")}
        self.engine = MockEngine(resources)
        self._capsys = capsys

    def disk_usage(self, path):
        return SimpleNamespace(free=self.free_gib.get(path.name, 100) * GIB)

    def doctor(self):
        """Return the exit code, and the level and text of each subject's worst finding."""
        code = 0
        try:
            doctor_command(as_json=True)
        except typer.Exit as stop:
            code = stop.exit_code

        findings = json.loads(self._capsys.readouterr().out)
        findings.sort(key=lambda finding: finding["level"] != "ok")
        return code, {one["subject"]: "{level}: {saw}; {fix}".format(**one) for one in findings}


@pytest.fixture
def laptop(tmp_path, monkeypatch, capsys, docker_socket):
    laptop = Laptop(tmp_path, capsys)
    for name in ("cache", "root", "images"):
        (tmp_path / name).mkdir()
    (tmp_path / "program").touch()

    def which(name):
        return tmp_path / "program" if name in laptop.programs else None

    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    monkeypatch.delenv("CASCADE_LAB_REGISTRY", raising=False)
    monkeypatch.delenv("WSL_DISTRO_NAME", raising=False)
    replacements = [
        (sys, "platform", "linux"),
        (os, "geteuid", lambda: laptop.user_id),
        (shutil, "disk_usage", laptop.disk_usage),
        (shell, "which", which),
        (packages, "host_distribution", lambda: packages.FEDORA),
        (target, "engine_architecture", lambda: target.HOST_ARCH),
        (containers, "image_id", lambda image: image if laptop.has_images else None),
        (obstacles, "missing_capabilities", list),
        (obstacles, "CONTAINER_MARKER", tmp_path / "absent"),
        (obstacles, "DOCKERD_PID_FILE", tmp_path / "absent"),
        (doctor, "is_port_free", lambda _: True),
        (doctor, "has_kernel_log", lambda _: True),
        (doctor, "_open_files_hard_limit", lambda: 2**20),
        (disks, "CONTAINERD_CONFIG", tmp_path / "config.toml"),
        (power, "CPUS_FOLDER", tmp_path / "cpus"),
    ]
    for owner, name, replacement in replacements:
        monkeypatch.setattr(owner, name, replacement)
    with served(laptop.engine, docker_socket):
        yield laptop


def test_a_ready_laptop_passes(laptop):
    code, findings = laptop.doctor()
    assert code == 0
    assert findings["registry"].startswith("ok: images can be pulled")
    assert "power mode" not in findings


def test_a_stopped_desktop_gets_no_advice_to_install_anything(laptop, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{laptop.folder}/.docker/desktop/docker.sock")
    laptop.programs = {"docker"}
    code, findings = laptop.doctor()
    assert code == 2
    assert "systemctl --user start docker-desktop" in findings["engine"]
    assert "install" not in findings["engine"] + findings["tools"]


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        ({}, "needs root"),
        ({"user_id": 0, "programs": {"docker", "mvn"}}, "dnf install debootstrap"),
        ({"user_id": 0, "free_gib": {"root": 11}}, "needs 12 GiB"),
    ],
)
def test_images_that_can_be_neither_pulled_nor_built_fail(laptop, change, reason):
    laptop.engine.refusal = UNTRUSTED
    vars(laptop).update(change)
    code, findings = laptop.doctor()
    assert code == 2
    for words in (UNTRUSTED, reason, "certificate store", "CASCADE_LAB_REGISTRY"):
        assert words in findings["registry"]


def test_root_builds_what_cannot_be_pulled_but_only_for_its_own_platform(laptop, monkeypatch):
    laptop.engine.refusal, laptop.user_id = "no such host", 0
    code, findings = laptop.doctor()
    assert (code, "no such host" in findings["registry"]) == (0, True)

    monkeypatch.setattr(target, "engine_architecture", lambda: "s390x")
    code, findings = laptop.doctor()
    assert (code, "proxy" in findings["registry"]) == (2, True)


@pytest.mark.parametrize(("has_images", "code"), [(True, 0), (False, 2)])
def test_pulled_images_need_no_registry_unless_they_were_pruned(laptop, has_images, code):
    for image in IMAGES:
        if image.pulled_from:
            parts.write_stamp(parts.Part(image.stamp, dict, bool), {}, {"image": "sha256:1"})
    laptop.engine.refusal, laptop.has_images = UNTRUSTED, has_images
    assert laptop.doctor()[0] == code


def test_the_disk_of_a_local_engine_is_checked_and_named(laptop):
    laptop.free_gib = {"root": 2}
    code, findings = laptop.doctor()
    assert code == 2
    assert findings["engine disk"].startswith(
        f"missing: 2 GiB free at {laptop.folder}/root, 10 GiB"
    )


def test_moving_the_cache_is_not_advised_if_the_engine_shares_its_disk(laptop):
    laptop.free_gib = {"root": 2, "cache": 2}
    assert "CASCADE_LAB_CACHE" not in laptop.doctor()[1]["disk"]

    laptop.engine.info["Name"] = "another machine"
    findings = laptop.doctor()[1]
    assert "CASCADE_LAB_CACHE" in findings["disk"]
    assert findings["engine disk"].startswith("ok: not visible")


@pytest.mark.parametrize(("free_gib", "code"), [(2, 2), (6, 0)])
def test_the_image_store_of_containerd_needs_room_for_the_images(laptop, free_gib, code):
    disks.CONTAINERD_CONFIG.write_text(f'root = "{laptop.folder}/images"')
    laptop.free_gib = {"images": free_gib}
    assert laptop.doctor()[0] == 0

    laptop.engine.info |= CONTAINERD_STORE
    assert laptop.doctor()[0] == code


def test_a_cache_that_the_user_cannot_write_to_fails(laptop, monkeypatch):
    monkeypatch.setattr(os, "access", lambda *_: False)  # Root may write anywhere.
    code, findings = laptop.doctor()
    assert (code, "may not write" in findings["disk"]) == (2, True)


@pytest.mark.parametrize(
    ("info", "advice"),
    [
        ({}, "use a machine with"),
        ({"Name": "colima"}, "colima stop && colima start --memory "),
        ({"Name": "docker-desktop", "OperatingSystem": "Docker Desktop"}, "give Docker Desktop"),
        ({"Name": "orbstack", "OperatingSystem": "OrbStack"}, "give OrbStack"),
        ({"Name": "lima-rancher-desktop"}, "give Rancher Desktop"),
        ({"Name": "another machine"}, "give Docker's machine"),
    ],
)
def test_the_advice_for_more_memory_fits_the_engine(laptop, info, advice):
    laptop.engine.info |= {"MemTotal": 2 * GIB, **info}
    assert advice in laptop.doctor()[1]["memory"]


def test_a_mac_is_given_its_own_commands(laptop, monkeypatch):
    monkeypatch.setattr(sys, "platform", "darwin")
    monkeypatch.setattr(doctor, "is_port_free", lambda port: port != 16443)
    laptop.programs = set()
    findings = laptop.doctor()[1]
    assert findings["tools"] == "missing: missing: docker; brew install docker"
    assert "lsof" in findings["ports"]


@pytest.mark.parametrize(
    ("preference", "governor", "warns"),
    [
        ("balance_power", "powersave", True),
        ("performance", "powersave", False),
        (None, "schedutil", True),
        (None, "performance", False),
    ],
)
def test_a_mode_that_saves_power_is_a_warning(laptop, preference, governor, warns):
    folder = power.CPUS_FOLDER / "cpu0/cpufreq"
    folder.mkdir(parents=True)
    (folder / "scaling_governor").write_text(f"{governor}\n")
    if preference:
        (folder / "energy_performance_preference").write_text(f"{preference}\n")
    laptop.programs.add("powerprofilesctl")

    code, findings = laptop.doctor()

    assert code == 0
    assert ("powerprofilesctl set performance" in findings.get("power mode", "")) == warns
