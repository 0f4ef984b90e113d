"""Finds the values in a config that nobody has filled in, and that the lab cannot make up.

There are two kinds. An unset variable gets a guessed word, which will do for a label but not for a
setting such as `format`. A *placeholder* such as `{{ .Values.url }}` was meant for a deployment
tool that has not run. Both are found in the text, so the checks work for every format.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import join_with_and
from lab.logs.formats.format import Format
from lab.logs.formats.text import Text, TextFile, mistake
from lab.logs.inputs.log_access import code_lines
from lab.logs.inputs.variables import ContainerVariables

_KEY_BEFORE = re.compile(
    r"([\w.@-]{1,80})[\"']?\s{0,80}[:=( \t]\s{0,80}(?:\[?[\w\"'-]{1,40}, ?){0,9}[\"'\[]{0,2}$"
)
_END_OF_VALUE = re.compile(r"[\"']?\s*(?:[,)\]}#]|$|\w+=)")
_CHOICE_KEY = re.compile(
    r"(?:^|[._@-])(?:parser|format|codec|encoding|type|mode|match|include|file|script)$"
)
"""These settings take one of a few words, or the name of something that exists."""
_TEXT_KEY = re.compile(
    r"^\.|(?:^|[._-])(?:value|index|prefix|suffix|tenant|id|source|sourcetype|dataset|namespace"
    r"|cluster|user|username|key|name|host|hostname|alias|pipeline|region|bucket|service|template"
    r"|regex|pattern|exclude)$"
)
_TEXT_PARENT = re.compile(
    r"(?i)(?<![a-z])(?:labels|(?<!<)label|fields|attributes|resource|tags|headers?|record|add|set"
    r"|metadata)(?![a-z])"
)
"""These settings, and all below them, take any text."""
_TEXT_VARIABLE = re.compile(
    r"(?i)(?:^|_)(?:CLUSTER|ENV|ENVIRONMENT|STAGE|REGION|ZONE|SITE|TEAM|TENANT|ACCOUNT|PROJECT"
    r"|NAME|NAMESPACE|ID|ARN|DIR|PATH)$"
)

_PLACEHOLDER = (
    r"\$\{\s{0,9}(?:\w+ ){0,3}\.[A-Z][^}]{0,200}\}"  # Rancher Fleet
    r"|\{\{-? ?(?:\w+ ){0,3}\.(?:Values|Release|Environment|StateValues)\b"  # Helm and helmfile
    r"[^}]{0,200}\}\}"
    r"|<path:[^>#\s]{1,200}#[^>]{1,200}>"  # argocd-vault-plugin
    r"|\$\{\{ ?(?:env|secrets|vars)\.\w+ ?\}\}"  # GitHub Actions
)
_SHELL_STYLE = r"\$\{[A-Z][A-Z0-9_]+(?::?[-=][^}]{0,200})?\}"
"""Flux and envsubst fill these in. They are left over only if the program does not expand them."""
_ADDRESS_BEFORE = re.compile(r"(?i)(?:://|@|\b(?:url|endpoint|host|brokers)\W{1,9})$")


def refuse_guesses(
    files: Iterable[TextFile], variables: ContainerVariables, config_format: Format
) -> None:
    """Refuse a config in which a made-up value would go to a setting that needs the real one."""
    guessed = variables.guessed()
    if not guessed:
        return

    keys_by_variable: dict[str, Text] = {}
    for line, parents in _lines_with_parents(files):
        for variable in config_format.variable_pattern.finditer(line):
            name = _name_in(variable)
            if name in guessed and (key := _strict_key(variable, parents, config_format)):
                keys_by_variable.setdefault(name, Text(key, line.where))
    if not keys_by_variable:
        return

    unset = [
        f"the variable {name} for `{key}` is not set" for name, key in keys_by_variable.items()
    ]
    raise mistake(
        next(iter(keys_by_variable.values())),
        f"{join_with_and(unset)}, and the lab cannot guess a value that works",
        f"give the value that production has: {variables.how_to_set(*keys_by_variable)}",
    )


def _name_in(variable: re.Match[str]) -> str:
    """Return the name in a match of a format's `variable_pattern`."""
    for group, text in variable.groupdict().items():
        if text and group.startswith("name"):
            return text
    return ""


def _strict_key(variable: re.Match[str], parents: Sequence[str], config_format: Format) -> str:
    """Return the key whose whole value is the variable, or "" if any text works there."""
    line = variable.string
    before = line[: variable.start()]
    setting = _KEY_BEFORE.search(before[-300:])  # A key is near its value, even in a long line.
    if not setting or not _END_OF_VALUE.match(line, variable.end()):
        return ""
    if _TEXT_PARENT.search(" ".join([*parents, before])):
        return ""

    key = setting[1].lower()
    if _CHOICE_KEY.search(key) or (config_format.name == "fluent-bit" and key in ("name", "tag")):
        return setting[1]
    takes_any_text = _TEXT_KEY.search(key) or _TEXT_VARIABLE.search(_name_in(variable))
    return "" if takes_any_text else setting[1]


def _lines_with_parents(files: Iterable[TextFile]) -> Iterator[tuple[Text, list[str]]]:
    """Yield each line with the lines that enclose it, by indentation or as a TOML header."""
    for file in files:
        parents: dict[int, str] = {}
        for line in file.lines():
            is_header = line.lstrip().startswith("[")
            depth = -1 if is_header else len(line) - len(line.lstrip(" \t-"))  # -1 encloses all.
            parents = {level: text for level, text in parents.items() if level < depth}
            yield line, list(parents.values())
            parents[depth] = line[:200]


def placeholder_warnings(files: Iterable[TextFile], *, expands_variables: bool = True) -> list[str]:
    """Return a warning for the first placeholder in each file that is not a script.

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
            shown = re.sub(r"(?<=\w):?[-=][^}]*(?=\}$)", "", placeholder[0])
            cause = f"{shown} is a placeholder of another tool, which the lab does not fill in"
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
    if is_in_quotes and '"' in placeholder[0]:
        return True

    is_in_login = re.match(r"[^/\s]*@", after)
    return bool(_ADDRESS_BEFORE.search(before[-40:])) and not is_in_login
