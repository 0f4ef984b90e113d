"""An object without a namespace is not taken for another team's object of the same name."""

import pytest

from lab.core.errors import Refused
from lab.deployments.formats.tree import ConfigEdit
from tests.support.shipper_inputs import kubernetes_object, manifests, write
from tests.support.shipper_patches import config_of, patch_of

RETRY = ConfigEdit("/config/main.yaml", "set", ("pipeline", "outputs", 0, "retry_limit"), "5")
OTHER_TEAM = [kubernetes_object("ConfigMap", namespace="web", data={"colour": "blue"})]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write(tmp_path, {"all/m.yaml": manifests(namespace="")})


@pytest.mark.parametrize("name", ["a.yaml", "z.yaml"])
def test_patch_is_the_same_as_without_the_other_object(tmp_path, name):
    alone = patch_of("all", [RETRY])
    write(tmp_path, {f"all/{name}": OTHER_TEAM})
    assert patch_of("all", [RETRY]).diff == alone.diff
    assert config_of("all").container.namespace == "shipper-agent"


def test_namespace_option_that_makes_two_objects_one_is_refused(tmp_path):
    write(tmp_path, {"all/z.yaml": OTHER_TEAM})
    with pytest.raises(Refused, match="two different objects for the ConfigMap agent"):
        patch_of("all", [RETRY], namespace="web")
