"""Warns of the losses that are known from production, and that no scenario of a test shows.

A *scenario* is one step of the test, such as an outage. A config with such a loss can pass them
all, so the user is told beforehand what a pass does not prove.
"""

import re
from collections.abc import Iterator

from lab.logs.inputs.found_shipper import FoundShipper
from lab.logs.inputs.log_access import settings_text

_LABEL_CLASH = (
    "If one pod has the label `app` and another `app.kubernetes.io/name`, the index rejects the "
    "lines of one of them, unless your index template prevents it."
)
# Fluent Bit adds the pods' labels with `Name kubernetes`, unless that filter has `Labels Off`.
_KUBERNETES_FILTER = re.compile(r"(?i)\bname\W+kubernetes\b(?![_.])")
_LABELS_OFF = re.compile(r"(?i)\blabels\W+(?:off|false)\b")
_REMOVES_LABELS = re.compile(
    r"(?im)\bremove(?:_keys?|_wildcard)?:?[ \t](?:.*,)?[ \t$.\[\"']*"
    r"kubernetes(?:[.\[\]\"']+labels)?[ \t\]\"']*(?:,|$)"
)
"""This matches `Remove kubernetes` or `remove_keys stream,$.kubernetes.labels`."""
_RETRY_LIMIT = re.compile(r"\bmax_(?:backoff_)?retries\s*[:=]\s*\"?([0-9]{1,9})")  # max_retries: 5
_DEFAULT_RETRY_LIMIT = 10  # Alloy and Promtail have the same default.


def known_losses(shipper: FoundShipper) -> Iterator[str]:
    """Yield a warning for each loss that this config has in production."""
    text = settings_text(shipper.container)
    kinds = {output.kind for output in shipper.settings.http_outputs}
    if "opensearch" in kinds:
        yield from _rejections_by_index(shipper, text)
    if "loki" in kinds and shipper.title in ("Alloy", "Promtail"):
        yield from _drops_after_retries(shipper.title, text)


def unmeasured_costs(shipper: FoundShipper) -> Iterator[str]:
    """Yield a sentence for each cost of this program that the test's report omits."""
    if shipper.program in ("vector", "filebeat"):
        yield (
            "The disk cost omits rotated and deleted logs that the shipper holds open. "
            "In a long outage these can fill the node's disk."
        )


def _rejections_by_index(shipper: FoundShipper, text: str) -> Iterator[str]:
    if locations := _where_turned_off(shipper, "Suppress_Type_Name"):
        yield (
            f"Suppress_Type_Name is off ({locations}), so Elasticsearch 8 and OpenSearch 2 reject "
            "every line. The lab's server ignores `_type`, so the test does not show this. "
            "Turn it on; it needs Fluent Bit 1.7.2 or later."
        )

    locations = _where_turned_off(shipper, "Replace_Dots")
    adds_labels = _KUBERNETES_FILTER.search(text) and not _LABELS_OFF.search(text)
    if locations and adds_labels and not _REMOVES_LABELS.search(text):
        yield (
            f"Replace_Dots is off ({locations}). {_LABEL_CLASH} No scenario shows this. Turn it on."
        )

    if _keeps_dotted_labels(shipper, text):
        yield (
            "The config sends the pods' labels with their dots. "
            f"{_LABEL_CLASH} No scenario shows this."
        )


def _where_turned_off(shipper: FoundShipper, setting: str) -> str:
    """Return the file and line of each output of Fluent Bit in which a setting is off."""
    return "; ".join(name.where for name in shipper.settings.bulk_settings_off if name == setting)


def _keeps_dotted_labels(shipper: FoundShipper, text: str) -> bool:
    """Return whether Fluentd, or another program, sends label keys without replacing the dots."""
    if shipper.program != "fluentd":
        return shipper.settings.indexes_pod_labels
    is_handled = re.search(r"de_?dot|skip_labels\s+true", text) or _REMOVES_LABELS.search(text)
    return "kubernetes_metadata" in text and not is_handled


def _drops_after_retries(program: str, text: str) -> Iterator[str]:
    limits = [int(limit) for limit in _RETRY_LIMIT.findall(text)] or [_DEFAULT_RETRY_LIMIT]
    finite_limits = [limit for limit in limits if limit != 0]  # With 0, it retries forever.
    if not finite_limits:
        return

    lowest = min(finite_limits)
    retries = f"{lowest} retries"
    if lowest == _DEFAULT_RETRY_LIMIT:
        retries += ", which take about 510 s by default"
    yield (
        f"{program} drops a batch after {retries}. The scenario `outage` may end before that, "
        "so a pass says nothing about a longer outage."
    )
