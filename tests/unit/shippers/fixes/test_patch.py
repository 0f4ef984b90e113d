"""Edits become a patch for the files that they concern, which the real git applies."""

import base64
import codecs
import copy
import io
import json
import os
import stat
import subprocess
import sys
import tarfile
import textwrap
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from lab.core import paths
from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.inputs.objects.draft import pod_spec
from lab.deployments.inputs.sources.detect import read_input
from lab.deployments.inputs.sources.manifests import read_standard_input
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import render_with
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, SetSecurityContext
from lab.shippers.fixes.patches import patch as patches
from lab.shippers.fixes.patches.check import differences
from lab.shippers.fixes.patches.patch import write_patch
from tests.support.shipper_inputs import (
    PASSWORD,
    fluent_bit,
    kubernetes_object,
    manifests,
    needs_helm,
    needs_kubectl,
    sasl,
    write,
)
from tests.support.shipper_patches import (
    PROGRAMS,
    changed_names,
    config_of,
    git,
    git_apply,
    lines_of,
    patch_of,
    snapshot,
)

CONFIG = """\
# Ask the platform team before changing this.
pipeline:
  inputs:
    - name: tail
      path: /var/log/containers/*.log  # All pods.
  outputs:
    - name: kafka
      brokers: b1.example:9092
      topics: events
"""
CONFIG_MAP = (
    "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: agent\ndata:\n  main.yaml: |\n"
    + textwrap.indent(CONFIG, "    ")
)
DAEMON_SET = """\
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: agent
spec:
  selector:
    matchLabels: {app: agent}
  template:
    metadata:
      labels: {app: agent}
    spec:
      containers:
        - name: main  # The shipper.
          image: fluent/fluent-bit:5.1.1
          args:
            - --config=/config/main.yaml
          volumeMounts:
            - {name: config, mountPath: /config}
            - {name: logs, mountPath: /var/log}
      volumes:
        - name: config
          configMap: {name: agent}
        - name: logs
          hostPath: {path: /var/log}
"""
BOTH = f"{CONFIG_MAP}---\n{DAEMON_SET}"
CHART = {
    "chart/Chart.yaml": "apiVersion: v2\nname: agent\nversion: 1.0.0\n",
    "chart/values.yaml": "topic: events\n",
}
STATE = AddVolume(
    "state", "/state", {"hostPath": {"path": "/var/lib/agent", "type": "DirectoryOrCreate"}}
)
POD_EDITS = [
    STATE,
    AddArgument("--quiet"),
    AddVariable({"name": "ZONE", "value": "a"}),
    SetSecurityContext("runAsUser", 0),
]


def offsets(file="/config/main.yaml", key="db"):
    return ConfigEdit(file, "set", ("pipeline", "inputs", 0, key), "/state/tail.db")


EDITS = [offsets(), *POD_EDITS]


@pytest.fixture(autouse=True)
def _in_empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def pipe(monkeypatch):
    def pipe(text):
        read_standard_input.cache_clear()
        monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(text.encode())))

    yield pipe
    read_standard_input.cache_clear()


def assert_has_edits(path, **options):
    config = config_of(path, **options)
    spec = config.container.spec
    assert "/state/tail.db" in config.settings.state_files
    assert config.container.node_path("/state/tail.db") == "/var/lib/agent/tail.db"
    assert spec["args"] == ["--config=/config/main.yaml", "--quiet"]
    assert (spec["env"], spec["securityContext"]) == (
        [{"name": "ZONE", "value": "a"}],
        {"runAsUser": 0},
    )


def config_patch(name="agent.yaml"):
    return patch_of(name, [offsets(config_of(name).files[0].path)])


@pytest.mark.slow
@pytest.mark.parametrize("name", ["agent.yaml", "my logs/größe 1.yaml", 'a"b\\c.yaml'])
@pytest.mark.parametrize(
    "convert",
    [
        str.encode,
        lambda text: text.replace("\n", "\r\n").encode(),
        lambda text: text.encode("utf-8-sig"),
        lambda text: text.rstrip().encode(),
        lambda text: text.replace("\n", "\r\n").encode("utf-16"),
        lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    ],
    ids=["plain", "crlf", "bom", "no-final-newline", "utf-16", "utf-16-be"],
)
def test_git_applies_the_patch_and_the_file_keeps_its_form(tmp_path, name, convert):
    write(tmp_path, {name: convert(CONFIG)})
    patch = config_patch(name)
    git_apply(patch)
    assert Path(name).read_bytes() == convert(
        CONFIG.replace("  outputs:", "      db: /state/tail.db\n  outputs:")
    )
    assert lines_of(patch, "+") == ["db: /state/tail.db"]


@pytest.mark.slow
def test_an_edit_goes_into_the_included_file_and_notes_describe_the_pod(tmp_path):
    files = {
        "etc/fluent-bit.conf": "@INCLUDE pods.conf\n[OUTPUT]\n    Name kafka\n    Brokers b1.example:9092\n    Topics events\n",
        "etc/pods.conf": "[INPUT]\n    Name tail\n    Path /var/log/containers/*.log\n",
    }
    write(tmp_path, files)
    patch = patch_of("etc", [offsets(config_of("etc").files[1].path, "DB"), *POD_EDITS])
    git_apply(patch)
    assert changed_names(patch) == ["etc/pods.conf"]
    assert "/state/tail.db" in config_of("etc").settings.state_files
    for note, part in zip(
        patch.notes, ['"path": "/var/lib/agent"', "--quiet", "ZONE", "runAsUser: 0"], strict=True
    ):
        assert part in note
    (spec,) = pod_spec(patch.draft.objects[-1])["containers"]
    assert [mount["mountPath"] for mount in spec["volumeMounts"]].count("/state") == 1
    assert spec["securityContext"] == {"runAsUser": 0}


def test_a_note_names_a_state_folder_that_only_the_labs_pod_mounts(tmp_path):
    write(tmp_path, {"agent.yaml": CONFIG})
    (note,) = config_patch().notes
    assert "volume at /state " in note


def test_a_stock_shipper_is_patched_as_a_new_file(tmp_path):
    stock = snapshot(paths.project() / "manifests/shippers")
    write(tmp_path, {"fluent-bit.yaml": "mine"})
    patch = config_patch("fluent-bit")
    write_patch(patch)
    assert changed_names(patch) == ["fluent-bit-2.yaml"]
    assert "/state/tail.db" in config_of("fluent-bit-2.yaml").settings.state_files
    assert snapshot(paths.project() / "manifests/shippers") == stock


@pytest.mark.slow
def test_a_piped_config_becomes_a_new_file_unless_it_has_a_password(pipe):
    pipe(CONFIG)
    git_apply(config_patch("-"))
    assert "/state/tail.db" in Path("stdin.yaml").read_text()
    pipe(fluent_bit(sasl("me", PASSWORD)))
    with pytest.raises(Refused, match="copy a credential"):
        config_patch("-")


def as_list(*documents):
    return "apiVersion: v1\nkind: List\nitems:\n" + "".join(
        "- " + textwrap.indent(text, "  ")[2:] for text in documents
    )


@pytest.mark.slow
@pytest.mark.parametrize(
    "files",
    [
        {"deploy/all.yaml": f"# Generated once.\n---\n---\n{BOTH}---\n"},
        {"deploy/all.yaml": codecs.BOM_UTF8 + BOTH.replace("\n", "\r\n").encode()},
        {"deploy/all.yaml": as_list(CONFIG_MAP, DAEMON_SET)},
        {"deploy/config.yaml": CONFIG_MAP, "deploy/pods.yaml": DAEMON_SET},
    ],
    ids=["documents", "windows", "list", "two-files"],
)
def test_manifests_only_gain_lines(tmp_path, files):
    write(tmp_path, files)
    patch = patch_of("deploy", EDITS)
    git_apply(patch)
    assert (changed_names(patch), lines_of(patch, "-"), patch.notes) == (list(files), [], ())
    assert_has_edits("deploy")
    assert patch.draft.objects == read_input(ShipperInput(path="deploy"), **PROGRAMS).objects
    assert patch_of("deploy", [offsets()]).diff == b""


@pytest.mark.slow
def test_manifests_in_json_stay_json(tmp_path):
    write(
        tmp_path,
        {"all.json": json.dumps(yaml.safe_load(as_list(CONFIG_MAP, DAEMON_SET)), indent=2)},
    )
    git_apply(patch_of("all.json", EDITS))
    json.loads(Path("all.json").read_text())
    assert_has_edits("all.json")


def test_a_second_daemon_set_with_the_same_config_stays_unchanged(tmp_path):
    other = (
        BOTH.replace("agent", "aaa")
        .replace("fluent/fluent-bit:5.1.1", "example/backup:1")
        .replace("/config/main.yaml", "/other")
    )
    write(
        tmp_path,
        {
            "deploy/a.yaml": other.replace("mountPath: /config", "mountPath: /backup"),
            "deploy/b.yaml": BOTH,
        },
    )
    assert changed_names(patch_of("deploy", EDITS, program="fluent-bit")) == ["deploy/b.yaml"]


OVERLAY = {
    "base/kustomization.yaml": "resources: [pods.yaml]\nconfigMapGenerator:\n- name: agent\n  files: [main.yaml=conf/bit.yaml]\n",
    "base/pods.yaml": DAEMON_SET,
    "base/conf/bit.yaml": CONFIG,
    "prod/kustomization.yaml": "namespace: logging\nnamePrefix: prod-\nresources: [../base]\n",
}


@needs_kubectl
@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
def test_edits_go_into_the_base_and_the_generators_file(tmp_path, monkeypatch, line_end):
    write(tmp_path, {name: text.replace("\n", line_end) for name, text in OVERLAY.items()})
    git(tmp_path, "init")
    monkeypatch.chdir("prod")
    patch = patch_of(".", EDITS)
    git_apply(patch)
    assert (patch.folder, changed_names(patch), patch.notes) == (
        tmp_path,
        ["base/conf/bit.yaml", "base/pods.yaml"],
        (),
    )
    assert_has_edits(".")
    assert patch.draft.label == "."


@needs_kubectl
def test_an_overlay_that_replaces_the_arguments_gets_the_new_one(tmp_path):
    pod = {"containers": [{"name": "main", "args": ["--config=/config/main.yaml"]}]}
    own = kubernetes_object(
        "DaemonSet", namespace="", apiVersion="apps/v1", spec={"template": {"spec": pod}}
    )
    kustomization = OVERLAY["prod/kustomization.yaml"] + "patches:\n- path: args.yaml\n"
    write(
        tmp_path,
        OVERLAY | {"prod/kustomization.yaml": kustomization, "prod/args.yaml": yaml.safe_dump(own)},
    )
    patch = patch_of("prod", EDITS)
    git_apply(patch)
    assert changed_names(patch) == ["base/conf/bit.yaml", "prod/args.yaml"]
    assert_has_edits("prod")


def in_secret(config):
    secret = kubernetes_object(
        "Secret", namespace="", data={"main.yaml": base64.b64encode(config.encode()).decode()}
    )
    return (
        yaml.safe_dump(secret)
        + "---\n"
        + DAEMON_SET.replace("configMap: {name: agent}", "secret: {secretName: agent}")
    )


def packaged_chart():
    """Return an archive of the chart. The lab would edit the templates in a folder."""
    with tarfile.open("agent-1.0.0.tgz", "w:gz") as archive:
        archive.add("chart", "agent")
    return "agent-1.0.0.tgz"


def use_kustomize_patch(patch, rendered):
    """Do what the notes say."""
    git_apply(patch)
    assert "kustomize patch" in patch.notes[0]
    assert "agent-fix/rendered.yaml" in patch.notes[1]
    assert all(name.startswith("agent-fix/") for name in changed_names(patch))
    Path("agent-fix/rendered.yaml").write_text(rendered)
    assert_has_edits("agent-fix")


@needs_kubectl
def test_standard_input_gets_a_kustomize_patch(pipe):
    pipe(BOTH)
    patch = patch_of("-", EDITS)
    assert "standard input" in patch.notes[0]
    use_kustomize_patch(patch, BOTH)


@needs_kubectl
def test_a_config_in_base64_gets_a_kustomize_patch(tmp_path):
    write(tmp_path, {"all.yaml": in_secret(CONFIG)})
    use_kustomize_patch(patch_of("all.yaml", EDITS), in_secret(CONFIG))


@needs_helm
@needs_kubectl
def test_a_chart_without_such_values_gets_a_kustomize_patch(tmp_path):
    password = "---\napiVersion: v1\nkind: Secret\nmetadata: {name: own}\nstringData: {key: x{{ randAlphaNum 20 }} }\n"
    write(
        tmp_path,
        CHART
        | {"chart/templates/all.yaml": BOTH.replace("events", "{{ .Values.topic }}") + password},
    )
    patch = patch_of(packaged_chart(), EDITS, set_values=["topic=team-logs"])
    command = [PROGRAMS["helm"](), "template", "agent", "chart", "--set", "topic=team-logs"]
    use_kustomize_patch(
        patch,
        subprocess.run(command, capture_output=True, text=True, check=True, timeout=30).stdout,
    )
    assert list(config_of("agent-fix").settings.topics) == ["team-logs"]


@needs_helm
def test_a_random_value_of_a_chart_does_not_reject_new_values(tmp_path):
    template = (
        CONFIG_MAP.partition("    #")[0]
        + "    {{- .Values.config | nindent 4 }}\n---\n"
        + DAEMON_SET
    )
    template = template.replace(
        "      labels:", "      annotations: {rollme: x{{ randAlphaNum 9 }} }\n      labels:"
    )
    write(
        tmp_path,
        CHART
        | {
            "chart/templates/all.yaml": template,
            "team.yaml": "config: |\n" + textwrap.indent(CONFIG, "  "),
        },
    )
    patch = patch_of("chart", [offsets()], values=["team.yaml"])
    assert (changed_names(patch), patch.notes) == (["team.yaml"], ())


@needs_helm
def test_a_config_beside_a_helm_release_is_edited_in_its_config_map(tmp_path):
    chart = {"chart": "./chart", "sourceRef": {"kind": "GitRepository", "name": "platform"}}
    release = kubernetes_object(
        "HelmRelease", apiVersion="helm.toolkit.fluxcd.io/v2", spec={"chart": {"spec": chart}}
    )
    write(
        tmp_path,
        CHART
        | {
            "chart/templates/all.yaml": DAEMON_SET,
            "apps/release.yaml": [release],
            "apps/config.yaml": CONFIG_MAP,
        },
    )
    assert changed_names(patch_of("apps", [offsets()])) == ["apps/config.yaml"]


@needs_helm
@needs_kubectl
@pytest.mark.parametrize("origin", ["secret", "set", "stdin"])
def test_a_kustomize_patch_never_copies_a_secret(tmp_path, pipe, origin):
    config = CONFIG + textwrap.indent(sasl("me", PASSWORD), " " * 6)
    both = BOTH.replace(textwrap.indent(CONFIG, "    "), textwrap.indent(config, "    "))
    write(
        tmp_path,
        CHART
        | {
            "all.yaml": in_secret(config),
            "chart/templates/all.yaml": both.replace(PASSWORD, "{{ .Values.word }}"),
        },
    )
    pipe(both)
    options = {
        "secret": {"path": "all.yaml"},
        "set": {"path": packaged_chart(), "set_values": [f"word={PASSWORD}"]},
        "stdin": {"path": "-"},
    }[origin]
    with pytest.raises(Refused, match="would copy a credential") as raised:
        patch_of(edits=EDITS, **options)
    assert PASSWORD not in str(raised.value)
    assert PASSWORD.encode() not in patch_of(edits=POD_EDITS, **options).diff


@needs_helm
def test_rendering_with_changes_sees_a_charts_own_values_and_a_further_file(tmp_path):
    write(
        tmp_path,
        CHART | {"chart/templates/all.yaml": BOTH.replace("events", "{{ .Values.topic }}")},
    )
    before = snapshot(tmp_path)
    for name in ("chart/values.yaml", "more.yaml"):
        draft = render_with(ShipperInput(path="chart"), {Path(name): "topic: other\n"}, **PROGRAMS)
        assert "topics: other" in draft.find("ConfigMap", "", "agent")["data"]["main.yaml"]
    with pytest.raises(Refused, match=r"read \S*more\.yaml, line"):
        render_with(ShipperInput(path="chart"), {Path("more.yaml"): "a: b\n  c: d\n"}, **PROGRAMS)
    assert snapshot(tmp_path) == before


def test_the_shown_diff_hides_secrets_in_context_lines(tmp_path):
    config = fluent_bit(sasl("me", PASSWORD) + "client_id: only-the-caller-knows")
    write(tmp_path, {"agent.yaml": config.rstrip() + "\n"})
    edit = ConfigEdit(
        config_of("agent.yaml").files[0].path,
        "set",
        ("pipeline", "outputs", 0, "retry_limit"),
        "no_limits",
    )
    patch = patch_of("agent.yaml", [edit])
    assert PASSWORD.encode() in patch.diff
    assert (
        "rdkafka.sasl.password: ***\n       client_id: ***\n+      retry_limit: no_limits"
        in patch.shown_diff(["only-the-caller-knows"])
    )


def test_the_shown_diff_hides_a_secret_that_follows_the_daemon_set(tmp_path):
    secret = "---\nstringData: {login: hunter2-hunter2}\napiVersion: v1\nkind: Secret\nmetadata: {name: own}\n"
    write(tmp_path, {"all.yaml": BOTH + secret})
    patch = patch_of("all.yaml", [STATE])
    assert b"hunter2" in patch.diff
    assert "hunter2" not in patch.shown_diff()


@pytest.mark.slow
def test_paths_start_at_the_common_parent_outside_git_and_the_current_folder(tmp_path, monkeypatch):
    write(tmp_path, {"there/agent.yaml": CONFIG, "here/other": ""})
    monkeypatch.chdir("here")
    patch = config_patch("../there/agent.yaml")
    git_apply(patch)
    assert (patch.folder, changed_names(patch)) == (tmp_path / "there", ["agent.yaml"])


@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_writing_keeps_the_mode_and_a_link(tmp_path, link):
    write(tmp_path, {"real.yaml": CONFIG})
    Path("real.yaml").chmod(0o662)
    link("real.yaml", "agent.yaml")
    write_patch(config_patch())
    assert "/state/tail.db" in Path("real.yaml").read_text()
    assert Path("agent.yaml").samefile("real.yaml")
    assert stat.S_IMODE(Path("real.yaml").stat().st_mode) == 0o662


def test_writing_changes_nothing_if_one_file_has_changed_or_cannot_be_written(
    tmp_path, monkeypatch
):
    write(tmp_path, {"deploy/a.yaml": CONFIG_MAP, "deploy/b.yaml": DAEMON_SET})
    patch, before = patch_of("deploy", EDITS), snapshot(tmp_path)
    Path("deploy/b.yaml").write_text(DAEMON_SET + "# Later.\n")
    with pytest.raises(Refused, match=r"deploy/b\.yaml\n.*has changed"):
        write_patch(patch)
    Path("deploy/b.yaml").write_text(DAEMON_SET)
    assert snapshot(tmp_path) == before
    real_write = patches.write_atomically

    def write_until_full(path, content, **options):
        if path.name == "b.yaml":
            raise OSError(28, "No space left on device")
        real_write(path, content, **options)

    monkeypatch.setattr(patches, "write_atomically", write_until_full)
    with pytest.raises(Refused, match="No space left"):
        write_patch(patch)
    assert snapshot(tmp_path) == before


@pytest.fixture
def compare(tmp_path):
    """Return the differences after a function has changed the ConfigMap and the pod's template."""
    objects = manifests(
        fluent_bit("workers: 2"),
        container={"env": [{"name": "A", "value": "1"}, {"name": "B", "value": "2"}]},
    )
    objects[1]["spec"]["template"]["metadata"]["annotations"] = {"checksum/config": "a" * 64}
    objects[0]["metadata"]["name"] = pod_spec(objects[1])["volumes"][0]["configMap"]["name"] = (
        "agent-5h2bk7g9mt"
    )
    write(tmp_path, {"all.yaml": objects})
    source = ShipperInput(path="all.yaml")
    expected = read_input(source, **PROGRAMS)

    def compare(change):
        changed = copy.deepcopy(expected.objects)
        change(changed[0], changed[1]["spec"]["template"])
        return differences(expected, replace(expected, objects=changed), source)

    return compare


def test_the_check_ignores_style_order_checksums_and_hashed_names(compare):
    def restyle(config_map, template):
        config_map["data"]["main.yaml"] = "# New.\n" + fluent_bit("workers: '2'")
        config_map["metadata"]["name"] = template["spec"]["volumes"][0]["configMap"]["name"] = (
            "agent-9t8mg7k6hb"
        )
        template["metadata"]["annotations"]["checksum/config"] = "b" * 64
        for entries in (
            template["spec"]["volumes"],
            *(template["spec"]["containers"][0][key] for key in ("env", "volumeMounts")),
        ):
            entries.reverse()

    assert compare(restyle) == []


@pytest.mark.parametrize(
    ("change", "place"),
    [
        (
            lambda config_map, _: config_map["data"].update(
                {"main.yaml": fluent_bit(f"workers: 2\nclient_id: {PASSWORD}")}
            ),
            "client_id",
        ),
        (
            lambda config_map, _: config_map["data"].update(
                {"main.yaml": fluent_bit("workers: 3")}
            ),
            "outputs[0].workers",
        ),
        (
            lambda config_map, _: config_map["data"].update({"main.yaml": "pipeline: ["}),
            "could not",
        ),
        (lambda _, template: template["spec"]["containers"][0]["env"].pop(), "env.B is missing"),
        (
            lambda _, template: template["spec"]["containers"][0]["env"][0].update(value=PASSWORD),
            "env.A.value",
        ),
        (
            lambda _, template: template["spec"]["containers"][0]["args"].append("--quiet"),
            "args[2]",
        ),
        (lambda _, template: template["metadata"]["annotations"].update(team="a"), "annotations"),
    ],
)
def test_the_check_names_any_other_change_without_its_value(compare, change, place):
    (sentence,) = compare(change)
    assert place in sentence
    assert PASSWORD not in sentence
