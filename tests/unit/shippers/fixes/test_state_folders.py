"""Tests where the fixes keep new state."""

import pytest

from lab.deployments.load import adapt_draft
from lab.shippers.fixes.copies import separate_copy
from lab.shippers.fixes.edits import AddVariable, AddVolume, edits_of
from tests.support.fix_rule_inputs import ALL, collector, deploy, filebeat, fluent_bit, read

CONFIGS = [("fluent-bit", fluent_bit), ("otel-collector", collector), ("filebeat", filebeat)]


def volumes(shipper):
    return [edit for edit in edits_of(shipper.fixes(ALL).values()) if isinstance(edit, AddVolume)]


def test_each_namespace_has_its_own_folder(tmp_path):
    paths = [
        volumes(deploy(tmp_path, "fluent-bit", fluent_bit(), namespace=name))[0].source["hostPath"][
            "path"
        ]
        for name in ("a", "b")
    ]
    assert paths == ["/var/lib/log-shipper/a/agent", "/var/lib/log-shipper/b/agent"]


def test_the_kubelet_fills_in_the_names_that_the_input_lacks(tmp_path):
    shipper = deploy(tmp_path, "fluent-bit", fluent_bit(), namespace="")
    shipper.draft.objects[1]["spec"]["template"]["metadata"]["labels"][
        "app.kubernetes.io/instance"
    ] = "agent"
    names = [
        edit.entry["name"]
        for edit in edits_of(shipper.usable().values())
        if isinstance(edit, AddVariable)
    ]
    assert names == ["STATE_NAMESPACE", "STATE_RELEASE"]
    assert (
        shipper.fixed().config.container.spec["volumeMounts"][-1]["subPathExpr"]
        == "$(STATE_NAMESPACE)/$(STATE_RELEASE)"
    )


@pytest.mark.parametrize(("program", "config"), CONFIGS)
@pytest.mark.parametrize(
    ("empty_dir", "surge", "kind"),
    [(True, 0, "emptyDir"), (False, "10%", "emptyDir"), (False, "0%", "hostPath")],
)
def test_the_user_or_a_surge_rules_out_the_node(tmp_path, program, config, empty_dir, surge, kind):
    shipper = deploy(tmp_path, program, config()).on_terms(empty_dir=empty_dir)
    shipper.draft.objects[1]["spec"]["updateStrategy"] = {"rollingUpdate": {"maxSurge": surge}}
    assert [list(volume.source) for volume in volumes(shipper)] == [[kind]]


def test_copies_of_a_config_with_nested_state_share_no_folder(tmp_path):
    sections = "[SERVICE]\n storage.path /var/log/flb-storage/\n[INPUT]\n Name tail\n Path /var/log/containers/*.log\n DB /var/log/flb.db\n"
    (tmp_path / "main.conf").write_text(
        f"{sections}[OUTPUT]\n Name loki\n Match *\n Host loki.example\n"
    )
    shipper = read(tmp_path, tmp_path / "main.conf")
    first, second = (
        adapt_draft(separate_copy(shipper.draft, shipper.source, name), shipper.source).state_paths
        for name in ("a", "b")
    )
    assert first
    assert not set(first) & set(second)
