"""The node's runc wrapper drops CAP_SYS_RESOURCE if the host withholds it, and otherwise changes nothing."""

import json
import os
import shutil
import subprocess

import pytest

from lab.core.paths import project

WRAPPER = project() / "images" / "node-dockerd" / "lab-runc"
ASKED = {
    "process": {
        "capabilities": {"bounding": ["CAP_KILL", "CAP_SYS_RESOURCE"], "effective": None},
        "oomScoreAdj": -998,
    }
}
WITHHELD = {
    "process": {"capabilities": {"bounding": ["CAP_KILL"], "effective": []}, "oomScoreAdj": 0}
}


@pytest.mark.slow
@pytest.mark.skipif(
    shutil.which("jq") is None,
    reason="the wrapper calls jq, which nodes have and this machine lacks",
)
@pytest.mark.parametrize(
    ("bounding", "wanted"), [("000001fffeffffff", WITHHELD), ("000001ffffffffff", ASKED)]
)
def test_the_wrapper_drops_capabilities_that_the_host_withholds(tmp_path, bounding, wanted):
    for name, text in {"runc": 'echo "$@"', "sed": f"echo {bounding}"}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "config.json").write_text(json.dumps(ASKED))
    words = ["--root", "/run", "create", "--bundle", str(tmp_path), "one"]
    ran = subprocess.run(
        ["sh", str(WRAPPER), *words],
        env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
        capture_output=True,
        text=True,
        check=True,
    )
    assert ran.stdout.split() == words
    assert json.loads((tmp_path / "config.json").read_text()) == wanted
