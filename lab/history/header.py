"""Validates and completes the *header* of a history, which is its first event.

The header records the experiment, the machine and the versions of the programs. Another version of
the lab may have written it, so missing settings get today's defaults.
"""

from collections.abc import Mapping
from datetime import datetime
from typing import Annotated, Any

from pydantic import AfterValidator, ValidationError

from lab.core.errors import Refused
from lab.history.experiment import LenientModel, StoredExperiment

FORMAT = 2
"""The lab writes this format of history, and upgrades the one before it."""

_SECTIONS_WITHOUT_DEFAULT = {"clusters", "neighbour", "limits", "runbook"}
"""These sections of the experiment are not added to a header that lacks them."""
_SECTIONS_KEPT_AS_WRITTEN = ("expected", "limits")


def _require_iso_date(text: str) -> str:
    datetime.fromisoformat(text)
    return text


class _Header(LenientModel):
    """Gives the types of the fields that checkers and reports use."""

    experiment: StoredExperiment
    settings: dict[str, Any] | None = None
    fixes: list[str] | None = None
    probes: list[str] | None = None
    versions: dict[str, Any] | None = None
    host: dict[str, Any] | None = None
    git: dict[str, Any] | None = None
    fidelity: list[str] | str | None = None
    started_utc: Annotated[str, AfterValidator(_require_iso_date)] | None = None


def complete_header(fields: Mapping[str, Any], name: str) -> dict[str, Any]:
    """Return the fields of a header, with defaults for what its experiment leaves out.

    Raises:
        Refused: the header is damaged, or from a newer lab. The message calls the history `name`.
    """
    header = _validate(fields, name)

    written = fields["experiment"]
    absent_sections = _SECTIONS_WITHOUT_DEFAULT - written.keys()
    experiment = header.experiment.model_dump(mode="json", exclude=absent_sections)
    for section in _SECTIONS_KEPT_AS_WRITTEN:
        if section in written:
            experiment[section] = written[section]

    return {**fields, "experiment": experiment}


def require_known_format(fields: Mapping[str, Any], what: str) -> None:
    """Refuse the first event of a history that a newer lab has written."""
    stored_format = fields.get("format", FORMAT)
    if stored_format != FORMAT:
        cause = f"it has format {stored_format}; this lab reads formats up to {FORMAT}"
        raise Refused(what, cause, "install a newer lab")


def _validate(fields: Mapping[str, Any], name: str) -> _Header:
    what = f"read {name}"
    require_known_format(fields, what)
    try:
        return _Header.model_validate(dict(fields))
    except ValidationError as error:
        raise _explain_first_problem(error, what) from error


def _explain_first_problem(error: ValidationError, what: str) -> Refused:
    problem = error.errors()[0]
    field = ".".join(map(str, problem["loc"]))

    if problem["type"] == "extra_forbidden":
        cause = f"this version of the lab does not support {field}"
        return Refused(what, cause, "install a newer lab")

    message = problem["msg"]
    if problem["type"] == "string_pattern_mismatch":
        message = f"{problem['input']!r} is not a valid name of an experiment"
    cause = f"{field} in its opening event: {message}"
    return Refused(what, cause, "restore the file, or run the experiment again")
