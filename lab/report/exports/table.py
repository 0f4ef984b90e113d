"""Lists the export formats. To add one, add its file and a line here."""

from collections.abc import Callable, Mapping
from typing import Literal

from lab.report.exports.chaostoolkit import chaostoolkit
from lab.report.exports.columns import csv_files, parquet
from lab.report.exports.junit import junit
from lab.report.exports.openmetrics import openmetrics
from lab.report.exports.stored import Files, StoredRun

Format = Literal["junit", "openmetrics", "parquet", "csv", "chaostoolkit"]

FORMATS: Mapping[Format, Callable[[StoredRun], Files]] = {
    "junit": junit,
    "openmetrics": openmetrics,
    "parquet": parquet,
    "csv": csv_files,
    "chaostoolkit": chaostoolkit,
}
