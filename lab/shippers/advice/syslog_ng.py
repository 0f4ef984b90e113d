"""Loads the printed advice for syslog-ng, whose config `lab shipper fix` does not edit."""

import re
from functools import cache
from pathlib import Path

from ruamel.yaml import YAML

from lab.logs.deployment import Deployment
from lab.shippers.results import PlannedFix

PROGRAM = "syslog-ng"
_SETTING = re.compile(r"(?m)^ *([\w.-]+)\(([^\s{(][^\n()]*?)\)?$")
"""This matches a line with a key and a plain value, as `key(value)`."""


@cache
def printed_fixes(*, kafka: bool = True) -> tuple[PlannedFix, ...]:
    """Return the fixes for a config with or without a Kafka output."""
    entries = YAML(typ="safe").load(Path(__file__).with_name(f"{PROGRAM}.yaml").read_text(encoding="utf-8"))
    return tuple(PlannedFix.model_validate(entry) for entry in entries if kafka or entry.get("outputs") == "all")


def applied_fixes(deployment: Deployment) -> tuple[str, ...]:
    """Return the names of the fixes whose settings are all in a deployment of syslog-ng. A path or a value with a variable may differ."""
    if deployment.program != PROGRAM:
        return ()
    files = [str(text) for one in deployment.objects if one.get("kind") == "ConfigMap" for text in (one.get("data") or {}).values()]
    text = re.sub(r"(?m)^\s*#.*$", "", "\n".join(files))

    def has(key: str, value: str) -> bool:
        wanted = "" if "/" in value or "`" in value else re.escape(value.strip("\"'")) + (r"(?![\w.])" if value else "")
        return re.search(rf"(?<![\w./-]){re.escape(key)}[\s(]+[\"']?{wanted}", text, re.IGNORECASE) is not None

    fixes = printed_fixes(kafka=bool(deployment.topics))
    return tuple(fix.name for fix in fixes if all(has(key, value) for key, value in _SETTING.findall(fix.lines)))
