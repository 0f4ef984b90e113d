"""Keeps the unit tests away from the clusters of a real run on this machine."""

import pytest

from lab.core import paths
from lab.platform.cluster import PlatformCluster


@pytest.fixture(scope="session", autouse=True)
def own_state_files(tmp_path_factory):
    """Move the marker of a run with several clusters, which every cleanup deletes, and the folder of Vault's keys, which dry runs read."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(
            paths, "CLUSTER_GROUP_MARKER", tmp_path_factory.mktemp("state") / "cluster-group"
        )
        patch.setattr(PlatformCluster, "state", tmp_path_factory.mktemp("keys"))
        yield


@pytest.fixture(autouse=True)
def crashing_checks_fail_the_test(request, monkeypatch):
    """A verdict hides the error of a check, which would also hide a bug from the tests."""

    def raise_again(error):
        raise error

    if "test_crashes" not in request.node.nodeid:
        monkeypatch.setattr("lab.checkers.crashes.describe_crash", raise_again)
        monkeypatch.setattr("lab.checkers.judge.describe_crash", raise_again)
