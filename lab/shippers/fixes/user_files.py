"""Tells what the user wrote from what a vendor's chart brings.

A patch keeps each limit that the user chose, but may change a chart's default. The rendered config
does not show where a limit came from, so the lab looks for it in the user's own lines.
"""

import re
from collections.abc import Sequence
from pathlib import Path

from lab.core import paths
from lab.core.trees import strings
from lab.deployments.formats.tree import Setting
from lab.deployments.inputs.objects.draft import Draft
from lab.deployments.inputs.sources.overlay import real_path
from lab.deployments.inputs.sources.release import Release
from lab.experiments.shipper import ShipperInput
from lab.shippers.fixes.changes import NotExpressible, read_exact

_CHART_SUFFIXES = (".yaml", ".yml", ".tpl", ".conf")


def own_chart_folder(release: Release) -> Path | None:
    """Return the chart's folder if it is the user's own. An archive or a download is a vendor's."""
    folder = real_path(Path(release.chart))
    if not release.is_local or not folder.is_dir():
        return None
    is_download = folder.is_relative_to(real_path(paths.cache()))
    return None if is_download else folder


def read_user_lines(
    source: ShipperInput, draft: Draft, read_files: Sequence[Path]
) -> list[str] | None:
    """Return the lines that the user wrote around a vendor's chart, without comments.

    `read_files` are the files that were read for the input. The result is None if the user must be
    taken as the author of everything: there is no vendor's chart, or a file cannot be read again.
    """
    release = draft.release
    uses_standard_input = "-" in (source.path, *source.values)
    if release is None or uses_standard_input:
        return None
    own_chart = own_chart_folder(release)
    has_vendor_chart = own_chart is None or any(own_chart.glob("charts/*.tgz"))
    if not has_vendor_chart:
        return None

    try:
        texts = [read_exact(file) for file in _user_files(release, own_chart, read_files)]
    except NotExpressible:
        return None
    texts += [file.text for file in release.values]
    texts += [entry for _, entry in release.settings]
    # A file has a Secret's config in base64, whereas the draft has it as text.
    texts += strings([item.get("stringData") for item in draft.objects])

    lines = [line for text in texts for line in text.splitlines()]
    return [line for line in lines if not line.lstrip().startswith("#")]


def _user_files(release: Release, own_chart: Path | None, read_files: Sequence[Path]) -> list[Path]:
    chart_path = real_path(Path(release.chart))
    outside_chart = [file for file in read_files if not file.is_relative_to(chart_path)]
    existing = [file for file in outside_chart if file.exists()]
    # Pipes stay in the list, so that the caller notices that it cannot read them again.
    files = [file for file in existing if not file.is_dir()]
    if own_chart:
        chart_files = [file for file in own_chart.rglob("*") if file.suffix in _CHART_SUFFIXES]
        files += [file for file in chart_files if file.is_file()]
    return files


def may_be_user_limit(lines: Sequence[str], limit: Setting) -> bool:
    """Return whether one of the user's lines may be the source of a limit.

    For the limit `Retry_Limit 5`, that is a line with its name in any spelling, such as
    `retryLimit: 3`, or a line that assigns its number to any key, such as `attempts: 5`.
    """
    if "${" in str(limit.value):  # The variable's value can come from anywhere.
        return True
    return _mentions_name(lines, str(limit.path[-1])) or _assigns_number(lines, limit)


def _mentions_name(lines: Sequence[str], key: str) -> bool:
    # A limit named `enabled` is the switch for retries, so look for "retry" or "retries". Fluent
    # Bit puts `rdkafka.` before Kafka's options, which a chart's value may leave out.
    name = "retr" if key == "enabled" else _only_letters(key.removeprefix("rdkafka."))
    return any(name in _only_letters(line) for line in lines)


def _assigns_number(lines: Sequence[str], limit: Setting) -> bool:
    """Look for `key: 5`, `key: "5m"` or `key=5`, if the limit starts with the number 5."""
    number = re.match(r"[0-9]+", limit.text(role="tuning"))
    if not number:
        return False
    assignment = re.compile(rf"""(?::\s|=)\s*["']?{number[0]}(?![0-9.])""")
    return any(assignment.search(line) for line in lines)


def _only_letters(text: str) -> str:
    return re.sub(r"[^a-z]", "", text.lower())
