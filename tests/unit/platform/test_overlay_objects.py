import pytest

from lab.adapters.kube import NotFound
from lab.experiments.load import load_experiment
from lab.platform import overlay_objects, overlays
from lab.platform.overlays import Overlay
from tests.support.fakes import FakeProgress

COMPONENT = (
    "apiVersion: kustomize.config.k8s.io/v1alpha1\nkind: Component\nresources: [objects.yaml]\n"
)
OBJECTS = "---\n".join(
    f"{{apiVersion: v1, kind: LimitRange, metadata: {{name: {name}, namespace: lab}}}}\n"
    for name in ("new", "old")
)
LIMITS = "/api/v1/namespaces/lab/limitranges"


@pytest.fixture
def objects(kube, monkeypatch):
    """Return the objects of the fake API by path, which now also has discovery and deletion."""
    kinds = {"/api/v1": ["LimitRange", "ConfigMap"], "/apis/apps/v1": ["DaemonSet"]}
    for root, names in kinds.items():
        kube.objects[root] = {
            "resources": [
                {"kind": kind, "name": f"{kind.lower()}s", "namespaced": True} for kind in names
            ]
        }

    def get(path):
        if path not in kube.objects:
            raise NotFound(f"GET {path}")
        return kube.objects[path]

    monkeypatch.setattr(kube, "get", get)
    monkeypatch.setattr(kube, "delete", kube.objects.pop)
    return kube.objects


@pytest.mark.needs("kubectl")
def test_a_components_objects_are_removed_unless_they_were_there_before(
    cluster, kube, objects, tmp_path
):
    (tmp_path / "limits").mkdir()
    (tmp_path / "limits/kustomization.yaml").write_text(COMPONENT)
    (tmp_path / "limits/objects.yaml").write_text(OBJECTS)
    objects[f"{LIMITS}/old"] = {}
    overlay_objects.record(cluster, Overlay(components=(str(tmp_path / "limits"),)))
    objects[f"{LIMITS}/new"] = {}

    overlay_objects.remove(FakeProgress(), cluster)
    assert [path for path in objects if path.startswith(LIMITS)] == [f"{LIMITS}/old"]
    assert kube.sets["app"]
    assert not overlays.is_applied(kube, Overlay())
    assert not overlay_objects.is_recorded(cluster)


def test_the_pods_with_a_users_shipper_are_stopped(cluster, kube, objects, monkeypatch):
    overlay = Overlay.from_experiment(
        load_experiment("cascade", ["workload.shipper=own", "workload.shipper_image=mine:1"])
    )
    assert not overlay.without_users_objects().shipper_pods
    overlay_objects.record(cluster, overlay)
    objects["/api/v1/namespaces/lab/configmaps/shippers"] = {}
    monkeypatch.setattr(kube, "pods", lambda _: kube.sets["app"])

    overlay_objects.remove(FakeProgress(), cluster)
    assert not kube.sets["app"]
    assert not [path for path in objects if path.endswith("/shippers")]
