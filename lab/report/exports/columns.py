"""Exports samples, events and links as CSV and Parquet tables."""

import io
import json
from collections.abc import Iterable, Sequence
from importlib import import_module
from typing import Any

from lab.checkers.blast_radius import ClusterResult
from lab.checkers.shippers import ShipperResult
from lab.core.errors import Refused
from lab.core.paths import package_install_command
from lab.core.spreadsheet import csv_text
from lab.report.events import describe_event
from lab.report.exports.stored import ExportedFiles, StoredRun

SERIES_COLUMNS = ("at_s", "series", "target", "value", "reason", "late", "world")
EVENT_COLUMNS = ("seq", "at_s", "kind", "cause", "what", "fields", "world")
LINK_COLUMNS = ("world", "link", "title", "status", "fired_at_s", "after", "lag_s", "peak", "unit", "recovered_at_s", "reason")

LIMIT_COLUMNS = ("world", "name", "status", "series", "value", "max", "min", "reason")
SHIPPER_COLUMNS = ("world", *(name for name in ShipperResult.model_fields if name != "missing_periods"))
CLUSTER_COLUMNS = ("world", *(name for name in ClusterResult.model_fields if name != "pod_results"))

PARQUET_COLUMN_TYPES = {
    "at_s": "float64",
    "value": "float64",
    "late": "bool",
    "seq": "int64",
    "cause": "int64",
    "what": "string",
    "fields": "string",
}
"""These Parquet columns have their own type; all others are dictionary-encoded strings."""


def series_rows(run: StoredRun) -> Iterable[Sequence[Any]]:
    """Yield one row (`SERIES_COLUMNS`) per sample. A missing value is None, with its reason."""
    for event in run.samples():
        yield event.at_s, event["series"], event["target"], event["value"], event.get("reason"), bool(event.get("late")), run.world


def event_rows(run: StoredRun) -> Iterable[Sequence[Any]]:
    """Yield one row (`EVENT_COLUMNS`) per event other than samples and requests, which are series; `fields` is JSON."""
    for event in run.history.events:
        if event.kind not in {"sample", "requests"}:
            fields = json.dumps(dict(event.fields), ensure_ascii=False)
            yield event.seq, event.at_s, event.kind, event.cause, describe_event(event), fields, run.world


def _result_rows(run: StoredRun, results: Iterable[object], names: Sequence[str]) -> Iterable[Sequence[Any]]:
    return ((run.world, *(getattr(result, name) for name in names[1:])) for result in results)


def export_csv(run: StoredRun) -> ExportedFiles:
    """Return the tables as CSV files (RFC 4180). A missing value is an empty field."""
    radius = run.verdict.evidence.blast_radius
    return {
        **({"clusters.csv": _csv_bytes(CLUSTER_COLUMNS, _result_rows(run, radius.clusters, CLUSTER_COLUMNS))} if radius else {}),
        "series.csv": _csv_bytes(SERIES_COLUMNS, series_rows(run)),
        "events.csv": _csv_bytes(EVENT_COLUMNS, event_rows(run)),
        "links.csv": _csv_bytes(LINK_COLUMNS, _result_rows(run, run.verdict.links, LINK_COLUMNS)),
        **({"limits.csv": _csv_bytes(LIMIT_COLUMNS, _result_rows(run, run.verdict.limits, LIMIT_COLUMNS))} if run.verdict.limits else {}),
        **(
            {"shippers.csv": _csv_bytes(SHIPPER_COLUMNS, _result_rows(run, run.verdict.shippers, SHIPPER_COLUMNS))}
            if run.verdict.shippers
            else {}
        ),
    }


def export_parquet(run: StoredRun) -> ExportedFiles:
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
        "series.parquet": _parquet_bytes(pa, SERIES_COLUMNS, metadata, series_rows(run)),
        "events.parquet": _parquet_bytes(pa, EVENT_COLUMNS, metadata, event_rows(run)),
    }


def _csv_bytes(names: Sequence[str], rows: Iterable[Sequence[Any]]) -> bytes:
    return csv_text(names, rows).encode()


def _parquet_bytes(pa: Any, names: Sequence[str], metadata: dict[str, str], rows: Iterable[Sequence[Any]]) -> bytes:
    category = pa.dictionary(pa.int32(), pa.string())
    schema = pa.schema([pa.field(name, PARQUET_COLUMN_TYPES.get(name, category), nullable=name != names[0]) for name in names], metadata)
    columns = list(zip(*rows, strict=True)) or [()] * len(schema)
    table = pa.table([pa.array(column, field.type) for column, field in zip(columns, schema, strict=True)], schema=schema)
    sink = io.BytesIO()
    import_module("pyarrow.parquet").write_table(table, sink, compression="zstd")
    return sink.getvalue()
