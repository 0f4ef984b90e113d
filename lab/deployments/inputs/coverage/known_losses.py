"""Warns of the losses that are known from production, and that no scenario of a test shows.

A *scenario* is one step of the test, such as an outage. A config with such a loss can pass them
all, so the user is told beforehand what a pass does not prove. The same goes for costs that the
report does not measure.
"""

import re
from collections.abc import Iterator

from lab.deployments.inputs.discovery.found_shipper import FoundShipper
from lab.deployments.inputs.discovery.log_access import settings_text

_LABEL_CLASH = (
    "If one pod has the label `app` and another `app.kubernetes.io/name`, the index rejects the "
    "lines of one of them, unless your index template prevents it."
)
# Fluent Bit adds the pods' labels with `Name kubernetes`, unless that filter has `Labels Off`.
_KUBERNETES_FILTER = re.compile(r"(?i)\bname\W+kubernetes\b(?![_.])")
_LABELS_OFF = re.compile(r"(?i)\blabels\W+(?:off|false)\b")
_REMOVES_LABELS = re.compile(
    r"(?im)\bremove(?:_keys?|_wildcard)?:?[ \t]"  # The setting
    r"(?:.*,)?"  # Earlier entries of its list
    r"[ \t$.\[\"']*kubernetes"  # The key, also as `$.kubernetes` or `$['kubernetes']`
    r"(?:[.\[\]\"']+labels)?"  # All of it, or only `.labels`
    r"[ \t\]\"']*(?:,|$)"  # The end of the entry
)
"""This matches `Remove kubernetes` or `remove_keys stream,$.kubernetes.labels`."""
_FLUENTD_HANDLES_DOTS = re.compile(r"de_?dot|skip_labels\s+true")
_RETRY_LIMIT = re.compile(r"\bmax_(?:backoff_)?retries\s*[:=]\s*\"?([0-9]{1,9})")  # max_retries: 5
_DEFAULT_RETRY_LIMIT = 10  # Alloy and Promtail have the same default.


def known_losses(shipper: FoundShipper) -> Iterator[str]:
    """Yield a warning for each loss that this config has in production."""
    text = settings_text(shipper.container)
    kinds = {output.kind for output in shipper.settings.http_outputs}
    if "opensearch" in kinds:
        yield from _fluent_bit_sends_type(shipper)
        yield from _fluent_bit_keeps_dots(shipper, text)
        yield from _others_keep_dots(shipper, text)

    # These two have no parser, so they are known only by their titles.
    if "loki" in kinds and shipper.title in ("Alloy", "Promtail"):
        yield from _drops_after_retries(shipper.title, text)


def unmeasured_costs(shipper: FoundShipper) -> Iterator[str]:
    """Yield a sentence for each cost of this program that the test's report omits."""
    if shipper.program in ("vector", "filebeat"):
        yield (
            "The disk cost omits rotated and deleted logs that the shipper holds open. "
            "In a long outage these can fill the node's disk."
        )


def _fluent_bit_sends_type(shipper: FoundShipper) -> Iterator[str]:
    if locations := _where_turned_off(shipper, "Suppress_Type_Name"):
        yield (
            f"Suppress_Type_Name is off ({locations}), so Elasticsearch 8 and OpenSearch 2 reject "
            "every line. The lab's server ignores `_type`, so the test does not show this. "
            "Turn it on; it needs Fluent Bit 1.7.2 or later."
        )


def _fluent_bit_keeps_dots(shipper: FoundShipper, text: str) -> Iterator[str]:
    locations = _where_turned_off(shipper, "Replace_Dots")
    adds_labels = _KUBERNETES_FILTER.search(text) and not _LABELS_OFF.search(text)
    if locations and adds_labels and not _REMOVES_LABELS.search(text):
        yield (
            f"Replace_Dots is off ({locations}). {_LABEL_CLASH} No scenario shows this. Turn it on."
        )


def _others_keep_dots(shipper: FoundShipper, text: str) -> Iterator[str]:
    # Vector's parser reports this. Fluentd's does not, so its config is searched as text.
    keeps_dots = shipper.settings.indexes_pod_labels
    if shipper.program == "fluentd":
        is_safe = _FLUENTD_HANDLES_DOTS.search(text) or _REMOVES_LABELS.search(text)
        keeps_dots = "kubernetes_metadata" in text and not is_safe

    if keeps_dots:
        yield (
            "The config sends the pods' labels with their dots. "
            f"{_LABEL_CLASH} No scenario shows this."
        )


def _where_turned_off(shipper: FoundShipper, setting: str) -> str:
    """Return the file and line of each output of Fluent Bit in which a setting is off."""
    # Each entry is a setting's name, as a string that knows where it is written.
    return "; ".join(name.where for name in shipper.settings.bulk_settings_off if name == setting)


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
