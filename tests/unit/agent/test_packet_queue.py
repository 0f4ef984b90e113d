"""Tests what becomes of queued packets, with a fake of the kernel's queue. tests/cluster/test_slow_paths.py uses the real one."""

import pytest

from lab.agent import packet_queue
from lab.agent.packet_queue import ACCEPT, DROP, Delay


class Kernel:
    def __init__(self):
        self.now_s = 0.0
        self.queued = {}
        self.passed = []
        self.dropped = []

    def decide(self, verdict, packet, *, and_earlier=False):
        for one in [one for one in self.queued if one == packet or (and_earlier and one < packet)]:
            {ACCEPT: self.passed, DROP: self.dropped}[verdict].append(
                (one, self.now_s - self.queued.pop(one))
            )


def sent(packets, delay_s, jitter_s=0.0, loss_ratio=0.0, seed=1):
    """Send a packet each millisecond, and wait for the last one."""
    kernel = Kernel()
    delay = Delay(kernel, delay_s, jitter_s, loss_ratio, seed)
    for tick in range(len(packets) + 1000):
        kernel.now_s = tick / 1000
        if tick < len(packets):
            kernel.queued[packets[tick]] = kernel.now_s
            delay.admit(packets[tick], kernel.now_s)
        delay.release(kernel.now_s)
    assert not kernel.queued
    return kernel, delay.counters


def test_each_packet_is_held_for_the_delay_and_the_time_is_measured():
    kernel, counters = sent(range(1, 501), 0.05)
    assert [held_s for _, held_s in kernel.passed] == pytest.approx([0.05] * 500, abs=0.0011)
    assert counters == {
        "held": 500,
        "dropped": 0,
        "not_held": 0,
        "held_s": pytest.approx(sum(held_s for _, held_s in kernel.passed)),
    }


def test_jitter_keeps_the_order_and_about_the_mean():
    kernel, counters = sent(range(1, 30_001), 0.05, jitter_s=0.02)
    packets, held_s = zip(*kernel.passed, strict=True)
    assert list(packets) == sorted(packets)
    assert 0.03 <= min(held_s) < 0.035
    assert 0.065 < max(held_s) <= 0.071
    assert counters["held_s"] / counters["held"] == pytest.approx(0.05, rel=0.1)


@pytest.mark.parametrize("loss_ratio", [0.05, 1])
def test_the_share_of_dropped_packets_follows_the_setting_and_the_seed(loss_ratio):
    kernel, counters = sent(range(1, 10_001), 0.01, loss_ratio=loss_ratio)
    assert (
        counters["dropped"] == len(kernel.dropped) == pytest.approx(10_000 * loss_ratio, rel=0.15)
    )
    assert kernel.dropped == sent(range(1, 10_001), 0.01, loss_ratio=loss_ratio)[0].dropped


def test_packets_that_cannot_be_held_pass_and_are_counted(monkeypatch):
    monkeypatch.setattr(packet_queue, "HELD_PACKETS_MAX", 10)
    kernel, counters = sent([*range(1, 16), 19], 0.5)
    assert (counters["held"], counters["not_held"], kernel.dropped) == (10, 6 + 3, [])
