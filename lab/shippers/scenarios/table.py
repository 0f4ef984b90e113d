"""Lists the scenarios, and arranges a selection in rounds. To add one, create a file in this folder and add it to `SCENARIOS`."""

from collections.abc import Collection, Iterable, Sequence
from difflib import get_close_matches

from lab.core.errors import Refused
from lab.shippers.scenarios.backlog import BACKLOG
from lab.shippers.scenarios.control import CONTROL
from lab.shippers.scenarios.deleted_pods import DELETED_PODS
from lab.shippers.scenarios.kill_in_outage import KILL_IN_OUTAGE
from lab.shippers.scenarios.long_lines import LONG_LINES
from lab.shippers.scenarios.outage import OUTAGE
from lab.shippers.scenarios.oversized_line import OVERSIZED_LINE
from lab.shippers.scenarios.rolling_update import ROLLING_UPDATE
from lab.shippers.scenarios.scenario import Scenario
from lab.shippers.scenarios.short_lived_pods import SHORT_LIVED_PODS
from lab.shippers.scenarios.topic_recreated import TOPIC_RECREATED
from lab.shippers.scenarios.update_in_outage import UPDATE_IN_OUTAGE

SCENARIOS = [
    CONTROL,
    ROLLING_UPDATE,
    SHORT_LIVED_PODS,
    LONG_LINES,
    OVERSIZED_LINE,
    OUTAGE,
    UPDATE_IN_OUTAGE,
    KILL_IN_OUTAGE,
    BACKLOG,
    DELETED_PODS,
    TOPIC_RECREATED,
]


def parse_names(texts: Iterable[str]) -> list[str]:
    """Return the scenarios that these texts name, each one or several with commas.

    Raises:
        Refused: there is no such scenario.
    """
    known = [scenario.name for scenario in SCENARIOS]
    names = [name.strip().lower() for text in texts for name in text.split(",")]
    for name in names:
        if name not in known:
            close = get_close_matches(name, known, 1)
            raise Refused(f"find the scenario {name!r}", f"there are {', '.join(known)}", close[0] if close else "lab shipper scenarios")
    return [name for name in known if name in names]


def select_scenarios(names: Collection[str], *, quick: bool) -> list[Scenario]:
    """Return the named scenarios, together with the quick ones if `quick` is set. Without either, return all."""
    return [scenario for scenario in SCENARIOS if scenario.name in names or (scenario.quick if quick else not names)]


def arrange_rounds(scenarios: Sequence[Scenario], nodes: int) -> list[list[Scenario]]:
    """Group the scenarios that can run at the same time, one on each node. Those that disturb the shippers most come last."""
    rounds = []
    for kafka, size in (("up", nodes), ("away", nodes), ("changed", 1)):
        alike = [scenario for scenario in scenarios if scenario.kafka == kafka]
        rounds += [alike[first : first + size] for first in range(0, len(alike), size)]
    return rounds
