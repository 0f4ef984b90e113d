"""Loads the advice for syslog-ng, whose config `lab shipper fix` does not edit.

The fixes are in syslog-ng.yaml, each with lines to copy into a config. The lab also checks which
of them a config already has, so that the scorecard need not recommend those.
"""

import re
from functools import cache
from pathlib import Path

from ruamel.yaml import YAML

from lab.deployments.deployment import Deployment
from lab.shippers.results import PlannedFix

PROGRAM = "syslog-ng"
_SETTING = re.compile(
    r"""
    ^[ ]*(?P<key>[\w.-]+)\(       # A setting has a line of its own, as in `sync-send(yes)`.
    (?P<value>[^\s{(][^\n()]*?)   # It has a plain value, unlike the block `disk-buffer(`.
    \)?$
    """,
    re.MULTILINE | re.VERBOSE,
)
_COMMENT_LINE = re.compile(r"(?m)^\s*#.*$")


@cache
def manual_fixes(*, kafka: bool = True) -> tuple[PlannedFix, ...]:
    """Return the fixes to make by hand. Without Kafka, only those with `outputs: all` apply."""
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
    for fix in manual_fixes(kafka=bool(deployment.topics)):
        settings = _SETTING.findall(fix.lines)
        if settings and all(_has_setting(config, key, value) for key, value in settings):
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
    key_start = r"(?<![\w./-])"  # `size` must not match in `buf-size`.
    opening = r"""[\s(]+["']?"""
    value_end = r"(?![\w.])"  # 1 must not match 10.

    pattern = key_start + re.escape(key) + opening
    if "/" not in value and "`" not in value:
        pattern += re.escape(value.strip("\"'")) + value_end
    return re.search(pattern, config, re.IGNORECASE) is not None
