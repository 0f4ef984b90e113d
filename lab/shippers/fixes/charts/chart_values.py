"""Asks Helm which values a chart's templates see.

Helm merges these values from the chart's defaults, its subcharts, the user's files and the options.
The lab does not repeat that merge. It renders a copy of the chart whose only template prints them.
"""

import json
import re
import shutil
import tarfile
from dataclasses import dataclass, replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from lab.core.errors import Refused
from lab.deployments.formats.text import section
from lab.deployments.formats.tree import KeyPath
from lab.deployments.formats.yaml_files import yaml_documents
from lab.deployments.inputs.sources.chart import local_chart, render
from lab.deployments.inputs.sources.manifests import objects_in, read_text_file
from lab.deployments.inputs.sources.release import Release

_PRINTED_KIND = "CascadeLabValues"
_PRINTING_TEMPLATE = (
    f"apiVersion: v1\nkind: {_PRINTED_KIND}\nvalues: {{{{ toJson .Values | toJson }}}}\n"
)
"""The second `toJson` quotes the JSON, so that it is a single string in the rendered YAML."""
_CHART_PARTS = ("Chart.yaml", "requirements.yaml", "values.yaml", "templates", "charts")


@dataclass(frozen=True, slots=True, repr=False)
class ChartValues:
    """Holds what a fix needs to know about a chart, before any change.

    Args:
        effective: the values that the templates see, with sorted keys.
        defaults: the chart's own values.yaml, with the keys in their written order.
        templates: the text of all templates, including those of subcharts.
    """

    effective: dict[str, Any]
    defaults: dict[str, Any]
    templates: str

    def is_for_subchart(self, path: KeyPath) -> bool:
        """Return whether a value is a subchart's. Helm adds the key `global` to each subchart."""
        return bool(path) and "global" in section(self.effective, str(path[0]))

    def references(self) -> list[KeyPath]:
        """Return the values that the templates name. The chart's defaults may lack some of them."""
        names = re.findall(r"\.Values\.(\w+(?:\.\w+)*)", self.templates)
        return [tuple(name.split(".")) for name in dict.fromkeys(names)]


def read_chart_values(release: Release, helm: str) -> ChartValues:
    """Return the values and the templates of a release's chart, which may need a download."""
    with (
        TemporaryDirectory(prefix="cascade-lab-") as download_folder,
        TemporaryDirectory(prefix="cascade-lab-") as copy_folder,
    ):
        original = local_chart(release, Path(download_folder), helm)
        chart = _copy_unpacked(original, Path(copy_folder))
        template_files = sorted(path for path in chart.glob("**/templates/**/*") if path.is_file())
        texts = [file.read_text(encoding="utf-8", errors="replace") for file in template_files]

        # The templates have been read, so the copy can now lose them.
        _replace_templates(chart, template_files)
        output = render(replace(release, chart=str(chart), repository="", version=""), helm)
        defaults = _read_defaults(chart, release.label)

    printed = next(item for item in objects_in(output) if item.get("kind") == _PRINTED_KIND)
    return ChartValues(section(json.loads(printed["values"])), defaults, "\n".join(texts))


def _replace_templates(chart: Path, template_files: list[Path]) -> None:
    # Templates may change the values while they run, so only helpers such as _helpers.tpl stay.
    for file in template_files:
        if not file.name.startswith("_"):
            file.unlink()
    (chart / "templates").mkdir(exist_ok=True)
    (chart / "templates" / "values.yaml").write_text(_PRINTING_TEMPLATE, encoding="utf-8")


def _read_defaults(chart: Path, label: str) -> dict[str, Any]:
    file = chart / "values.yaml"
    if not file.is_file():
        return {}
    documents = yaml_documents(read_text_file(file, f"the values of {label}"))
    return section(documents[0]) if documents else {}


def _copy_unpacked(original: Path, folder: Path) -> Path:
    """Copy a chart into an empty folder with its subcharts unpacked, and return the copy."""
    if original.is_dir():
        for name in _CHART_PARTS:
            _copy_if_present(original / name, folder / name)
        chart = folder
    else:
        _unpack(original, folder)
        chart = next(folder.glob("*/Chart.yaml")).parent

    for archive in sorted(chart.glob("charts/*.tgz")):
        _unpack(archive, archive.parent)
        archive.unlink()
    return chart


def _copy_if_present(part: Path, target: Path) -> None:
    if part.is_dir():
        shutil.copytree(part, target, copy_function=shutil.copyfile, ignore_dangling_symlinks=True)
    elif part.is_file():
        shutil.copyfile(part, target)


def _unpack(archive: Path, folder: Path) -> None:
    """Write an archive's regular files. Debian 12's `tarfile` lacks the filters that do this."""
    attempt = f"unpack {archive.name}"
    advice = "give the chart's folder"
    try:
        with tarfile.open(archive) as opened:
            for member in opened:
                target = (folder / member.name).resolve()
                if not target.is_relative_to(folder.resolve()):
                    raise Refused(attempt, f"{member.name} is outside the chart", advice)
                if member.isfile() and (content := opened.extractfile(member)):
                    target.parent.mkdir(parents=True, exist_ok=True)
                    target.write_bytes(content.read())
    except (tarfile.TarError, OSError, EOFError):
        raise Refused(attempt, "it is not a valid archive", advice) from None
