"""Components are judged by the manifests that kustomize renders from them."""

import json

import pytest

from lab.backends.sidecar_limit import sidecar_limit_cores
from lab.core.errors import Refused
from lab.core.paths import project
from lab.platform import components
from lab.platform.overlays import Overlay

pytestmark = pytest.mark.needs("kubectl")

DIGEST = "mine:1@sha256:" + "a" * 64
LIMIT = {"name": "logger", "resources": {"limits": {"cpu": "15m"}}}


def patch(*containers, namespace="lab", **pod):
    metadata = {"name": "app", "namespace": namespace} if namespace else {"name": "app"}
    spec = {"template": {"spec": {"containers": containers, **pod}}}
    return {
        "patch": json.dumps(
            {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}
        )
    }


def component(folder, **fields):
    """Write a component, and return an overlay that uses it."""
    folder.mkdir(exist_ok=True)
    header = {"apiVersion": "kustomize.config.k8s.io/v1alpha1", "kind": "Component"}
    (folder / "kustomization.yaml").write_text(json.dumps(header | fields))
    return Overlay(components=(str(folder),))


@pytest.mark.parametrize(
    ("fields", "images"),
    [
        (
            {
                "patches": [
                    patch(
                        {"name": "logger", "image": "mine:1"},
                        initContainers=[{"name": "first", "image": "host:5000/tool"}],
                    )
                ]
            },
            ["host:5000/tool:latest", "mine:1"],
        ),
        (
            {
                "images": [
                    {"name": "cascade-lab/workload", "newName": "cascade-lab/mine", "newTag": "2"}
                ]
            },
            ["cascade-lab/mine:2"],
        ),
    ],
)
def test_images_come_from_the_rendered_pods_and_not_from_unused_files(tmp_path, fields, images):
    (tmp_path / "unused.yaml").write_text("containers: [{name: logger, image: unused:1}]")
    assert components.user_images(component(tmp_path, **fields)) == images


def test_an_edited_component_is_rendered_again(tmp_path):
    for image in ("mine:1", "mine:2"):
        assert components.user_images(
            component(tmp_path, patches=[patch({"name": "logger", "image": image})])
        ) == [image]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        (
            {"patches": [patch(LIMIT) | {"target": {"kind": "Deployment", "name": "my-app"}}]},
            "it changes nothing",
        ),
        (
            {"patches": [patch(LIMIT | {"name": "loger"})]},
            "(?s)loger of Deployment app has no image.*did you mean logger",
        ),
        ({"patches": [patch(LIMIT, namespace=None)]}, "add `namespace: lab`"),
        (
            {
                "patches": [patch(LIMIT)],
                "kind": "Kustomization",
                "apiVersion": "kustomize.config.k8s.io/v1beta1",
            },
            "try: .*kind: Component",
        ),
    ],
)
def test_a_mistake_is_refused_with_advice_and_never_simulated(
    tmp_path, monkeypatch, fields, message
):
    overlay = component(tmp_path, **fields)
    with pytest.raises(Refused, match=message):
        components.validate(overlay)
    with pytest.raises(Refused, match=message):
        sidecar_limit_cores(str(tmp_path))
    monkeypatch.setattr(components, "can_render", lambda: False)
    assert sidecar_limit_cores(str(tmp_path)) is None


def test_a_patch_that_only_reorders_the_containers_is_refused(tmp_path):
    with pytest.raises(Refused, match="changes nothing"):
        components.validate(
            component(
                tmp_path,
                patches=[patch({"name": "logger", "resources": {"requests": {"cpu": "5m"}}})],
            )
        )


def test_a_component_that_only_repeats_an_earlier_one_is_refused(tmp_path):
    component(tmp_path, patches=[patch(LIMIT)])
    with pytest.raises(Refused, match=f"(?s){tmp_path}.*changes nothing"):
        components.validate(
            Overlay(
                components=(str(project() / "manifests/mitigations/sidecar-limit"), str(tmp_path))
            )
        )


@pytest.mark.parametrize(
    ("image", "message"), [(DIGEST, "loses their digests"), ("mine", "IfNotPresent")]
)
def test_an_image_that_kind_nodes_would_have_to_pull_is_refused(tmp_path, image, message):
    with pytest.raises(Refused, match=message):
        components.require_local_images(
            component(tmp_path, patches=[patch({"name": "extra", "image": image})])
        )


def test_the_simulator_finds_a_limit_in_a_json_patch(tmp_path):
    operations = [
        {
            "op": "add",
            "path": "/spec/template/spec/containers/1/resources/limits/cpu",
            "value": "20m",
        }
    ]
    component(
        tmp_path,
        patches=[
            {"patch": json.dumps(operations), "target": {"kind": "Deployment", "name": "app"}}
        ],
    )
    assert sidecar_limit_cores(str(tmp_path)) == 0.02


@pytest.mark.parametrize("has_kubectl", [True, False])
def test_the_simulator_finds_a_plain_limit_with_and_without_kubectl(monkeypatch, has_kubectl):
    monkeypatch.setattr(components, "can_render", lambda: has_kubectl)
    assert sidecar_limit_cores("manifests/mitigations/sidecar-limit") == 0.015
