"""Finds the placeholders of deployment tools that are left in a config.

A *placeholder* such as `{{ .Values.url }}` was meant for a tool that has not run, and the lab
cannot fill it in. Placeholders are found in the text, so the check works for every format.
"""

import re
from collections.abc import Iterable

from lab.logs.formats.text import TextFile, mistake
from lab.logs.inputs.log_access import code_lines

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


def placeholder_warnings(files: Iterable[TextFile], *, expands_variables: bool = True) -> list[str]:
    """Return a warning for the first placeholder in each file that is not a script.

    If the shipper `expands_variables` by itself, then `${NAME}` is no placeholder.

    Raises:
        Refused: a placeholder is in an address, or its quotes end the text around it.
    """
    pattern = re.compile(_PLACEHOLDER if expands_variables else f"{_PLACEHOLDER}|{_SHELL_STYLE}")
    warnings: dict[str, str] = {}
    for file in files:
        if file.text.startswith("#!"):
            continue
        for line in code_lines(file):
            placeholder = pattern.search(line)
            if not placeholder:
                continue

            # The placeholder's default is not shown, because it may be a password.
            name = _DEFAULT_VALUE.sub("", placeholder[0])
            cause = f"{name} is a placeholder of another tool, which the lab does not fill in"
            if _breaks_config(placeholder):
                advice = (
                    "write production's value there, "
                    "or give the manifests as that tool renders them"
                )
                raise mistake(line, cause, advice)
            warning = f"In {line.where}, {cause}. The shipper gets it as it is written."
            warnings.setdefault(file.path, warning)
    return list(warnings.values())


def _breaks_config(placeholder: re.Match[str]) -> bool:
    before = placeholder.string[: placeholder.start()]
    after = placeholder.string[placeholder.end() :]
    is_in_quotes = before.count('"') % 2 == 1
    if is_in_quotes and '"' in placeholder[0]:  # As in "{{ .Values.url | default "a" }}".
        return True

    is_in_login = re.match(r"[^/\s]*@", after)  # As in https://{{ .Values.user }}@host.
    return bool(_ADDRESS_BEFORE.search(before[-40:])) and not is_in_login
