"""Loads the advice for a program, and writes its settings in the syntax of the user's input."""

import json
import re
import textwrap
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from pathlib import Path
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict
from ruamel.yaml import YAML
from ruamel.yaml.error import YAMLError

from lab.shippers.deployment import Deployment
from lab.shippers.formats.text import listed, section
from lab.shippers.results import PlannedShipper

_FOLDER = Path(__file__).parent
_SETTING = re.compile(r"""^[ -]*([\w.-]+)(?:: +|\()([^\s{(][^\n()]*?)\)?$""", re.MULTILINE)
"""This matches a line with a key and a plain value, as `key: value` or `key(value)`."""
_LIST = re.compile(r"(?m)^ *- |: \[")
_OFFICIAL_CHART = re.compile(r"(?:fluent-bit|opentelemetry-collector)-[0-9].*")
"""This matches the label helm.sh/chart of the two charts whose values the advice knows."""
_CHART_VOLUME = """\
extraVolumes:
  - name: state
    hostPath: {{path: {folder}, type: DirectoryOrCreate}}
extraVolumeMounts:
  - {{name: state, mountPath: {folder}}}
"""


class Fix(BaseModel):
    """Describes one cause of lost lines and its remedy.

    Args:
        name: identifies it among the fixes of its program.
        scenarios: the scenarios in which this cause loses lines.
        cause: the cause, in one sentence.
        config: the lines to add to the config, or empty if no setting helps.
        values: the values for the official chart, if they are not simply the config under the key `config`.
        optional: the settings that a config may lack, or set to another value, and still count as having the fix.
        without_batch_processor: whether the Collector's logs pipelines must lose their `batch` processors.
        state_folder: the folder that must be a volume on the node.
        note: the price or the limit of the fix, or what to do if no setting helps.
        outputs: the shippers to which it applies: those with a Kafka output, those without one, or all.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    name: str
    scenarios: tuple[str, ...]
    cause: str
    config: str = ""
    values: str = ""
    optional: tuple[str, ...] = ()
    without_batch_processor: bool = False
    state_folder: str = ""
    note: str = ""
    outputs: Literal["kafka", "other", "all"] = "kafka"


@cache
def fixes_for(program: str, *, kafka: bool = True) -> tuple[Fix, ...]:
    """Return the fixes of a program with or without a Kafka output. There are none for a program that the lab has not measured."""
    file = next((file for file in _FOLDER.glob("*.yaml") if file.stem == program), None)
    fixes = () if file is None else map(Fix.model_validate, YAML(typ="safe").load(file.read_text(encoding="utf-8")))
    return tuple(fix for fix in fixes if fix.outputs in ("all", "kafka" if kafka else "other"))


def fixes_of(shipper: PlannedShipper) -> tuple[Fix, ...]:
    """Return the fixes that fit a shipper's program and outputs."""
    return fixes_for(shipper.program, kafka=bool(shipper.topics))


def describe_config(deployment: Deployment) -> dict[str, Any]:
    """Return the fields of `PlannedShipper` that the advice needs. Of the config's text, they have only names of components."""
    files = [str(text) for one in deployment.objects if one.get("kind") == "ConfigMap" for text in (one.get("data") or {}).values()]
    text = "\n".join(files)
    is_classic = re.search(r"(?im)^\s*\[OUTPUT\]", text) is not None
    charts = [str((one["metadata"].get("labels") or {}).get("helm.sh/chart")) for one in deployment.objects if one["kind"] == "DaemonSet"]
    return {
        "classic_syntax": is_classic,
        "applied_fixes": applied_fixes(deployment.program, text, kafka=bool(deployment.topics)),
        "other_chart": deployment.kind == "chart" and not any(map(_OFFICIAL_CHART.fullmatch, charts)),
        "log_processors": _log_processors(files) if deployment.program == "otel-collector" else {},
    }


def _log_processors(files: Iterable[str]) -> dict[str, list[str]]:
    """Return the processors of each logs pipeline in the Collector's config files."""
    found = {}
    for text in files:
        with suppress(YAMLError, RecursionError):  # A ConfigMap may also hold scripts and certificates.
            for name, pipeline in section(YAML(typ="base").load(text), "service", "pipelines").items():
                if name.partition("/")[0] == "logs" and "processors" in section(pipeline):
                    found[name] = [str(processor) for processor in listed(pipeline["processors"])]
    return found


def applied_fixes(program: str, config: str, *, kafka: bool = True) -> tuple[str, ...]:
    """Return the names of the fixes whose settings are all in a config's text. A path or a value with a variable may differ."""
    text = re.sub(r"(?m)^\s*#.*$", "", config)

    def has(key: str, value: str) -> bool:
        wanted = "" if "/" in value or "`" in value else re.escape(value.strip("\"'")) + (r"(?![\w.])" if value else "")
        return re.search(rf"(?<![\w./-]){re.escape(key)}[\s:(]+[\"']?{wanted}", text, re.IGNORECASE) is not None

    return tuple(
        fix.name
        for fix in fixes_for(program, kafka=kafka)
        if fix.config and all(has(key, value) for key, value in _SETTING.findall(fix.config) if key not in fix.optional)
    )


def lines_to_add(fix: Fix, shipper: PlannedShipper) -> str:
    """Return the fix's settings as chart values or as config, whichever the user gave the lab."""
    if not fix.config:
        return ""
    is_chart = _has_known_values(shipper)
    if shipper.program == "fluent-bit" and is_chart:
        blocks = (f"  {key}: |\n{textwrap.indent(text, '    ')}" for key, text in _classic_sections(fix.config).items())
        return f"config:\n{''.join(blocks)}{_CHART_VOLUME.format(folder=fix.state_folder) if fix.state_folder else ''}"
    if shipper.program == "fluent-bit" and shipper.classic_syntax:
        return "".join(_classic_sections(fix.config).values())
    pipelines = _pipelines_without_batch(shipper) if fix.without_batch_processor else ""
    if is_chart:
        values = fix.values or f"config:\n{textwrap.indent(fix.config, '  ')}"
        return values + (f"  service:\n{textwrap.indent(pipelines, '    ')}" if pipelines else "")
    return fix.config + textwrap.indent(pipelines, "  ")  # Such a fix ends with the section `service`.


def _has_known_values(shipper: PlannedShipper) -> bool:
    return shipper.kind == "chart" and not shipper.other_chart and shipper.program in {"fluent-bit", "otel-collector"}


def _pipelines_without_batch(shipper: PlannedShipper) -> str:
    """Return the user's own lists of processors without `batch`. A list replaces theirs, so it must keep all others, such as masks."""
    entries = []
    for name, processors in shipper.log_processors.items():
        kept = [processor for processor in processors if processor.partition("/")[0] != "batch"]
        if len(kept) < len(processors):
            entries.append(f"  {json.dumps(name)}:\n    processors: {json.dumps(kept)}\n")
    return "pipelines:\n" + "".join(entries) if entries else ""


def instruction(fix: Fix, shipper: PlannedShipper) -> str:
    """Return the sentences that say what to do with `lines_to_add`."""
    if not fix.config:
        return "No setting prevents this."
    has_values = _has_known_values(shipper)
    sentences = [f"Add these settings to the {'values' if has_values else 'config'}."]
    if has_values and shipper.program == "fluent-bit":
        sentences.append("Helm replaces a whole block, so keep the block's other lines; `helm show values` prints the chart's own.")
    if _LIST.search(lines_to_add(fix, shipper)):
        sentences.append("Where you already have one of these lists, keep its entries and their other settings.")
    if fix.state_folder and not has_values:
        sentences.append(f"Mount a hostPath volume at {fix.state_folder}.")
    return " ".join(sentences)


def _classic_sections(config: str) -> dict[str, str]:
    """Convert Fluent Bit's YAML to its classic syntax. The keys of the result are those of the chart's `config`."""
    tree = YAML(typ="base").load(config)
    pipeline = {key: entries[0] for key, entries in tree.get("pipeline", {}).items()}
    sections = {"service": tree["service"]} if "service" in tree else {}
    return {
        key: f"[{key.removesuffix('s').upper()}]\n" + "".join(f"    {name} {value}\n" for name, value in settings.items())
        for key, settings in (sections | pipeline).items()
    }
