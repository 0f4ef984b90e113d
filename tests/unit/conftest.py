"""Keeps the unit tests away from the clusters of a real run on this machine."""

import pytest

from lab.core import paths


@pytest.fixture(scope="session", autouse=True)
def own_cluster_group_marker(tmp_path_factory):
    """Move the marker of a run with several clusters, because every cleanup reads and deletes it."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(paths, "CLUSTER_GROUP_MARKER", tmp_path_factory.mktemp("state") / "cluster-group")
        yield
