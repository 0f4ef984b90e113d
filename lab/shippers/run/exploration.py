"""Runs the rounds of `--explore`."""

from lab.shippers import results
from lab.shippers.run.rounds import Rounds
from lab.shippers.scenarios.search import Search


def explore(rounds: Rounds, search: Search, limit_s: float) -> None:
    """Run what the search proposes, each round with new shippers, and record its state after each round."""
    clock = rounds.cluster.clock
    deadline_s = clock.now_s() + limit_s
    while scenarios := search.next_round(deadline_s - clock.now_s()):
        search.report(
            {
                result.scenario: [name for name, outcome in result.shippers.items() if outcome.count.is_certain_loss]
                for result in rounds.run_added(scenarios)
            }
        )
        rounds.recorder.record(results.EXPLORATION_EVENT, **search.result().model_dump(mode="json"))
