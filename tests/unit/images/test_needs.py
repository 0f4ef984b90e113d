"""The required disk space depends on how the images are obtained and on how many are missing."""

from types import SimpleNamespace

import pytest

from lab.core.errors import Refused
from lab.images import needs
from lab.images.needs import need_disk


def test_compiling_kubernetes_requires_more_disk_while_images_are_missing(monkeypatch):
    monkeypatch.setattr(needs.shutil, "disk_usage", lambda _: SimpleNamespace(free=needs.NEEDS["build"].disk_bytes))
    need_disk("build", missing=1.0)
    need_disk("compile", missing=0.0)
    with pytest.raises(Refused, match=r"(?s)GiB are free.*lab images pull"):
        need_disk("compile", missing=1.0)
