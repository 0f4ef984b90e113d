"""Exports a run as tables, in CSV or Parquet.

Both formats have the samples and the events. CSV also has the results of the verdict, such as its
links. Every table has the column `world`, which tells simulated runs from those on containers.
"""

import io
import json
from collections.abc import Iterable, Iterator, Sequence
from importlib import import_module
from typing import Any

from lab.checkers.blast_radius import ClusterResult
from lab.checkers.shippers import ShipperResult
from lab.core.errors import Refused
from lab.core.paths import package_install_command
from lab.core.spreadsheet import csv_text
from lab.report.events import describe_event
from lab.report.exports.stored import ExportedFiles, StoredRun

Row = Sequence[Any]

SERIES_COLUMNS = ("at_s", "series", "target", "value", "reason", "late", "world")
EVENT_COLUMNS = ("seq", "at_s", "kind", "cause", "what", "fields", "world")
LINK_COLUMNS = (
    "world",
    "link",
    "title",
    "status",
    "fired_at_s",
    "after",
    "lag_s",
    "peak",
    "unit",
    "recovered_at_s",
    "reason",
)
LIMIT_COLUMNS = ("world", "name", "status", "series", "value", "max", "min", "reason")
SHIPPER_COLUMNS = (
    "world",
    *(name for name in ShipperResult.model_fields if name != "missing_periods"),
)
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


def export_csv(run: StoredRun) -> ExportedFiles:
    """Return the tables as CSV files (RFC 4180). A missing value is an empty field."""
    verdict = run.verdict
    radius = verdict.evidence.blast_radius

    files = {}
    if radius:
        files["clusters.csv"] = _results_csv(run, radius.clusters, CLUSTER_COLUMNS)
    files["series.csv"] = csv_text(SERIES_COLUMNS, series_rows(run)).encode()
    files["events.csv"] = csv_text(EVENT_COLUMNS, event_rows(run)).encode()
    files["links.csv"] = _results_csv(run, verdict.links, LINK_COLUMNS)
    if verdict.limits:
        files["limits.csv"] = _results_csv(run, verdict.limits, LIMIT_COLUMNS)
    if verdict.shippers:
        files["shippers.csv"] = _results_csv(run, verdict.shippers, SHIPPER_COLUMNS)
    return files


def export_parquet(run: StoredRun) -> ExportedFiles:
    """Return `series.parquet` and `events.parquet`, with the run's experiment in their metadata.

    Raises:
        Refused: pyarrow is not installed.
    """
    try:
        pa = import_module("pyarrow")
    except ImportError as error:
        advice = package_install_command("--extra export", "pyarrow")
        raise Refused("write Parquet", "the package pyarrow is not installed", advice) from error

    metadata = {
        "experiment": json.dumps(run.experiment),
        "run": run.name,
        "world": run.world,
        "started_utc": run.started.isoformat(),
    }
    return {
        "series.parquet": _parquet_bytes(pa, SERIES_COLUMNS, metadata, series_rows(run)),
        "events.parquet": _parquet_bytes(pa, EVENT_COLUMNS, metadata, event_rows(run)),
    }


def series_rows(run: StoredRun) -> Iterator[Row]:
    """Yield a row of `SERIES_COLUMNS` per sample. A missing value is None, with its reason."""
    world = run.world
    for event in run.samples():
        reason = event.get("reason")
        is_late = bool(event.get("late"))
        yield event.at_s, event["series"], event["target"], event["value"], reason, is_late, world


def event_rows(run: StoredRun) -> Iterator[Row]:
    """Yield a row of `EVENT_COLUMNS` per event, except the kinds that hold series."""
    for event in run.history.events:
        if event.kind not in {"sample", "requests", "target_scrape"}:
            description = describe_event(event)
            fields = json.dumps(dict(event.fields), ensure_ascii=False)
            yield event.seq, event.at_s, event.kind, event.cause, description, fields, run.world


def _results_csv(run: StoredRun, results: Iterable[object], columns: Sequence[str]) -> bytes:
    """Return a row per result. The first column is the world, and the others are attributes."""
    rows = []
    for result in results:
        attributes = [getattr(result, name) for name in columns[1:]]
        rows.append((run.world, *attributes))
    return csv_text(columns, rows).encode()


def _parquet_bytes(
    pa: Any, names: Sequence[str], metadata: dict[str, str], rows: Iterable[Row]
) -> bytes:
    """Serialize the rows with the module `pa`, which is pyarrow."""
    category = pa.dictionary(pa.int32(), pa.string())
    fields = [
        pa.field(name, PARQUET_COLUMN_TYPES.get(name, category), nullable=name != names[0])
        for name in names
    ]
    schema = pa.schema(fields, metadata)

    # A table without rows still needs its columns.
    columns = list(zip(*rows, strict=True)) or [()] * len(schema)
    arrays = [pa.array(column, field.type) for column, field in zip(columns, schema, strict=True)]
    table = pa.table(arrays, schema=schema)

    sink = io.BytesIO()
    import_module("pyarrow.parquet").write_table(table, sink, compression="zstd")
    return sink.getvalue()
