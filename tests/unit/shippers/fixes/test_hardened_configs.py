"""Tests that each hardened stock config is what all fixes make of the default one.

The hardened configs also run as sidecars, in one pod with the default ones. The functions here name what differs for that reason.
"""

import json

import pytest

from lab.deployments.formats.filebeat import INPUTS
from tests.support.fix_rule_inputs import ALL, read


def with_state_folder(shipper):
    """Return the config with the value of STATE_DIR in place of that variable."""
    return json.loads(
        json.dumps(shipper.tree())
        .replace("${env:STATE_DIR}", "${STATE_DIR}")
        .replace("${STATE_DIR}", "/var/lib/shipper")
    )


def fluent_bit(shipper):
    tree = with_state_folder(shipper)
    tree["service"] = {
        key: value
        for key, value in tree["service"].items()
        if key not in ("http_server", "http_port")
    }
    return tree


def collector(shipper):
    tree = with_state_folder(shipper)
    del tree["service"]["telemetry"]
    tree["receivers"]["file_log"]["operators"][0].pop(
        "if", None
    )  # A sidecar's file is not in the runtime's format.
    return tree, shipper.config.container.spec["command"] + shipper.config.container.spec.get(
        "args", []
    )


def filebeat(shipper):
    def nested(setting):
        return {name: nested(child) for name, child in setting.children.items()} or setting.value

    tree = nested(shipper.config.root)
    del tree[INPUTS]
    tree["output"]["kafka"].pop(
        "required_acks", None
    )  # No scenario can prove this edit, so no patch has it.
    tree.pop("http", None)
    inputs = tree["filebeat"]["inputs"]
    inputs.pop(1, None)  # This input reads a sidecar's file, which the first one excludes.
    inputs[0]["prospector"]["scanner"]["exclude_files"].pop(1, None)
    del inputs[0]["id"]
    return tree


@pytest.mark.parametrize(
    ("program", "compared"),
    [("fluent-bit", fluent_bit), ("otel-collector", collector), ("filebeat", filebeat)],
)
def test_hardened_config_is_the_default_one_with_all_fixes(tmp_path, program, compared):
    hardened = read(tmp_path, f"{program}-lossless")
    assert compared(read(tmp_path, program).fixed(ALL)) == compared(hardened)
    assert not hardened.usable(ALL)
