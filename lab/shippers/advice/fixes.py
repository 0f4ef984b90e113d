"""Loads the advice for a program, and writes its settings in the syntax of the user's input."""

import re
import textwrap
from functools import cache
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict
from ruamel.yaml import YAML

from lab.shippers.deployment import Deployment
from lab.shippers.results import PlannedShipper

_FOLDER = Path(__file__).parent
_SETTING = re.compile(r"""^[ -]*([\w.-]+)(?:: +|\()([^\s{(][^\n()]*?)\)?$""", re.MULTILINE)
"""This matches a line with a key and a plain value, as `key: value` or `key(value)`."""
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
        remove: the settings that must not be in the config.
        state_folder: the folder that must be a volume on the node.
        note: the price or the limit of the fix, or what to do if no setting helps.
    """

    model_config = ConfigDict(extra="forbid", frozen=True)

    name: str
    scenarios: tuple[str, ...]
    cause: str
    config: str = ""
    values: str = ""
    remove: tuple[str, ...] = ()
    state_folder: str = ""
    note: str = ""


@cache
def fixes_for(program: str) -> tuple[Fix, ...]:
    """Return all fixes of a program. There are none for a program that the lab has not measured."""
    file = next((file for file in _FOLDER.glob("*.yaml") if file.stem == program), None)
    return () if file is None else tuple(map(Fix.model_validate, YAML(typ="safe").load(file.read_text(encoding="utf-8"))))


def describe_config(deployment: Deployment) -> dict[str, Any]:
    """Return the fields of `PlannedShipper` that the advice needs. They contain no text of the config."""
    files = [str(text) for one in deployment.objects if one.get("kind") == "ConfigMap" for text in (one.get("data") or {}).values()]
    text = "\n".join(files)
    is_classic = re.search(r"(?im)^\s*\[OUTPUT\]", text) is not None
    return {"classic_syntax": is_classic, "applied_fixes": applied_fixes(deployment.program, text)}


def applied_fixes(program: str, config: str) -> tuple[str, ...]:
    """Return the names of the fixes whose settings are all in a config's text. A path or a value with a variable may differ."""
    text = re.sub(r"(?m)^\s*#.*$", "", config)

    def has(key: str, value: str = "") -> bool:
        wanted = "" if "/" in value or "`" in value else re.escape(value.strip("\"'")) + (r"(?![\w.])" if value else "")
        return re.search(rf"(?<![\w./-]){re.escape(key)}[\s:(]+[\"']?{wanted}", text, re.IGNORECASE) is not None

    return tuple(
        fix.name
        for fix in fixes_for(program)
        if fix.config and all(has(*setting) for setting in _SETTING.findall(fix.config)) and not any(map(has, fix.remove))
    )


def lines_to_add(fix: Fix, shipper: PlannedShipper) -> str:
    """Return the fix's settings as chart values or as config, whichever the user gave the lab."""
    if not fix.config:
        return ""
    is_chart = shipper.kind == "chart"
    if shipper.program == "fluent-bit" and is_chart:
        blocks = (f"  {key}: |\n{textwrap.indent(text, '    ')}" for key, text in _classic_sections(fix.config).items())
        return f"config:\n{''.join(blocks)}{_CHART_VOLUME.format(folder=fix.state_folder) if fix.state_folder else ''}"
    if shipper.program == "fluent-bit" and shipper.classic_syntax:
        return "".join(_classic_sections(fix.config).values())
    if shipper.program == "otel-collector" and is_chart:
        return fix.values or f"config:\n{textwrap.indent(fix.config, '  ')}"
    return fix.config


def instruction(fix: Fix, shipper: PlannedShipper) -> str:
    """Return the sentences that say what to do with `lines_to_add`."""
    if not fix.config:
        return "No setting prevents this."
    has_values = shipper.kind == "chart" and shipper.program in {"fluent-bit", "otel-collector"}
    sentences = [f"Add these settings to the {'values' if has_values else 'config'}."]
    if has_values and shipper.program == "fluent-bit":
        sentences.append("Helm replaces a whole block, so keep the block's other lines; `helm show values` prints the chart's own.")
    sentences += [f"Remove `{key}` if it is there." for key in fix.remove if not (has_values and fix.values)]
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
