"""Tests the measurement of the offset between the local clock and the nodes' clock."""

from itertools import cycle
from types import SimpleNamespace

import pytest

from lab.adapters.clock import NodesClock, SystemClock


@pytest.mark.parametrize(("there_s", "clock_offset_s"), [(191.0, 90.0), (101.9, 0.0)])
def test_an_offset_counts_only_if_it_exceeds_half_the_round_trip(
    monkeypatch, there_s, clock_offset_s
):
    monkeypatch.setattr(
        "lab.adapters.clock.time", SimpleNamespace(time=cycle([100.0, 102.0]).__next__)
    )
    clock, before = NodesClock(lambda *_, **__: there_s), SystemClock().utc()
    assert clock.clock_offset_s == clock_offset_s <= (clock.utc() - before).total_seconds()
