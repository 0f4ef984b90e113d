"""Validates the parts of a history's first event that checkers and reports use."""

from collections.abc import Mapping
from contextlib import suppress
from datetime import datetime
from typing import Annotated, Any

from pydantic import AfterValidator, ValidationError

from lab.core.errors import Refused
from lab.experiments.experiment import Experiment
from lab.experiments.fixes import is_command_of_fix, whole_platform_links
from lab.history.experiment import LenientModel, StoredExperiment

FORMAT = 1
"""The lab writes and reads this format. A history whose first event names no format has format 1."""


def _require_iso_date(text: str) -> str:
    datetime.fromisoformat(text)
    return text


class _Header(LenientModel):
    experiment: StoredExperiment
    settings: dict[str, Any] | None = None
    versions: dict[str, Any] | None = None
    host: dict[str, Any] | None = None
    git: dict[str, Any] | None = None
    fidelity: list[str] | str | None = None
    started_utc: Annotated[str, AfterValidator(_require_iso_date)] | None = None


def complete_header(fields: Mapping[str, Any], name: str) -> dict[str, Any]:
    """Return the fields of a first event, with defaults for missing ones. `name` identifies the history in messages.

    Raises:
        Refused: it is from a newer version of the lab, or damaged.
    """
    form = fields.get("format", FORMAT)
    if form != FORMAT:
        raise Refused(f"read {name}", f"it has format {form}; this lab reads format {FORMAT}", "install a newer lab")
    try:
        header = _Header.model_validate(dict(fields))
    except ValidationError as error:
        first = error.errors()[0]
        where = ".".join(map(str, first["loc"]))
        problem = f"{first['input']!r} is not a valid name of an experiment" if first["type"] == "string_pattern_mismatch" else first["msg"]
        if first["type"] == "extra_forbidden":
            raise Refused(f"read {name}", f"this version of the lab does not support {where}", "install a newer lab") from error
        raise Refused(
            f"read {name}", f"{where} in its opening event: {problem}", "restore the file, or run the experiment again"
        ) from error
    own = fields["experiment"]
    completed = header.experiment.model_dump(mode="json", exclude={"clusters", "neighbour", "limits", "runbook"} - own.keys())
    as_written = {field: own[field] for field in ("expected", "limits") if field in own}
    return {**fields, "experiment": {**completed, **as_written, **_hypothesis_of_fix(fields)}}


def _hypothesis_of_fix(fields: Mapping[str, Any]) -> dict[str, list[int]]:
    """Return the links that a fix must keep quiet. An older run of a fix has stored only those of its experiment."""
    with suppress(ValueError):  # The experiment may have a fault that this installation lacks.
        if is_command_of_fix(str(fields.get("command"))):
            return {"hypothesis_links": whole_platform_links(Experiment.model_validate(fields["experiment"]))}
    return {}
