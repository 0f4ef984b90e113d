"""Tests that scripts/readers finds a program in whichever Debian package has it. apt-get and dpkg-deb are mocks."""

import shutil
import subprocess

import pytest

from lab.core.paths import project

pytestmark = pytest.mark.slow

BASIC_COMMANDS = (
    "awk",
    "bash",
    "cat",
    "chmod",
    "cp",
    "id",
    "ln",
    "mkdir",
    "mktemp",
    "rm",
    "touch",
    "xargs",
)
MOCKS = {
    "bin/apt-get": '[ "$1" != download ] || { [ -d "$PACKAGES/$3" ] && touch "$3.deb"; }',
    "bin/dpkg-deb": 'mkdir -p "$3" && cp -R "$PACKAGES/${2%.deb}/usr" "$3"',
    **dict.fromkeys(
        (
            "scripts/bootstrap",
            "bin/helm",
            "bin/kubectl",
            "bin/helmfile",
            "bin/actionlint",
            "bin/haproxy",
        ),
        "",
    ),
}


def run_readers(folder, packages):
    """Run the script on a distribution whose packages have these programs, and return its errors and the folder of its wrappers."""
    programs = {
        f"packages/{package}/usr/bin/{name}": f"echo {name}"
        for package, names in packages.items()
        for name in names
    }
    for name, text in (MOCKS | programs).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(f"#!/bin/sh\n{text}\n")
        (folder / name).chmod(0o755)
    for name in BASIC_COMMANDS:
        (folder / "bin" / name).symlink_to(shutil.which(name))
    environment = {"PATH": str(folder / "bin"), "PACKAGES": str(folder / "packages")}
    argv = [project() / "scripts" / "readers", folder / "cache"]
    ran = subprocess.run(
        argv, cwd=folder, env=environment, capture_output=True, text=True, check=True
    )
    return ran.stderr, folder / "cache" / "tools" / "test-bin"


@pytest.mark.parametrize(
    "packages",
    [
        {"prometheus": ["prometheus", "promtool"]},
        {"prometheus": ["prometheus"], "promtool": ["promtool"]},
    ],
    ids=["Debian 12", "Ubuntu 26.04"],
)
def test_promtool_comes_from_the_package_that_has_it(tmp_path, packages):
    errors, wrappers = run_readers(tmp_path, packages)
    assert errors == ""
    for name in ("promtool", "prometheus"):
        assert subprocess.check_output([wrappers / name], text=True) == f"{name}\n"


def test_a_program_that_no_package_has_gets_no_wrapper(tmp_path):
    errors, wrappers = run_readers(tmp_path, {"prometheus": ["prometheus"]})
    assert "could not get promtool" in errors
    assert [path.name for path in wrappers.iterdir()] == ["prometheus"]
