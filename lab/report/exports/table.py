"""Lists the formats of `lab export`.

To add a format, write its exporter in a new file, and name it in the type and in the table below.
"""

from collections.abc import Callable, Mapping
from typing import Literal

from lab.report.exports.chaostoolkit import export_chaostoolkit
from lab.report.exports.columns import export_csv, export_parquet
from lab.report.exports.images import export_png, export_svg
from lab.report.exports.junit import export_junit
from lab.report.exports.openmetrics import export_openmetrics
from lab.report.exports.stored import ExportedFiles, StoredRun

ExportFormat = Literal["junit", "openmetrics", "parquet", "csv", "chaostoolkit", "svg", "png"]

EXPORTERS_BY_FORMAT: Mapping[ExportFormat, Callable[[StoredRun], ExportedFiles]] = {
    "junit": export_junit,
    "openmetrics": export_openmetrics,
    "parquet": export_parquet,
    "csv": export_csv,
    "chaostoolkit": export_chaostoolkit,
    "svg": export_svg,
    "png": export_png,
}
