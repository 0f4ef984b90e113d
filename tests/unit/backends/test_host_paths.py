import subprocess
import sys

import pytest

from lab.backends.kind import host_paths

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        sys.platform != "linux", reason="the scripts need the GNU programs of a node"
    ),
]


class LocalNode:
    """Runs the scripts on this machine, with their record in a temporary folder."""

    def __init__(self, record):
        self.record = record

    def shell(self, _node, script, timeout_s):
        subprocess.run(
            ["sh", "-ec", script.replace(host_paths.RECORD_FOLDER, str(self.record))],
            check=True,
            timeout=timeout_s,
        )


def test_only_what_is_new_at_a_host_path_is_removed(tmp_path):
    root, node = tmp_path / "node", LocalNode(tmp_path / "record")
    for folder in ("log/pods", "lib/other"):
        (root / folder).mkdir(parents=True)
    paths = {"log": "log", "lib": "lib", "state": "opt/it's new/state"}
    pod = {
        "containers": [
            {"volumeMounts": [{"name": name, "readOnly": name == "lib"} for name in paths]}
        ],
        "volumes": [
            {"name": name, "hostPath": {"path": str(root / path)}} for name, path in paths.items()
        ],
    }
    host_paths.record_host_paths(node, ["one"], [{"kind": "Pod", "spec": pod}], state_paths=[])
    for folder in (
        "log/offsets db",
        "opt/it's new/state/buffer",
        "log/pods/of-the-kubelet",
        "lib/of-the-node",
    ):
        (root / folder).mkdir(parents=True)
    for _ in range(2):
        host_paths.delete_new_paths_and_record(node, ["one"])
    left = sorted(str(path.relative_to(root)) for path in root.rglob("*"))
    assert left == [
        "lib",
        "lib/of-the-node",
        "lib/other",
        "log",
        "log/pods",
        "log/pods/of-the-kubelet",
    ]
    assert not node.record.exists()
