"""The cascade does not load the code that reads users' shippers."""

import subprocess
import sys

import pytest

from lab.core.paths import project

PROGRAM = """
import sys
from lab.cli.main import main
try:
    main()
finally:
    print(sorted({name.split(".")[1] for name in sys.modules if name.startswith("lab.")}))
"""


@pytest.mark.slow
@pytest.mark.parametrize(
    ("setting", "is_loaded"),
    [
        ("workload.pods=40", False),
        ("workload.shipper=fluent-bit", False),
        ("workload.deployment=fluent-bit", True),
    ],
)
def test_only_a_users_own_shipper_loads_the_package_of_deployments(setting, is_loaded):
    words = ["run", "cascade", "--set", setting, "--set", "workload.backlog_s=10m", "--dry-run"]
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, *words],
        cwd=project(),
        capture_output=True,
        text=True,
        check=True,
    )
    packages = done.stdout.splitlines()[-1]
    assert ("'deployments'" in packages, "'shippers'" in packages) == (is_loaded, False)
