"""The lab runs a plain kubectl in place of the dispatcher of the Google Cloud SDK."""

import pytest

from lab.adapters import kubeconfig
from lab.images.tools import ensure_kubectl
from tests.support.fakes import FakeProgress


@pytest.mark.parametrize(
    ("siblings", "expected"),
    [
        ((), "bin/kubectl"),
        (("kubectl.1.9", "kubectl.1.33", "kubectl.1.27"), "sdk/kubectl.1.33"),
        (("kubectl.1.33.sha256", "kubectl.old", "kubectl-oidc"), "bin/kubectl"),
    ],
)
def test_the_newest_version_beside_a_linked_kubectl_is_used(
    tmp_path, monkeypatch, siblings, expected
):
    for folder in ("bin", "sdk"):
        (tmp_path / folder).mkdir()
    for name in ("kubectl", *siblings):
        (tmp_path / "sdk" / name).touch(0o755)
    (tmp_path / "sdk/kubectl.1.40").touch(0o644)
    (tmp_path / "bin/kubectl").symlink_to("../sdk/kubectl")
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path / "cache"))
    assert kubeconfig.kubectl() == str(ensure_kubectl(FakeProgress())) == str(tmp_path / expected)
