"""A wheel is installed with whichever installer the machine has."""

from pathlib import Path

import pytest

from lab.core.errors import Unavailable
from lab.images import wheel


@pytest.mark.parametrize(
    ("pip", "uv", "program"),
    [(True, None, "pip"), (False, Path("/bin/uv"), "/bin/uv"), (False, None, None)],
)
def test_a_package_is_installed_by_pip_or_uv_into_the_new_environment(
    pip, uv, program, tmp_path, monkeypatch
):
    said = []
    monkeypatch.setattr(wheel, "find_spec", lambda _: pip or None)
    monkeypatch.setattr(wheel.shell, "which", lambda _: uv)
    monkeypatch.setattr(wheel.shell, "run", lambda argv, **_: said.append(argv))
    if program is None:
        with pytest.raises(Unavailable, match="ensurepip"):
            wheel.install_into_venv("one==1", tmp_path / "venv")
        return
    wheel.install_into_venv("one==1", tmp_path / "venv")
    assert program in said[-1]
    assert said[-1][-1] == "one==1"
    assert str(tmp_path / "venv/bin/python") in said[-1]
