"""Reads the history of a shipper test, finished or growing, into one object."""

from pathlib import Path
from typing import TypeVar

from pydantic import BaseModel, ValidationError

from lab.core.errors import Refused
from lab.history.header import FORMAT
from lab.history.history import HISTORY_FILE, Event, History
from lab.shippers import results
from lab.shippers.results import AddedRound, Exploration, LinesSample, Mark, Plan, ScenarioResult, Scrape, ShipperTest, Status

Model = TypeVar("Model", bound=BaseModel)
_END_STATUSES: dict[str, Status] = {"completed": "completed", "interrupted": "interrupted"}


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
    first, end, stage = history.first_event(results.PLAN_EVENT), history.last_event("end"), history.last_event(results.STAGE_EVENT)
    if first is None:
        raise Refused("read the shipper test", "its history has no opening event", "restore the file, or run the test again")
    if (form := first.get("format", FORMAT)) != FORMAT:
        raise Refused("read the shipper test", f"it has format {form}; this lab reads format {FORMAT}", "install a newer lab")
    lines: dict[str, list[LinesSample]] = {}
    for event in history.events_of(results.LINES_EVENT):
        sample = _parse(LinesSample, event)
        lines.setdefault(sample.scenario, []).append(sample)
    marks = [_parse(Mark, event) for event in history.events_of(results.MARK_EVENT)]
    counted = [_parse(ScenarioResult, event) for event in history.events_of(results.SCENARIO_EVENT)]
    plan, exploration = _parse(Plan, first), history.last_event(results.EXPLORATION_EVENT)
    added = [one for event in history.events_of(results.ROUND_EVENT) for one in _parse(AddedRound, event).scenarios]
    return ShipperTest(
        plan=plan.model_copy(update={"scenarios": (*plan.scenarios, *added)}),
        status=_END_STATUSES.get(end["status"], "aborted") if end else "running",
        reason=str(end.get("reason", "")) if end else "",
        stage=str(stage.get("title", "")) if stage else "",
        end_s=history.end_s,
        lines=lines,
        marks=sorted({(mark.at_s, mark.label, mark.scenarios): mark for mark in marks}.values(), key=lambda mark: mark.at_s),
        results={result.scenario: result for result in counted},
        scrapes=[_parse(Scrape, event) for event in history.events_of(results.SCRAPE_EVENT)],
        exploration=_parse(Exploration, exploration) if exploration else None,
    )


def _parse(model: type[Model], event: Event) -> Model:
    try:
        return model.model_validate({"at_s": event.at_s, **event.fields})
    except ValidationError as error:
        first = error.errors()[0]
        cause = f"{'.'.join(map(str, first['loc']))} in event {event.seq}: {first['msg']}"
        raise Refused("read the shipper test", cause, "restore the file, or run the test again") from error
