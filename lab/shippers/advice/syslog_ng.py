"""Loads the printed advice for syslog-ng, whose config `lab shipper fix` does not edit.

The fixes are in syslog-ng.yaml, each with lines to copy into a config. The lab also checks which
of them a config already has, so that the scorecard need not recommend those.
"""

import re
from functools import cache
from pathlib import Path

from ruamel.yaml import YAML

from lab.logs.deployment import Deployment
from lab.shippers.results import PlannedFix

PROGRAM = "syslog-ng"
_SETTING = re.compile(r"(?m)^ *(?P<key>[\w.-]+)\((?P<value>[^\s{(][^\n()]*?)\)?$")
"""This matches a line with a plain value, such as `sync-send(yes)`, but not a block's start."""
_COMMENT_LINE = re.compile(r"(?m)^\s*#.*$")


@cache
def printed_fixes(*, kafka: bool = True) -> tuple[PlannedFix, ...]:
    """Return the fixes for a config with or without a Kafka output."""
    text = Path(__file__).with_name(f"{PROGRAM}.yaml").read_text(encoding="utf-8")
    entries = YAML(typ="safe").load(text)
    if not kafka:
        entries = [entry for entry in entries if entry.get("outputs") == "all"]
    return tuple(PlannedFix.model_validate(entry) for entry in entries)


def applied_fixes(deployment: Deployment) -> tuple[str, ...]:
    """Return the names of the fixes whose settings are all in a deployment of syslog-ng."""
    if deployment.program != PROGRAM:
        return ()

    config = _config_without_comments(deployment)
    names = []
    for fix in printed_fixes(kafka=bool(deployment.topics)):
        settings = _SETTING.findall(fix.lines)
        if all(_has_setting(config, key, value) for key, value in settings):
            names.append(fix.name)
    return tuple(names)


def _config_without_comments(deployment: Deployment) -> str:
    texts: list[str] = []
    for item in deployment.objects:
        if item.get("kind") == "ConfigMap":
            files = item.get("data") or {}
            texts.extend(map(str, files.values()))
    return _COMMENT_LINE.sub("", "\n".join(texts))


def _has_setting(config: str, key: str, value: str) -> bool:
    """Return whether the config has a setting, as `sync-send(yes)` or `sync-send ( "yes" )`.

    For a path or a variable in backticks, any value matches.
    """
    pattern = rf"(?<![\w./-]){re.escape(key)}[\s(]+[\"']?"

    accepts_any_value = "/" in value or "`" in value
    if value and not accepts_any_value:
        # The value must end there, so that 1 does not match 10.
        pattern += re.escape(value.strip("\"'")) + r"(?![\w.])"
    return re.search(pattern, config, re.IGNORECASE) is not None
