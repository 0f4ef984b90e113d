"""Tests the lab's folders, and the command that adds an optional package."""

import sys

import pytest

from lab.core import paths


def test_a_package_is_added_so_that_uv_keeps_it(tmp_path, monkeypatch):
    monkeypatch.setattr(paths, "PACKAGED_PROJECT_DIR", tmp_path)
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    (tmp_path / "uv-receipt.toml").touch()
    assert paths.package_install_command("--extra export", "pyarrow").startswith(
        "uv tool install --with pyarrow "
    )


@pytest.mark.parametrize(
    ("variable", "value", "folder"),
    [
        ("CASCADE_LAB_CACHE", "~/big", "/home/me/big"),
        ("CASCADE_LAB_CACHE", "/big", "/big"),
        ("XDG_CACHE_HOME", "~/big", "/home/me/big/cascade-lab"),
        ("XDG_CACHE_HOME", "", "/home/me/.cache/cascade-lab"),
    ],
)
def test_a_tilde_is_the_home_folder_as_ci_files_do_not_expand_it(
    variable, value, folder, monkeypatch
):
    monkeypatch.delenv("CASCADE_LAB_CACHE", raising=False)
    monkeypatch.setenv("HOME", "/home/me")
    monkeypatch.setenv(variable, value)
    assert str(paths.cache()) == folder
