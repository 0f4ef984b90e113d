"""Finds the placeholders of deployment tools that are left in a config.

A *placeholder* such as `{{ .Values.url }}` was meant for a tool that has not run, and the lab
cannot fill it in. Placeholders are found in the text, so the check works for every format.
"""

import re
from collections.abc import Iterable

from lab.deployments.formats.text import TextFile, mistake
from lab.deployments.inputs.discovery.log_access import code_lines

_PLACEHOLDER = (
    # Rancher Fleet: ${ .ClusterName }
    r"\$\{\s{0,9}(?:\w+ ){0,3}\.[A-Z][^}]{0,200}\}"
    # Helm and helmfile: {{ quote .Values.url }}
    r"|\{\{-? ?(?:\w+ ){0,3}\.(?:Values|Release|Environment|StateValues)\b[^}]{0,200}\}\}"
    # argocd-vault-plugin: <path:secret/logs#url>
    r"|<path:[^>#\s]{1,200}#[^>]{1,200}>"
    # GitHub Actions: ${{ secrets.URL }}
    r"|\$\{\{ ?(?:env|secrets|vars)\.\w+ ?\}\}"
)
_SHELL_STYLE = r"\$\{[A-Z][A-Z0-9_]+(?::?[-=][^}]{0,200})?\}"
"""Flux and envsubst fill in `${URL:=default}`, but so do many shippers by themselves."""
_DEFAULT_VALUE = re.compile(r"(?<=\w):?[-=][^}]*(?=\}$)")  # The `:=default` of such a placeholder.
_ADDRESS_BEFORE = re.compile(r"(?i)(?:://|@|\b(?:url|endpoint|host|brokers)\W{1,9})$")
"""This matches the text before a host, such as `https://`, `me@` or `url: "`."""
_ADDRESS_CHARS_MAX = 40


def check_placeholders(files: Iterable[TextFile], *, expands_variables: bool = True) -> list[str]:
    """Return a warning for the first placeholder in each file that is not a script.

    If the shipper `expands_variables` by itself, then `${NAME}` is no placeholder.

    Raises:
        Refused: a placeholder is in an address, or its quotes end the text around it.
    """
    pattern = re.compile(_PLACEHOLDER if expands_variables else f"{_PLACEHOLDER}|{_SHELL_STYLE}")
    warning_by_path: dict[str, str] = {}
    for file in files:
        is_script = file.text.startswith("#!")
        if not is_script and (warnings := _check_file(file, pattern)):
            warning_by_path.setdefault(file.path, warnings[0])  # A file may be included twice.
    return list(warning_by_path.values())


def _check_file(file: TextFile, pattern: re.Pattern[str]) -> list[str]:
    """Refuse a placeholder that breaks the config, and return a warning for each other one."""
    warnings = []
    for line in code_lines(file):
        placeholder = pattern.search(line)
        if not placeholder:
            continue

        name = _DEFAULT_VALUE.sub("", placeholder[0])  # The default may be a password.
        cause = f"{name} is a placeholder of another tool, which the lab does not fill in"
        if _ends_its_quotes(placeholder) or _is_in_host(placeholder):
            advice = (
                "write production's value there, or give the manifests as that tool renders them"
            )
            raise mistake(line, cause, advice)
        warnings.append(f"In {line.where}, {cause}. The shipper gets it as it is written.")
    return warnings


def _ends_its_quotes(placeholder: re.Match[str]) -> bool:
    """Return whether quotes end the string around it, as in "{{ .Values.url | default "a" }}"."""
    before = placeholder.string[: placeholder.start()]
    is_in_quotes = before.count('"') % 2 == 1
    return is_in_quotes and '"' in placeholder[0]


def _is_in_host(placeholder: re.Match[str]) -> bool:
    """Return whether it hides the server's name. One in a login, before the `@`, does not."""
    before = placeholder.string[: placeholder.start()][-_ADDRESS_CHARS_MAX:]
    after = placeholder.string[placeholder.end() :]
    is_in_login = re.match(r"[^/\s]*@", after)
    return bool(_ADDRESS_BEFORE.search(before)) and not is_in_login
