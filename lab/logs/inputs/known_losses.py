"""Warns of the losses that are known from production, and that no scenario shows."""

import re
from collections.abc import Iterator

from lab.logs.inputs.log_access import settings_text
from lab.logs.inputs.shipper import FoundShipper

_DOTTED_LABELS = (
    "If one pod has the label `app` and another `app.kubernetes.io/name`, the index rejects the lines of one of them, unless "
    "your index template prevents it."
)
_REMOVES_LABELS = re.compile(
    r"(?im)\bremove(?:_keys?|_wildcard)?:?[ \t](?:.*,)?[ \t$.\[\"']*kubernetes(?:[.\[\]\"']+labels)?[ \t\]\"']*(?:,|$)"
)
"""This matches a filter of Fluent Bit or Fluentd that removes the pods' labels, or all their metadata."""
_RETRIES = re.compile(r"\bmax_(?:backoff_)?retries\s*[:=]\s*\"?([0-9]{1,9})")
_HOLDS_DELETED_FILES = ("vector", "filebeat")


def known_losses(shipper: FoundShipper) -> Iterator[str]:
    """Yield a warning for each loss that this config has in production, although it can pass the test."""
    text = settings_text(shipper.container)
    adds_labels = re.search(r"(?i)\bname\W+kubernetes\b(?![_.])", text) and not re.search(r"(?i)\blabels\W+(?:off|false)\b", text)
    kinds = {output.kind for output in shipper.settings.http_outputs}
    settings_off = shipper.settings.bulk_settings_off if "opensearch" in kinds else []
    places = {key: "; ".join(one.where for one in settings_off if one == key) for key in ("Suppress_Type_Name", "Replace_Dots")}
    if places["Suppress_Type_Name"]:
        yield (
            f"Suppress_Type_Name is off ({places['Suppress_Type_Name']}), so Elasticsearch 8 and OpenSearch 2 reject every line. "
            "The lab's server ignores `_type`, so the test does not show this. Turn it on; it needs Fluent Bit 1.7.2 or later."
        )
    if places["Replace_Dots"] and adds_labels and not _REMOVES_LABELS.search(text):
        yield f"Replace_Dots is off ({places['Replace_Dots']}). {_DOTTED_LABELS} No scenario shows this. Turn it on."
    if "opensearch" in kinds and _keeps_dotted_labels(shipper, text):
        yield f"The config sends the pods' labels with their dots. {_DOTTED_LABELS} No scenario shows this."
    if shipper.title in ("Alloy", "Promtail") and "loki" in kinds:
        retries = min((int(count) for count in _RETRIES.findall(text)), default=None, key=lambda count: count or float("inf"))
        if retries != 0:
            limit = "10 retries, which take about 510 s by default" if retries in (None, 10) else f"{retries} retries"
            yield (
                f"{shipper.title} drops a batch after {limit}. The scenario `outage` may end before that, so a pass says nothing "
                "about a longer outage."
            )


def unmeasured_costs(shipper: FoundShipper) -> Iterator[str]:
    """Yield a sentence for each cost of this program that the scorecard omits."""
    if shipper.program in _HOLDS_DELETED_FILES:
        yield "The disk cost omits rotated and deleted logs that the shipper holds open. In a long outage these can fill the node's disk."


def _keeps_dotted_labels(shipper: FoundShipper, text: str) -> bool:
    if shipper.program != "fluentd":
        return shipper.settings.indexes_pod_labels
    return "kubernetes_metadata" in text and not re.search(r"de_?dot|skip_labels\s+true", text) and not _REMOVES_LABELS.search(text)
