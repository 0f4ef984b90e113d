"""Writes the history of a made-up shipper test."""

from pathlib import Path

from lab.history.history import HISTORY_FILE, HistoryWriter
from lab.shippers.results import (
    Count,
    Plan,
    PlannedAdvice,
    PlannedFix,
    PlannedScenario,
    PlannedShipper,
    Proof,
    ShipperOutcome,
)
from tests.support.fakes import FakeClock

WRITTEN = 1000
FIXES = (
    PlannedFix(
        name="wait",
        scenarios=("outage",),
        cause="It gives up.",
        lines="output kafka: rdkafka.message.timeout.ms 0\n",
    ),
    PlannedFix(
        name="offsets",
        scenarios=("rolling-update",),
        cause="It forgets.",
        choices=("root",),
        lines="input tail: db /state/db\n",
    ),
    PlannedFix(
        name="unknown-topic", scenarios=("topic-recreated",), cause="It discards its queue."
    ),
)
FLUENT_BIT = PlannedShipper(
    name="fluent-bit",
    program="fluent-bit",
    kind="chart",
    topics=("logs",),
    has_metrics=True,
    left_out=("ServiceMonitor fluent-bit",),
    advice=PlannedAdvice(command="lab shipper fix ./chart -f values.yaml", fixes=FIXES),
)


def outcome(*, happened=True, **counts):
    """Return an outcome in which all lines arrived whole, except those in `counts`."""
    elsewhere = sum(
        counts.get(name, 0) for name in ("cut", "filtered", "lost", "never_arrived", "excused")
    )
    proof = Proof(
        happened=happened,
        evidence="Kafka did not answer for 40 s" if happened else "Kafka kept answering",
    )
    return ShipperOutcome(
        count=Count(written=WRITTEN, whole=WRITTEN - elsewhere, **counts),
        proof=proof,
        log_tail="<b>timed out</b>",
    )


HARDER = {
    "short-lived-pods": {"worst_case": "The lab removes logs early.", "needs_speed": True},
    "deleted-pods": {"worst_case": "The lab removes logs early."},
    "backlog": {"worst_case": "The lab rotates the log often.", "needs_speed": True},
}
"""The lab makes these scenarios harder than they usually are."""


def store(
    folder: Path,
    outcomes,
    *,
    shippers=(FLUENT_BIT,),
    accepted=(),
    saturation="",
    scrapes=(),
    status="completed",
) -> Path:
    """Store a test whose scenarios take 100 s each, with an outage from 20 s to 60 s.

    `outcomes` has a list for each scenario, with the outcome of each shipper. The list is empty for a scenario that never began.
    """
    folder.mkdir(exist_ok=True)
    scenarios = [
        PlannedScenario(name=name, title=f"This is {name}", round=place + 1, **HARDER.get(name, {}))
        for place, name in enumerate(outcomes)
    ]
    plan = Plan(
        shippers=shippers,
        scenarios=scenarios,
        accepted=accepted,
        command="lab shipper test x",
        started_utc="2026-01-01T12:00:00Z",
    )
    writer = HistoryWriter(folder / HISTORY_FILE, FakeClock())
    writer.append("shipper_test", at_s=0.0, **plan.model_dump(mode="json"))
    for place, (name, results) in enumerate(outcomes.items()):
        if results:
            by_shipper = {
                shipper.name: result for shipper, result in zip(shippers, results, strict=True)
            }
            _append_scenario(writer, name, 100.0 * place, by_shipper, saturation)
    end_s = 100.0 * len(outcomes)
    for scenario, process, values in scrapes:
        writer.append(
            "scrape",
            at_s=end_s,
            scenario=scenario,
            shipper=shippers[0].name,
            process=process,
            values=values,
        )
    if status != "running":
        writer.append(
            "end", at_s=end_s, status=status, reason="" if status == "completed" else "Ctrl-C"
        )
    writer.close()
    return folder


def _append_scenario(writer, name, began_s, results, saturation):
    writer.append("stage", at_s=began_s, title=f"Running {name}")
    for second in range(0, 101, 5):
        written = WRITTEN * min(second, 80) // 80
        reached = WRITTEN // 4 if 20 <= second < 70 else written
        arrived = {shipper: min(reached, result.count.whole) for shipper, result in results.items()}
        writer.append(
            "lines", at_s=began_s + second, scenario=name, written=written, arrived=arrived
        )
        if second in {20, 60}:
            until = {"until_s": began_s + 60} if second == 60 else {}
            writer.append(
                "mark", at_s=began_s + 20, label="Kafka away", scenarios=[name], lasts=True, **until
            )
        if second == 25:
            writer.append("mark", at_s=began_s + second, label="Shipper killed", scenarios=[name])
    dumped = {shipper: result.model_dump(mode="json") for shipper, result in results.items()}
    writer.append(
        "scenario",
        at_s=began_s + 100,
        scenario=name,
        began_s=began_s,
        waited_s=20,
        saturation=saturation,
        shippers=dumped,
    )
