"""The required disk space depends on how the images are obtained and on how many are missing."""

from types import SimpleNamespace

import pytest

from lab.core.errors import Refused
from lab.images import needs
from lab.images.needs import require_disk_space


def test_compiling_kubernetes_requires_more_disk_while_images_are_missing(monkeypatch):
    monkeypatch.setattr(
        needs.shutil, "disk_usage", lambda _: SimpleNamespace(free=needs.DISK_BYTES["build"])
    )
    require_disk_space("build", missing=1.0)
    require_disk_space("compile", missing=0.0)
    with pytest.raises(Refused, match=r"(?s)GiB are free.*lab images pull"):
        require_disk_space("compile", missing=1.0)
