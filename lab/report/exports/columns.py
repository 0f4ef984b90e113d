"""Exports samples, events and links as CSV and Parquet tables."""

import csv
import io
import json
from collections.abc import Iterable, Sequence
from importlib import import_module
from typing import Any

from lab.checkers.shippers import ShipperResult
from lab.core.errors import Refused
from lab.core.paths import package_install_command
from lab.report.events import describe
from lab.report.exports.stored import Files, StoredRun

SERIES = ("at_s", "series", "target", "value", "reason", "late", "world")
EVENTS = ("seq", "at_s", "kind", "cause", "what", "fields", "world")
LINKS = ("world", "link", "title", "status", "fired_at_s", "after", "lag_s", "peak", "unit", "recovered_at_s", "reason")

LIMITS = ("world", "name", "status", "series", "value", "max", "min", "reason")
SHIPPERS = ("world", *(name for name in ShipperResult.model_fields if name != "missing_periods"))

TYPES = {"at_s": "float64", "value": "float64", "late": "bool", "seq": "int64", "cause": "int64", "what": "string", "fields": "string"}
"""These Parquet columns have their own type; all others are dictionary-encoded strings."""


def series_rows(run: StoredRun) -> Iterable[Sequence[Any]]:
    """Yield one row (`SERIES`) per sample. A missing value is None, with its reason."""
    for event in run.samples():
        yield event.at_s, event["series"], event["target"], event["value"], event.get("reason"), bool(event.get("late")), run.world


def event_rows(run: StoredRun) -> Iterable[Sequence[Any]]:
    """Yield one row (`EVENTS`) per event other than samples and requests, which are series; `fields` is JSON."""
    for event in run.history.events:
        if event.kind not in {"sample", "requests"}:
            yield (
                event.seq,
                event.at_s,
                event.kind,
                event.cause,
                describe(event),
                json.dumps(dict(event.fields), ensure_ascii=False),
                run.world,
            )


def _result_rows(run: StoredRun, results: Iterable[object], names: Sequence[str]) -> Iterable[Sequence[Any]]:
    return ((run.world, *(getattr(result, name) for name in names[1:])) for result in results)


def csv_files(run: StoredRun) -> Files:
    """Return the tables as CSV files (RFC 4180). A missing value is an empty field."""
    return {
        "series.csv": _csv(SERIES, series_rows(run)),
        "events.csv": _csv(EVENTS, event_rows(run)),
        "links.csv": _csv(LINKS, _result_rows(run, run.verdict.links, LINKS)),
        **({"limits.csv": _csv(LIMITS, _result_rows(run, run.verdict.limits, LIMITS))} if run.verdict.limits else {}),
        **({"shippers.csv": _csv(SHIPPERS, _result_rows(run, run.verdict.shippers, SHIPPERS))} if run.verdict.shippers else {}),
    }


def parquet(run: StoredRun) -> Files:
    """Return `series.parquet` and `events.parquet`. The run's experiment and start are in the files' metadata.

    Raises:
        Refused: pyarrow is not installed.
    """
    try:
        pa = import_module("pyarrow")
    except ImportError as error:
        raise Refused(
            "write Parquet", "the package pyarrow is not installed", package_install_command("--extra export", "pyarrow")
        ) from error
    metadata = {"experiment": json.dumps(run.experiment), "run": run.name, "world": run.world, "started_utc": run.started.isoformat()}
    return {
        "series.parquet": _parquet(pa, SERIES, metadata, series_rows(run)),
        "events.parquet": _parquet(pa, EVENTS, metadata, event_rows(run)),
    }


def _csv(names: Sequence[str], rows: Iterable[Sequence[Any]]) -> bytes:
    text = io.StringIO(newline="")
    writer = csv.writer(text)
    writer.writerow(names)
    writer.writerows(rows)
    return text.getvalue().encode()


def _parquet(pa: Any, names: Sequence[str], metadata: dict[str, str], rows: Iterable[Sequence[Any]]) -> bytes:
    category = pa.dictionary(pa.int32(), pa.string())
    schema = pa.schema([pa.field(name, TYPES.get(name, category), nullable=name != names[0]) for name in names], metadata)
    columns = list(zip(*rows, strict=True)) or [()] * len(schema)
    table = pa.table([pa.array(column, field.type) for column, field in zip(columns, schema, strict=True)], schema=schema)
    sink = io.BytesIO()
    import_module("pyarrow.parquet").write_table(table, sink, compression="zstd")
    return sink.getvalue()
