"""Turns the error output of Helm into a short message with advice.

Helm's errors can quote the values, so everything that may be a secret is removed from them.
"""

import re
from functools import partial
from pathlib import Path

from lab.core.credentials import (
    credentials_in_assignments,
    credentials_in_tree,
    possible_secrets,
    without_login,
)
from lab.core.errors import Command, Refused, edit_message
from lab.core.redaction import redact_log
from lab.deployments.formats.yaml_files import yaml_config, yaml_documents
from lab.deployments.inputs.sources.manifests import shown_path
from lab.deployments.inputs.sources.release import Release

_ADVICE_BY_PHRASE = {
    "missing in charts/": "download the chart's dependencies: "
    + Command("helm dependency update {chart}"),
    "Error: repo ": "correct the path, or add the chart's repository: "
    + Command("helm repo add NAME URL"),
    "invalid release name": (
        "give the release a valid name; the lab does not fill in the placeholders of other tools"
    ),
    "schema": "correct these values; the chart lists its own: "
    + Command("helm show values {chart}"),
}
_DOWNLOAD_ERROR = re.compile(
    r"chart repository|failed to (?:perform|fetch|download|do request)|not found in|dial tcp"
    r"|Get \"|Error: repo "
)
_NOISE_IN_ERROR = re.compile(r"Use --debug|WARNING|level=(?:WARN|ERROR)")
_QUOTED_VALUE = re.compile(r"map\[.*|`[^`]*`")
"""Go prints a value of the wrong type as `map[key:value]`, and quotes the start of a value that it
cannot convert. Both may show a secret."""
_LINES_MAX = 12
_CHARACTERS_MAX = 1500
_LINE_INDENT = " " * 9  # This sets Helm's further lines off from the lab's own message.


def helm_error(release: Release, stderr: str) -> Refused:
    """Return the error for a failed command of Helm, without any secret."""
    message = _QUOTED_VALUE.sub("...", _first_lines(stderr))[:_CHARACTERS_MAX]
    message = redact_log(message, _secrets_of(release))

    # The advice quotes no values, but the chart's URL may have a login there too.
    advice = edit_message(without_login, _advice_for(release, stderr))
    return Refused(f"render {release.label}", f"helm: {without_login(message)}", advice)


def _first_lines(stderr: str) -> str:
    lines = [line for line in stderr.splitlines() if line.strip()]
    lines = [line for line in lines if not _NOISE_IN_ERROR.match(line)]
    return f"\n{_LINE_INDENT}".join(lines[:_LINES_MAX]).removeprefix("Error: ")


def _secrets_of(release: Release) -> set[str]:
    """Return the values that are named like credentials, and all others that could be one."""
    secrets = set(release.secrets)
    for file in release.values:
        secrets.update(credentials_in_tree(yaml_documents(file)))
        secrets |= possible_secrets(yaml_config(file))
    for _, assignment in release.settings:
        secrets |= _secrets_in_assignment(assignment)
    return secrets


def _secrets_in_assignment(assignment: str) -> set[str]:
    secrets = credentials_in_assignments([assignment])
    secrets |= possible_secrets(assignment.partition("=")[2])

    # Helm splits `a=b,c=d` at the commas, so each piece can have its own value.
    first_piece, *later_pieces = assignment.split(",")
    secrets |= possible_secrets(
        [piece.rpartition("=")[2] for piece in (first_piece, *later_pieces)]
    )

    # In `password=ab,cd`, Helm's error quotes `cd`, which is a part of the value however short.
    return secrets | {piece for piece in later_pieces if "=" not in piece}


def _advice_for(release: Release, stderr: str) -> str:
    # A release from Flux or a similar tool has its own advice for a failed download, which wins.
    download_advice = release.advice
    if download_advice and not release.is_local and _DOWNLOAD_ERROR.search(stderr):
        return download_advice

    chart = shown_path(Path(release.chart)) if release.is_local else release.chart
    for phrase, advice in _ADVICE_BY_PHRASE.items():
        if phrase in stderr:
            return edit_message(partial(str.format, chart=chart), advice)
    return "correct the values or the chart"
