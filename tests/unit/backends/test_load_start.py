"""Tests that the blocking queries are opened no faster than the machine can take them."""

import pytest

from lab.backends.kind import load_start, prepare
from lab.experiments.load import load_experiment
from tests.support.fakes import FakeClock, FakeProgress


class Machine:
    """Models two cores, of which `spare_share(seconds)` is left for opening queries at 3 ms each. It is also the load generator."""

    def __init__(self, spare_share):
        self.clock, self.spare_share = FakeClock(), spare_share
        self.elapsed_s = self.work_s = self.busy_s = self.busy_s_max = self.queries = 0

    def limit_queries(self, number):
        self.work_s, self.queries = self.work_s + 0.003 * (number - self.queries), number

    start_watchers = limit_queries

    def spare_cpu_share(self, window_s):
        spare_s = 2 * window_s * self.spare_share(self.elapsed_s)
        idle_s, self.work_s = max(0, spare_s - self.work_s), max(0, self.work_s - spare_s)
        self.busy_s = 0 if idle_s else self.busy_s + window_s
        self.busy_s_max, self.elapsed_s = (
            max(self.busy_s_max, self.busy_s),
            self.elapsed_s + window_s,
        )
        self.clock.sleep(window_s)
        return idle_s / (2 * window_s)


@pytest.mark.parametrize(("spare_share", "allowed_s"), [(0.6, 11), (0.2, 35), (0.1, 65)])
def test_opening_the_queries_never_saturates_the_machine_for_a_lease_interval(
    spare_share, allowed_s
):
    machine = Machine(lambda _: spare_share)
    load_start.open_queries(FakeProgress(), machine, machine, 2050)
    assert machine.queries == 2050
    assert machine.busy_s_max < 2
    assert machine.elapsed_s <= allowed_s


def test_the_queries_are_open_before_the_kubelets_can_starve():
    titles = "\n".join(step.title for step in prepare.steps_for(load_experiment("rehearsal")))
    assert titles.index("blocking queries") < titles.index("one core")
