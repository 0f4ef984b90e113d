"""The packages that `make cascade` installs have wheels on every supported platform, so that users need no compiler."""

import subprocess
import sys
import tomllib

import pytest
from packaging.markers import Marker

from lab.core.paths import project

PLATFORMS = [("linux", "x86_64"), ("linux", "aarch64"), ("darwin", "arm64"), ("darwin", "x86_64")]
PYTHON_MINORS = {"linux": (11, 12, 13, 14), "darwin": (12, 13, 14)}
"""scripts/bootstrap accepts these versions of Python 3."""


@pytest.fixture(scope="module")
def locked():
    return tomllib.loads((project() / "uv.lock").read_text())["package"]


def runtime_packages(locked, environment):
    found, wanted = {}, [{"name": "cascade-lab"}]
    while wanted:
        need = wanted.pop()
        if need["name"] not in found and (
            "marker" not in need or Marker(need["marker"]).evaluate(environment)
        ):
            package = next(
                each
                for each in locked
                if each["name"] == need["name"] and need.get("version") in (None, each["version"])
            )
            found[need["name"]] = package
            wanted += package.get("dependencies", [])
    return [package for name, package in found.items() if name != "cascade-lab"]


def has_wheel(package, system, machine, minor):
    family = "macosx" if system == "darwin" else "manylinux"
    tags = [
        wheel["url"].removesuffix(".whl").split("-")[-3:] for wheel in package.get("wheels", [])
    ]
    return any(
        platform == "any"
        or (
            abi in (f"cp3{minor}", "abi3", "none")
            and family in platform
            and (machine in platform or "universal2" in platform)
        )
        for _, abi, platform in tags
    )


@pytest.mark.parametrize(
    ("system", "machine", "minor"),
    [(*each, minor) for each in PLATFORMS for minor in PYTHON_MINORS[each[0]]],
)
def test_every_runtime_package_has_a_wheel_for_each_supported_python(
    locked, system, machine, minor
):
    environment = {
        "sys_platform": system,
        "platform_machine": machine,
        "python_full_version": f"3.{minor}.1",
        "python_version": f"3.{minor}",
    }
    packages = runtime_packages(locked, environment)
    assert [
        package["name"] for package in packages if not has_wheel(package, system, machine, minor)
    ] == []
    assert ("numba" in {package["name"] for package in packages}) == (
        (system, machine) != ("darwin", "x86_64")
    )


@pytest.mark.slow
def test_without_numba_the_container_commands_load_and_the_simulator_explains_what_is_missing(
    tmp_path, monkeypatch
):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    script = """
import sys
sys.modules["numba"] = None
import lab.backends.kind.runner, lab.cli.calibrate_command, lab.cli.cluster_commands, lab.cli.main
sys.argv = ["lab", "run", "cascade", "--world", "sim"]
lab.cli.main.main()
"""
    ran = subprocess.run(
        [sys.executable, "-c", script], cwd=tmp_path, capture_output=True, text=True, check=False
    )
    assert ran.returncode == 2
    assert "Numba is not installed" in ran.stderr
