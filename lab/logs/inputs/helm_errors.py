"""Turns the error output of Helm into a short message with advice.

Helm's errors can quote the values, so everything that may be a secret is removed from them.
"""

import re
from pathlib import Path

from lab.core.errors import Refused
from lab.logs.deployment import redact
from lab.logs.formats.yaml_files import yaml_config, yaml_documents
from lab.logs.inputs.credentials import credentials_in_tree, possible_secrets, without_login
from lab.logs.inputs.manifests import shown_path
from lab.logs.inputs.release import Release

_ADVICE_BY_PHRASE = {
    "missing in charts/": "download the chart's dependencies: helm dependency update {chart}",
    "Error: repo ": "correct the path, or add the chart's repository: helm repo add NAME URL",
    "invalid release name": (
        "give the release a valid name; the lab does not fill in the placeholders of other tools"
    ),
    "schema": "correct these values; the chart lists its own: helm show values {chart}",
}
_DOWNLOAD_ERROR = re.compile(
    r"chart repository|failed to (?:perform|fetch|download|do request)|not found in|dial tcp"
    r"|Get \"|Error: repo "
)
_NOISE_IN_ERROR = re.compile(r"Use --debug|WARNING|level=(?:WARN|ERROR)")


def helm_error(release: Release, stderr: str) -> Refused:
    """Return the error for a failed command of Helm, without any secret."""
    message = redact(_short_message(stderr), _secrets_of(release))
    advice = _advice_for(release, stderr)
    cause = f"helm: {without_login(message)}"
    return Refused(f"render {release.label}", cause, without_login(advice))


def _short_message(stderr: str) -> str:
    lines = [line for line in stderr.splitlines() if line.strip()]
    lines = [line for line in lines if not _NOISE_IN_ERROR.match(line)]
    message = "\n         ".join(lines[:12]).removeprefix("Error: ")

    # Go prints a value of the wrong type as `map[key:value]`, and quotes the start of a value
    # that it cannot convert. Both may show a secret.
    return re.sub(r"map\[.*|`[^`]*`", "...", message)[:1500]


def _secrets_of(release: Release) -> set[str]:
    secrets = set(release.secrets)
    for file in release.values:
        secrets.update(credentials_in_tree(yaml_documents(file)))
    secrets |= possible_secrets([yaml_config(file) for file in release.values])

    for _, assignment in release.settings:
        key, _, value = assignment.partition("=")
        secrets.update(credentials_in_tree({key: value}))

        # Helm splits `a=b,c` at the comma, and its error then quotes the piece `c`.
        pieces = assignment.split(",")
        values_of_pieces = [piece.rpartition("=")[2] for piece in pieces]
        secrets |= possible_secrets([value, *values_of_pieces])
        secrets.update(piece for piece in pieces[1:] if "=" not in piece)
    return secrets


def _advice_for(release: Release, stderr: str) -> str:
    if release.advice and not release.is_local and _DOWNLOAD_ERROR.search(stderr):
        return release.advice

    chart = shown_path(Path(release.chart)) if release.is_local else release.chart
    for phrase, advice in _ADVICE_BY_PHRASE.items():
        if phrase in stderr:
            return advice.format(chart=chart)
    return "correct the values or the chart"
