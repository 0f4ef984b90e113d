"""Reads the history of a shipper test, finished or growing, into one object.

`lab.shippers.results` defines the events, and the `ShipperTest` that collects them.
"""

from pathlib import Path
from typing import TypeVar

from pydantic import BaseModel, ValidationError

from lab.core.errors import Refused
from lab.history.header import require_known_format
from lab.history.history import HISTORY_FILE, Event, History
from lab.shippers import results
from lab.shippers.results import LinesSample, Mark, Plan, ShipperTest, Status

Model = TypeVar("Model", bound=BaseModel)

_ACTION = "read the shipper test"
_RESTORE_ADVICE = "restore the file, or run the test again"


def read_shipper_test(folder: Path) -> ShipperTest:
    """Read the shipper test in this folder.

    Raises:
        Refused: its history is missing or damaged.
    """
    return shipper_test_of(History.read(folder / HISTORY_FILE))


def shipper_test_of(history: History) -> ShipperTest:
    """Return the shipper test that the events describe so far.

    Raises:
        Refused: an event is damaged, or the history is not that of a shipper test.
    """
    opening = _checked_plan_event(history)

    lines: dict[str, list[LinesSample]] = {}
    for sample in _parse_all(LinesSample, history, results.LINES_EVENT):
        lines.setdefault(sample.scenario, []).append(sample)
    marks = _parse_all(Mark, history, results.MARK_EVENT)
    scenario_results = _parse_all(results.ScenarioResult, history, results.SCENARIO_EVENT)

    end = history.last_event("end")
    stage = history.last_event(results.STAGE_EVENT)
    exploration = history.last_event(results.EXPLORATION_EVENT)
    return ShipperTest(
        plan=_with_added_rounds(_parse(Plan, opening), history),
        status=_status(end),
        reason=_text_field(end, "reason"),
        stage=_text_field(stage, "title"),
        end_s=history.end_s,
        lines=lines,
        marks=_latest_marks(marks),
        results={result.scenario: result for result in scenario_results},
        scrapes=_parse_all(results.Scrape, history, results.SCRAPE_EVENT),
        exploration=_parse(results.Exploration, exploration) if exploration else None,
    )


def _checked_plan_event(history: History) -> Event:
    opening = history.first_event(results.PLAN_EVENT)
    if opening is None:
        raise Refused(_ACTION, "its history has no opening event", _RESTORE_ADVICE)

    require_known_format(opening.fields, _ACTION)
    return opening


def _with_added_rounds(plan: Plan, history: History) -> Plan:
    """Add the scenarios that `--explore` has proposed during the test."""
    scenarios = list(plan.scenarios)
    for added_round in _parse_all(results.AddedRound, history, results.ROUND_EVENT):
        scenarios += added_round.scenarios
    return plan.model_copy(update={"scenarios": tuple(scenarios)})


def _status(end: Event | None) -> Status:
    if end is None:
        return "running"
    status: Status = end["status"]
    return status if status in ("completed", "interrupted") else "aborted"


def _text_field(event: Event | None, name: str) -> str:
    return str(event.get(name, "")) if event else ""


def _latest_marks(marks: list[Mark]) -> list[Mark]:
    """Sort the marks by time. A period is stored twice, and the copy with its end is kept."""
    latest = {(mark.at_s, mark.label, mark.scenarios): mark for mark in marks}
    return sorted(latest.values(), key=lambda mark: mark.at_s)


def _parse_all(model: type[Model], history: History, kind: str) -> list[Model]:
    return [_parse(model, event) for event in history.events_of(kind)]


def _parse(model: type[Model], event: Event) -> Model:
    try:
        return model.model_validate({"at_s": event.at_s, **event.fields})
    except ValidationError as error:
        first_error = error.errors()[0]
        field = ".".join(map(str, first_error["loc"]))
        cause = f"{field} in event {event.seq}: {first_error['msg']}"
        raise Refused(_ACTION, cause, _RESTORE_ADVICE) from error
