"""scripts/bootstrap installs the lab with a Python for which the lock has wheels."""

import re
import subprocess
import sys

import pytest

from lab.core.paths import project

BOOTSTRAP = project() / "scripts" / "bootstrap"
PYTHON = """#!{real} -IS
import sys
sys.version_info = (3, {minor}, 0)
if "sys.version_info" in sys.argv[2]:
    exec(sys.argv[2])
print("3.{minor}.0")
"""
UV = """#!/bin/sh
case "$1 $2" in
  "--version ") echo "uv {version}" ;;
  "python find") [ -n "{other}" ] && echo "{other}" ;;
  "python install") exit 1 ;;
  *) echo "$@" ;;
esac
"""


def bootstrap(folder, minor, other):
    """Run the script without a network, with this python3, and with `other` as the supported Python that uv finds."""
    version = re.search(r"uv_version=(\S+)", BOOTSTRAP.read_text())[1]
    programs = folder / "tools" / "bin"
    programs.mkdir(parents=True)
    for name, text in {"python3": PYTHON.format(real=sys.executable, minor=minor), "uv": UV.format(version=version, other=other)}.items():
        (programs / name).write_text(text)
        (programs / name).chmod(0o755)
    return subprocess.run([BOOTSTRAP, folder], env={"PATH": f"{programs}:/usr/bin:/bin"}, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(("minor", "used"), [(10, "python3.13"), (11, "python3"), (14, "python3"), (15, "python3.13")])
def test_an_unsupported_python_is_replaced_by_a_supported_one(tmp_path, minor, used):
    assert bootstrap(tmp_path, minor, "/opt/python3.13").stdout.endswith(f"/{used}\n")


def test_without_a_supported_python_the_error_names_the_versions(tmp_path):
    ran = bootstrap(tmp_path, 15, "")
    assert ran.returncode == 2
    assert "python3 is 3.15.0" in ran.stdout
    assert "3.11 to 3.14" in ran.stderr
