"""Finds the values in a config that nobody has filled in, and for which the lab cannot make one up."""

import re
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import join_with_and
from lab.logs.formats.format import Format
from lab.logs.formats.text import Text, TextFile, mistake
from lab.logs.inputs.variables import ContainerVariables

_KEY_BEFORE = re.compile(r"([\w.@-]{1,80})[\"']?\s{0,80}[:=( \t]\s{0,80}(?:\[?[\w\"'-]{1,40}, ?){0,9}[\"'\[]{0,2}$")
_END_OF_VALUE = re.compile(r"[\"']?\s*(?:[,)\]}#]|$|\w+=)")
_CHOICE_KEY = re.compile(r"(?:^|[._@-])(?:parser|format|codec|encoding|type|mode|match|include|file|script)$")
"""These settings take one of a few words, or the name of something that exists."""
_TEXT_KEY = re.compile(
    r"^\.|(?:^|[._-])(?:value|index|prefix|suffix|tenant|id|source|sourcetype|dataset|namespace|cluster|user|username|key|name"
    r"|host|hostname|alias|pipeline|region|bucket|service|template|regex|pattern|exclude)$"
)
_TEXT_PARENT = re.compile(r"(?i)(?<![a-z])(?:labels|(?<!<)label|fields|attributes|resource|tags|headers?|record|add|set|metadata)(?![a-z])")
"""These settings, and all below these, take any text."""
_TEXT_VARIABLE = re.compile(
    r"(?i)(?:^|_)(?:CLUSTER|ENV|ENVIRONMENT|STAGE|REGION|ZONE|SITE|TEAM|TENANT|ACCOUNT|PROJECT|NAME|NAMESPACE|ID|ARN|DIR|PATH)$"
)
_PLACEHOLDER = (
    r"\$\{\s{0,9}(?:\w+ ){0,3}\.[A-Z][^}]{0,200}\}"  # Rancher Fleet
    r"|\{\{-? ?(?:\w+ ){0,3}\.(?:Values|Release|Environment|StateValues)\b[^}]{0,200}\}\}"  # Helm, helmfile
    r"|<path:[^>#\s]{1,200}#[^>]{1,200}>"  # argocd-vault-plugin
    r"|\$\{\{ ?(?:env|secrets|vars)\.\w+ ?\}\}"  # GitHub Actions
)
_SHELL_STYLE = r"|\$\{[A-Z][A-Z0-9_]+(?::?[-=][^}]{0,200})?\}"
"""Flux and envsubst fill these in. They are left over only if the program has no such variables itself."""


def refuse_guesses(files: Iterable[TextFile], variables: ContainerVariables, config_format: Format) -> None:
    """Refuse a config in which an unset variable is the value of a setting that does not take any text."""
    guessed, asked = variables.guessed(), dict[str, Text]()
    for file in files if guessed else ():
        for line, parents in _lines_with_parents(file):
            for match in config_format.variable_pattern.finditer(line):
                name = next((text for group, text in match.groupdict().items() if text and group.startswith("name")), "")
                if name in guessed and (key := _key_that_needs_a_value(match, name, parents, config_format)):
                    asked.setdefault(name, Text(key, line.where))
    if asked:
        cause = join_with_and([f"the variable {name} for `{key}` is not set" for name, key in asked.items()])
        advice = f"give the value that production has: {variables.how_to_set(*asked)}"
        raise mistake(next(iter(asked.values())), f"{cause}, and the lab cannot guess a value that works", advice)


def placeholder_warnings(files: Iterable[TextFile], *, expands_variables: bool = True) -> list[str]:
    """Return a warning for the first placeholder of another tool in each file.

    Raises:
        Refused: a placeholder is in an address, or its quotes end the text around it.
    """
    pattern, warnings = re.compile(_PLACEHOLDER + ("" if expands_variables else _SHELL_STYLE)), dict[str, str]()
    for file in (file for file in files if not file.text.startswith("#!")):
        for line in (line for line in file.lines() if not line.lstrip().startswith("//")):
            if match := pattern.search(line):
                before, shown = line[: match.start()], re.sub(r"(?<=\w):?[-=][^}]*(?=\}$)", "", match[0])  # A default may be a password.
                cause = f"{shown} is a placeholder of another tool, which the lab does not fill in"
                is_address = re.search(r"(?i)(?:://|@|\b(?:url|endpoint|host|brokers)\W{1,9})$", before[-40:])
                if ('"' in match[0] and before.count('"') % 2) or (is_address and not re.match(r"[^/\s]*@", line[match.end() :])):
                    raise mistake(line, cause, "write production's value there, or give the manifests as that tool renders them")
                warnings.setdefault(file.path, f"In {line.where}, {cause}. The shipper gets it as it is written.")
    return list(warnings.values())


def _key_that_needs_a_value(match: re.Match[str], name: str, parents: Sequence[str], config_format: Format) -> str:
    """Return the key of the setting whose value is the variable, unless any text will do."""
    before = match.string[: match.start()]
    found = _KEY_BEFORE.search(before[-300:])
    if not found or not _END_OF_VALUE.match(match.string, match.end()) or _TEXT_PARENT.search(" ".join([*parents, before])):
        return ""
    key = found[1].lower()
    is_choice = _CHOICE_KEY.search(key) or (config_format.name == "fluent-bit" and key in ("name", "tag"))
    return found[1] if is_choice or not (_TEXT_KEY.search(key) or _TEXT_VARIABLE.search(name)) else ""


def _lines_with_parents(file: TextFile) -> Iterator[tuple[Text, list[str]]]:
    """Yield each line with the lines that enclose it, by indentation or as the header of a TOML table."""
    parents: list[tuple[int, str]] = []
    for line in file.lines():
        depth = -1 if line.lstrip().startswith("[") else len(line) - len(line.lstrip(" \t-"))
        parents = [parent for parent in parents if parent[0] < depth]
        yield line, [text for _, text in parents]
        parents.append((depth, line[:200]))
