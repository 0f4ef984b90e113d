"""scripts/bootstrap installs the lab with a Python for which the lock has wheels."""

import re
import subprocess
import sys
import threading

import pytest

from lab.core.paths import project
from tests.unit.live.terminal import terminal

BOOTSTRAP = project() / "scripts" / "bootstrap"
PYTHON = """#!{real} -IS
import sys
sys.version_info, sys.executable = (3, {minor}, 0), sys.argv[0]
if "import sys" in sys.argv[2]:
    exec(sys.argv[2])
else:
    print("3.{minor}.0")
"""
UV = """#!/bin/sh
case "$1 $2" in
  "--version ") echo "uv {version}" ;;
  "python find") [ -n "{other}" ] && echo "{other}" ;;
  "python install") exit 1 ;;
  "venv "* | "export "* | "pip install") ;;
  *) read -r status; echo "$@"; exit "${{status:-0}}" ;;
esac
"""
"""`uv sync` lasts until its standard input has a line with its exit code, or closes."""
WITHOUT_NETWORK_SETTINGS = '#!/bin/sh\nshift 3\nexec "$@"\n'
SLEEP = "#!/bin/sh\nexec /bin/sleep 0.05\n"


def start_bootstrap(folder, minor=11, other=""):
    """Start the script without a network, with this python3, and with `other` as the supported Python that uv finds."""
    version = re.search(r"uv_version=(\S+)", BOOTSTRAP.read_text())[1]
    programs = folder / "tools" / "bin"
    programs.mkdir(parents=True)
    mocks = {
        "python3": PYTHON.format(real=sys.executable, minor=minor),
        "uv": UV.format(version=version, other=other),
        "sleep": SLEEP,
    }
    mocks["python"] = WITHOUT_NETWORK_SETTINGS
    for name, text in mocks.items():
        (programs / name).write_text(text)
        (programs / name).chmod(0o755)
    shim = folder / "shims" / "python3"
    shim.parent.mkdir()
    shim.write_text(f'#!/bin/sh\nexec "{programs}/python3" "$@"\n')
    shim.chmod(0o755)
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    return subprocess.Popen(
        [BOOTSTRAP, folder],
        env={"PATH": f"{shim.parent}:{programs}:/usr/bin:/bin"},
        text=True,
        **pipes,
    )


def bootstrap(folder, minor=11, other="", sync_status=0):
    with start_bootstrap(folder, minor, other) as script:
        stdout, stderr = script.communicate(f"{sync_status}\n", timeout=60)
    return subprocess.CompletedProcess(script.args, script.returncode, stdout, stderr)


def test_each_step_is_announced(tmp_path):
    steps = re.findall(r"^bootstrap: (?!still)(\w+)", bootstrap(tmp_path).stdout, re.MULTILINE)
    assert steps == ["installing", "compiling"]


def test_a_long_step_reports_progress_without_a_terminal(tmp_path):
    with start_bootstrap(tmp_path) as script:
        deadline = threading.Timer(30, script.stdin.close)
        deadline.start()
        progress = (line for line in script.stdout if "still" in line)
        lines = [next(progress, ""), next(progress, "")]
        deadline.cancel()
    assert all(re.fullmatch(r"bootstrap: still installing .* \(\d+ s\)\n", line) for line in lines)


def test_a_failed_step_ends_the_script_with_its_exit_code(tmp_path):
    ran = bootstrap(tmp_path, sync_status=7)
    assert ran.returncode == 7
    assert "compiling" not in ran.stdout


@pytest.mark.parametrize(
    ("minor", "used"), [(10, "python3.13"), (11, "python3"), (14, "python3"), (15, "python3.13")]
)
def test_an_unsupported_python_is_replaced_by_a_supported_one(tmp_path, minor, used):
    pythons = re.findall(
        r"--python \S*/(\S+)$", bootstrap(tmp_path, minor, "/opt/python3.13").stdout, re.MULTILINE
    )
    assert set(pythons) == {used}


def test_uv_gets_the_interpreter_and_not_its_shim(tmp_path):
    pythons = re.findall(r"--python (.+)$", bootstrap(tmp_path).stdout, re.MULTILINE)
    assert set(pythons) == {str(tmp_path / "tools" / "bin" / "python3")}


def test_without_a_supported_python_the_error_names_the_versions(tmp_path):
    ran = bootstrap(tmp_path, 15, "")
    assert ran.returncode == 2
    assert "python3 is 3.15.0" in ran.stdout
    assert "3.11 to 3.14" in ran.stderr


@pytest.mark.parametrize(("keys", "installs"), [("y\n", True), ("\n", False)])
def test_on_a_terminal_root_is_asked_before_python3_venv_is_installed(tmp_path, keys, installs):
    mocks = {
        "python3": 'case "$2" in *ensurepip*) exit 1 ;; *) echo "$0" ;; esac',
        "id": "echo 0",
        "apt-get": 'echo "ran apt-get"; exit 1',
    }
    for name, text in mocks.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)

    with terminal([BOOTSTRAP, tmp_path], env={"PATH": f"{tmp_path}:/usr/bin:/bin"}) as shown:
        shown.until_text("Install the package python3-venv with apt-get?")
        shown.press(keys)
        shown.end()
    assert (b"ran apt-get" in shown.raw) == installs
