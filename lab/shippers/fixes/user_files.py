"""Tells the user's own files from a vendor's chart, so that a chart's default does not count as a limit that the user chose."""

import re
from collections.abc import Sequence
from pathlib import Path

from lab.core import paths
from lab.logs.deployment import ShipperInput
from lab.logs.formats.text import strings
from lab.logs.formats.tree import Setting
from lab.logs.inputs.draft import Draft
from lab.logs.inputs.overlay import real_path
from lab.logs.inputs.release import Release
from lab.shippers.fixes.changes import NotExpressible, read_exact

_CHART_SUFFIXES = (".yaml", ".yml", ".tpl", ".conf")


def own_chart_folder(release: Release) -> Path | None:
    """Return the chart's folder if it is the user's own. An archive and a download are a vendor's."""
    folder = real_path(Path(release.chart))
    return folder if release.is_local and folder.is_dir() and not folder.is_relative_to(real_path(paths.cache())) else None


def read_user_lines(source: ShipperInput, draft: Draft, read: Sequence[Path]) -> list[str] | None:
    """Return the lines of the user's files and options around a vendor's chart, without comments.

    The result is None if the input has no such chart, or if the lab cannot read all the user's files again.

    Args:
        source: the input with the user's options.
        draft: its objects.
        read: the files that were read for it.
    """
    if (release := draft.release) is None or "-" in (source.path, *source.values):
        return None
    files = [file for file in read if not file.is_relative_to(real_path(Path(release.chart))) and file.exists() and not file.is_dir()]
    if folder := own_chart_folder(release):
        if not any(folder.glob("charts/*.tgz")):
            return None
        files += [file for file in folder.rglob("*") if file.suffix in _CHART_SUFFIXES and file.is_file()]
    try:
        texts = [*map(read_exact, files), *(file.text for file in release.values), *(entry for _, entry in release.settings)]
    except NotExpressible:
        return None
    texts += strings([item.get("stringData") for item in draft.objects])  # A file has a Secret's config in base64.
    return [line for text in texts for line in text.splitlines() if not line.lstrip().startswith("#")]


def sets_limit(lines: Sequence[str], limit: Setting) -> bool:
    """Return whether one of the lines may set a limit. It has the limit's name in any spelling, or gives its number to some value."""
    if "${" in str(limit.value):  # The variable's value can come from anywhere.
        return True
    key = str(limit.path[-1]).removeprefix("rdkafka.")
    name = "retr" if key == "enabled" else _letters(key)  # The only switches that count as limits are those of retries.
    number = re.match(r"[0-9]+", limit.text("tuning"))
    value = re.compile(rf"""(?::\s|=)\s*["']?{number[0]}(?![0-9.])""") if number else None
    return any(name in _letters(line) or (value and value.search(line)) for line in lines)


def _letters(text: str) -> str:
    return re.sub(r"[^a-z]", "", text.lower())
