"""Asks Helm which values a chart's templates see, after it has merged the defaults, the subcharts, the files and the options."""

import json
import re
import shutil
import tarfile
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.logs.formats.text import section, yaml_documents
from lab.logs.formats.tree import KeyPath
from lab.logs.inputs.chart import local_chart, render
from lab.logs.inputs.manifests import objects_in, read_text_file
from lab.logs.inputs.release import Release

_KIND = "CascadeLabValues"
_TEMPLATE = f"apiVersion: v1\nkind: {_KIND}\nvalues: {{{{ toJson .Values | toJson }}}}\n"
_PARTS = ("Chart.yaml", "requirements.yaml", "values.yaml", "templates", "charts")


@dataclass(frozen=True, slots=True, repr=False)
class ChartValues:
    """Holds what a fix needs to know about a chart.

    Args:
        effective: the values that its templates see, with sorted keys.
        defaults: its own values.yaml, with the keys in their written order.
        templates: the text of all templates, including those of subcharts.
    """

    effective: dict[str, Any]
    defaults: dict[str, Any]
    templates: str

    def is_for_subchart(self, path: KeyPath) -> bool:
        """Return whether a value belongs to a subchart. Helm adds the key `global` to the values of each."""
        return bool(path) and "global" in section(self.effective, str(path[0]))

    def references(self) -> list[KeyPath]:
        """Return the values that the templates name. A chart's values.yaml may leave some of them out."""
        return [tuple(name.split(".")) for name in dict.fromkeys(re.findall(r"\.Values\.(\w+(?:\.\w+)*)", self.templates))]


def read_chart_values(release: Release, helm: str) -> ChartValues:
    """Render a copy of the chart whose only template prints the values."""
    with tempfile.TemporaryDirectory(prefix="cascade-lab-") as download, tempfile.TemporaryDirectory(prefix="cascade-lab-") as folder:
        chart = _copy(local_chart(release, Path(download), helm), Path(folder))
        files = sorted(path for path in chart.glob("**/templates/**/*") if path.is_file())
        templates = "\n".join(path.read_text(encoding="utf-8", errors="replace") for path in files)
        for path in files:
            if not path.name.startswith("_"):  # Templates may change the values while they run.
                path.unlink()
        (chart / "templates").mkdir(exist_ok=True)
        (chart / "templates" / "values.yaml").write_text(_TEMPLATE, encoding="utf-8")
        output = render(replace(release, chart=str(chart), repository="", version=""), helm)
        own = chart / "values.yaml"
        defaults = yaml_documents(read_text_file(own, f"the values of {release.label}")) if own.is_file() else []
    printed = next(item["values"] for item in objects_in(output) if item.get("kind") == _KIND)
    return ChartValues(section(json.loads(printed)), section(next(iter(defaults), None)), templates)


def _copy(source: Path, folder: Path) -> Path:
    """Copy a chart into an empty folder with its subcharts unpacked, and return the copy."""
    if source.is_dir():
        for part in (source / name for name in _PARTS):
            if part.is_dir():
                shutil.copytree(part, folder / part.name, copy_function=shutil.copyfile, ignore_dangling_symlinks=True)
            elif part.is_file():
                shutil.copyfile(part, folder / part.name)
        chart = folder
    else:
        _unpack(source, folder)
        chart = next(folder.glob("*/Chart.yaml")).parent
    for archive in sorted(chart.glob("charts/*.tgz")):
        _unpack(archive, archive.parent)
        archive.unlink()
    return chart


def _unpack(archive: Path, folder: Path) -> None:
    """Write the archive's regular files. The filters of `tarfile` are not used, because Debian 12's Python lacks them."""
    try:
        with tarfile.open(archive) as opened:
            for member in opened:
                target = (folder / member.name).resolve()
                if not target.is_relative_to(folder.resolve()):
                    raise Refused(f"unpack {archive.name}", f"{member.name} is outside the chart", "give the chart's folder")
                if member.isfile() and (content := opened.extractfile(member)):
                    target.parent.mkdir(parents=True, exist_ok=True)
                    target.write_bytes(content.read())
    except (tarfile.TarError, OSError, EOFError):
        raise Refused(f"unpack {archive.name}", "it is not a valid archive", "give the chart's folder") from None
