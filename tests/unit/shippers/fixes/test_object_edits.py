"""Edits reach the config and the pod among the objects of an input, and a second application changes nothing."""

import base64
import copy

import pytest

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit
from lab.deployments.inputs.objects.draft import pod_spec
from lab.deployments.inputs.sources.detect import read_input
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.config import read_config
from lab.shippers.fixes.edits import AddArgument, AddVariable, AddVolume, SetSecurityContext
from lab.shippers.fixes.objects import apply_edits, config_place, pod_changes
from lab.shippers.fixes.text.config_text import parse_config
from tests.support.shipper_inputs import fluent_bit, kubernetes_object, manifests, write

FLUSH = ConfigEdit("/config/main.yaml", "set", ("service", "flush"), 2)
STATE = AddVolume("state", "/state", {"hostPath": {"path": "/var/lib/agent"}})
NODE = {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}}
POD_EDITS = [STATE, AddArgument("--verbose"), AddVariable(NODE), SetSecurityContext("runAsUser", 0)]
ITEMS = [{"key": "text", "path": "main.yaml"}]


def read(folder, files):
    write(folder, files)
    source = ShipperInput(path=str(folder / next(iter(files))))
    return read_input(source, pytest.fail, pytest.fail), source


def flush_of(draft, source):
    return (
        parse_config("fluent-bit", read_config(draft, source).files[0].text)
        .get("service", {})
        .get("flush")
    )


@pytest.mark.parametrize("namespace", ["logging", ""])
def test_edits_change_a_copy_once(tmp_path, namespace):
    objects = manifests(namespace=namespace)
    pod_spec(objects[1])["containers"].insert(0, {"name": "sidecar", "image": "busybox"})
    draft, source = read(tmp_path, {"all.yaml": objects})
    before, expected = copy.deepcopy(draft.objects), copy.deepcopy(draft.objects)
    expected[0]["data"]["main.yaml"] = fluent_bit().replace(
        "events\n", "events\nservice:\n  flush: 2\n"
    )
    pod_spec(expected[1])["volumes"].append(
        {"name": "state", "hostPath": {"path": "/var/lib/agent"}}
    )
    container = pod_spec(expected[1])["containers"][1]
    container["volumeMounts"].append({"name": "state", "mountPath": "/state"})
    container.update(
        args=[*container["args"], "--verbose"], env=[NODE], securityContext={"runAsUser": 0}
    )
    patched = apply_edits(draft, source, [FLUSH, *POD_EDITS, *POD_EDITS])
    assert (patched.objects, draft.objects) == (expected, before)
    assert patched.content != draft.content
    again = apply_edits(patched, source, [FLUSH, *POD_EDITS])
    assert (again.objects, again.content) == (expected, patched.content)
    assert [pod_changes(read_config(patched, source), edit) for edit in POD_EDITS] == [[]] * 4


@pytest.mark.parametrize(
    ("volume", "mount"),
    [
        ({"secret": {"secretName": "own", "items": ITEMS}}, {}),
        ({"secret": {"secretName": "own"}}, {"mountPath": "/config/main.yaml", "subPath": "text"}),
        ({"projected": {"sources": [{"secret": {"name": "own", "items": ITEMS}}]}}, {}),
    ],
)
def test_config_is_found_behind_each_kind_of_mount(tmp_path, volume, mount):
    objects = [
        *manifests(),
        kubernetes_object(
            "Secret", "own", data={"text": base64.b64encode(fluent_bit().encode()).decode()}
        ),
    ]
    pod_spec(objects[1])["volumes"][0] = {"name": "config", **volume}
    pod_spec(objects[1])["containers"][0]["volumeMounts"][0] |= mount
    draft, source = read(tmp_path, {"all.yaml": objects})
    holder, field, key = config_place(read_config(draft, source), FLUSH.file)
    assert (holder["metadata"]["name"], field, key) == ("own", "stringData", "text")
    patched = apply_edits(draft, source, [FLUSH])
    assert (flush_of(patched, source), patched.objects[0]) == ("2", draft.objects[0])


def test_lone_config_and_its_included_file_are_edited(tmp_path):
    tail, kafka = (
        "[INPUT]\n  Name tail\n  Path /var/log/containers/*.log\n",
        "[OUTPUT]\n  Name kafka\n  Brokers b.example\n",
    )
    draft, source = read(tmp_path, {"main.conf": f"{tail}@INCLUDE out.conf\n", "out.conf": kafka})
    main, included = read_config(draft, source).files
    edits = [
        ConfigEdit(main.path, "set", FLUSH.path, 2),
        ConfigEdit(included.path, "set", ("pipeline", "outputs", 0, "Workers"), 1),
    ]
    patched = apply_edits(draft, source, [*edits, STATE])
    assert (flush_of(patched, source), read_config(patched, source).files[1].text) == (
        "2",
        f"{kafka}  Workers 1\n",
    )
    assert read_config(patched, source).container.node_path("/state/db") == "/var/lib/agent/db"


@pytest.mark.parametrize(
    ("container", "edit", "cause"),
    [
        (
            {"command": ["/bin/sh", "-c"], "args": ["exec fluent-bit -c /config/main.yaml"]},
            AddArgument("-v"),
            "a shell script starts",
        ),
        ({"env": [{"name": "NODE", "value": "x"}]}, AddVariable(NODE), "another value"),
        ({}, AddVolume("logs", "/state", STATE.source), "another volume has this name"),
        (
            {},
            AddVolume("state", "/var/log/", STATE.source),
            "another volume is mounted at /var/log",
        ),
        ({}, ConfigEdit("/config/other.yaml", "set", FLUSH.path, 2), "no ConfigMap or Secret"),
    ],
)
def test_edit_that_does_not_fit_the_pod_is_refused(tmp_path, container, edit, cause):
    with pytest.raises(Refused, match=cause):
        apply_edits(*read(tmp_path, {"all.yaml": manifests(container=container)}), [edit])


def test_argument_does_not_replace_those_of_the_image(tmp_path):
    objects = manifests(container={"args": []})
    pod_spec(objects[1])["containers"][0]["volumeMounts"][0]["mountPath"] = "/fluent-bit/etc"
    objects[0]["data"] = {"fluent-bit.yaml": fluent_bit()}
    with pytest.raises(Refused, match="the image's own arguments"):
        apply_edits(*read(tmp_path, {"all.yaml": objects}), [AddArgument("-v")])
