"""Reads a shipper's own metrics, to compare them with the lab's count of lost lines.

The comparison tells a team whether its monitoring would have shown a loss. To add a program, add
an entry to `METRICS`.
"""

import json
import math
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

from prometheus_client.parser import text_string_to_metric_families

_FLUENT_BIT_MESSAGES = "fluentbit_logger_logs_total"
"""This metric counts Fluent Bit's own log messages by `message_type`. A delivery that librdkafka
gives up shows only here, as a warning."""


@dataclass(frozen=True, slots=True)
class ProgramMetrics:
    """Describes the metrics of one program.

    Args:
        losses: the counters that rise when the program knows that it has dropped lines.
        warnings: the metrics that rise when the program cannot deliver, before or without a loss.
        is_json: whether the endpoint has nested JSON, in which a name is a dotted path, instead of
            Prometheus' text format.
        liveness_metric: a metric that shows that the endpoint works, if the others appear only when
            they first rise.
    """

    path: str
    losses: tuple[str, ...]
    warnings: tuple[str, ...]
    is_json: bool = False
    liveness_metric: str = ""


METRICS: Mapping[str, ProgramMetrics] = {
    "fluent-bit": ProgramMetrics(
        path="/api/v2/metrics/prometheus",
        losses=(
            "fluentbit_output_dropped_records_total",
            "fluentbit_input_long_line_skipped_total",
            "fluentbit_input_multiline_truncated_total",
        ),
        warnings=(
            "fluentbit_output_retries_total",
            "fluentbit_output_errors_total",
            "fluentbit_input_ingestion_paused",
            _FLUENT_BIT_MESSAGES,
        ),
    ),
    "otel-collector": ProgramMetrics(
        path="/metrics",
        losses=(
            "otelcol_exporter_send_failed_log_records",
            "otelcol_exporter_enqueue_failed_log_records",
        ),
        warnings=("otelcol_exporter_queue_size", "otelcol_receiver_refused_log_records"),
    ),
    "filebeat": ProgramMetrics(
        path="/stats",
        losses=("libbeat.output.events.dropped", "libbeat.pipeline.events.dropped"),
        warnings=("libbeat.output.events.failed", "libbeat.pipeline.queue.filled.events"),
        is_json=True,
    ),
    "vector": ProgramMetrics(
        path="/metrics",
        losses=("vector_component_discarded_events_total", "vector_buffer_discarded_events_total"),
        warnings=("vector_component_errors_total",),
        liveness_metric="vector_build_info",
    ),
    "fluentd": ProgramMetrics(
        path="/metrics",
        losses=(),
        warnings=("fluentd_output_status_retry_count", "fluentd_output_status_num_errors"),
    ),
}
"""The names are from each program's manual. syslog-ng has no entry, because it offers its
statistics only on a Unix socket."""


def metrics_path(program: str) -> str | None:
    """Return the path at which the program serves its metrics, or None if the lab knows none."""
    return METRICS[program].path if program in METRICS else None


def parse_metrics(program: str, text: str) -> dict[str, float]:
    """Return the program's metrics that are in `METRICS`, each summed over its labels.

    For example, two outputs of Fluent Bit with 3 and 4 errors give
    `{"fluentbit_output_errors_total": 7}`. Text that cannot be parsed is skipped.
    """
    metrics = METRICS.get(program)
    if metrics is None:
        return {}
    names = (*metrics.losses, *metrics.warnings)

    values: dict[str, float] = {}
    if metrics.liveness_metric and metrics.liveness_metric in text:
        # A rise is measured from the first scrape that has values, so these must start at zero.
        values = dict.fromkeys(names, 0.0)

    read_samples = _read_json if metrics.is_json else _read_prometheus_text
    for name, value in read_samples(text, names):
        if math.isfinite(value):
            values[name] = values.get(name, 0.0) + value
    return values


def series_selector(name: str) -> str:
    """Return an alert's selector for the series that `parse_metrics` sums under this name."""
    if name == _FLUENT_BIT_MESSAGES:
        return name + '{message_type=~"warn|error"}'
    return name


def _read_prometheus_text(text: str, names: tuple[str, ...]) -> Iterator[tuple[str, float]]:
    # Parse line by line, so that one damaged line does not hide the others.
    for line in text.splitlines():
        if line.startswith(names):
            with suppress(ValueError, IndexError):
                yield from _read_prometheus_line(line, names)


def _read_prometheus_line(line: str, names: tuple[str, ...]) -> Iterator[tuple[str, float]]:
    for family in text_string_to_metric_families(line):
        for sample in family.samples:
            # Some versions append "_total" to a counter's name.
            name = sample.name if sample.name in names else sample.name.removesuffix("_total")
            if name in names and _shows_trouble(name, sample.labels):
                yield name, sample.value


def _shows_trouble(name: str, labels: Mapping[str, str]) -> bool:
    """Return whether a series counts failures, and not routine messages or intended drops."""
    if name == _FLUENT_BIT_MESSAGES:
        return labels.get("message_type") in ("warn", "error")
    return labels.get("intentional") != "true"  # Vector marks what a filter has dropped.


def _read_json(text: str, names: tuple[str, ...]) -> Iterator[tuple[str, float]]:
    try:
        document = json.loads(text, parse_int=float)
    except (ValueError, RecursionError):
        return

    for name in names:
        value: Any = document
        for key in name.split("."):
            value = value.get(key) if isinstance(value, dict) else None
        if isinstance(value, float):
            yield name, value
