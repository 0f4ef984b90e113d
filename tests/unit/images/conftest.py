import pytest

from lab.images import golang, nodes


@pytest.fixture(autouse=True)
def empty_cache_and_no_tools(tmp_path, monkeypatch):
    monkeypatch.setenv("CASCADE_LAB_CACHE", str(tmp_path))
    monkeypatch.setattr(golang, "toolchain_version", lambda: "go1.26.0")
    monkeypatch.setattr(golang, "ensure_toolchain", lambda progress: None)
    monkeypatch.setattr(nodes, "remove_build_leftovers", lambda: None)
