"""Tests what test_bootstrap_network.py cannot: the system's certificates, and an old Python."""

import ast
import os
from pathlib import Path

import pytest

from lab.adapters import pip_and_uv
from lab.core.errors import LabError
from lab.images import wheel


@pytest.fixture
def system_bundle(tmp_path, monkeypatch):
    bundle = tmp_path / "system.pem"
    bundle.write_text("system")
    monkeypatch.setattr(pip_and_uv, "SYSTEM_CA_BUNDLES", (str(tmp_path / "missing"), str(bundle)))
    monkeypatch.setattr(pip_and_uv.sys, "platform", "linux")
    variables = {"UV_NO_CONFIG": "1", "CASCADE_LAB_CACHE": str(tmp_path), "HOME": str(tmp_path)}
    monkeypatch.setattr(os, "environ", variables | {"PIP_CONFIG_FILE": os.devnull})
    return bundle


def test_pip_and_uv_trust_the_system(system_bundle, tmp_path):
    variables = pip_and_uv.network_variables(tmp_path)
    assert variables == {"SSL_CERT_FILE": str(system_bundle), "PIP_CERT": str(system_bundle)}


def test_a_certificate_of_pip_is_added_to_those_of_the_system(system_bundle, tmp_path):
    (tmp_path / "company.pem").write_text("company")
    os.environ["REQUESTS_CA_BUNDLE"] = str(tmp_path / "company.pem")
    variables = pip_and_uv.network_variables(tmp_path)
    assert Path(variables["SSL_CERT_FILE"]).read_text().split() == ["system", "company"]


def test_on_a_mac_uv_uses_the_keychain(system_bundle, tmp_path, monkeypatch):
    monkeypatch.setattr(pip_and_uv.sys, "platform", "darwin")
    assert pip_and_uv.network_variables(tmp_path) == {"UV_SYSTEM_CERTS": "true"}


def test_a_package_for_one_step_gets_the_settings_too(tmp_path, monkeypatch):
    uv = tmp_path / "uv"
    uv.write_text('#!/bin/sh\necho "cannot use $PIP_INDEX_URL"; exit 1\n')
    uv.chmod(0o755)
    monkeypatch.setattr(wheel, "_install_command", lambda _: [str(uv)])
    monkeypatch.delenv("PIP_INDEX_URL", raising=False)
    monkeypatch.setenv("PIP_CONFIG_FILE", os.devnull)
    monkeypatch.setenv("UV_DEFAULT_INDEX", "ours=https://me:zqxj@packages.example/simple")

    with pytest.raises(LabError, match=r"cannot use https://\*\*\*@packages\.example/simple"):
        wheel.install_into_venv("one==1", tmp_path / "venv")


def test_the_file_can_run_before_the_lab_is_installed():
    source = Path(pip_and_uv.__file__).read_text()
    ast.parse(source, feature_version=(3, 8))
    assert "from lab" not in source
