"""A run measures the machine's speed where its app nodes run."""

from types import SimpleNamespace

import pytest
from machine_model import Machine

from lab.backends.kind import world as kind_world


@pytest.mark.parametrize(("is_pinned", "cores"), [("true", [0]), ("false", [])])
def test_the_speed_probe_gets_the_cores_of_the_app_nodes(start, monkeypatch, is_pinned, cores):
    monkeypatch.setattr(kind_world, "standard_probes", lambda _: [])
    monkeypatch.setattr(kind_world.KindWorld, "_context", SimpleNamespace(kube=None), raising=False)
    world = start(Machine(), f"shape.pinned={is_pinned}")

    world.probes()

    # The model pins every app node to core 0.
    assert world.sizing.speed_probe.cores == cores
