"""Refuses a config in which a guessed value would break a setting.

If nothing tells what an unset variable is for, the lab guesses a word for it. That will do in
`cluster: ${CLUSTER}`, but not in `format: ${FORMAT}`. The settings are found in the config's text,
so the check works for every format.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import join_with_and
from lab.deployments.formats.format import Format
from lab.deployments.formats.text import Text, TextFile, mistake
from lab.deployments.inputs.objects.variables import ContainerVariables

_KEY_BEFORE = re.compile(
    r"([\w.@-]{1,80})[\"']?"  # The key,
    r"\s{0,80}[:=( \t]\s{0,80}"  # a separator,
    r"(?:\[?[\w\"'-]{1,40}, ?){0,9}"  # the earlier items of a list,
    r"[\"'\[]{0,2}$"  # and an opening quote or bracket.
)
"""This captures the key in the text before a value, such as `format: "` or `codecs = [json, `."""
_END_OF_VALUE = re.compile(r"[\"']?\s*(?:[,)\]}#]|$|\w+=)")
"""A value ends before `",`, `)`, a comment, the line's end, or the next `key=`, but not `-x`."""
_CONTEXT_CHARS_MAX = 300
"""Only this much text before a variable is searched, which keeps a very long line fast."""
_PARENT_CHARS_MAX = 200

_CHOICE_KEY = re.compile(
    r"(?:^|[._@-])(?:parser|format|codec|encoding|type|mode|match|include|file|script)$"
)
"""These settings take one of a few words, or the name of something that exists."""
_TEXT_KEY = re.compile(
    r"^\.|(?:^|[._-])(?:value|index|prefix|suffix|tenant|id|source|sourcetype|dataset|namespace"
    r"|cluster|user|username|key|name|host|hostname|alias|pipeline|region|bucket|service|template"
    r"|regex|pattern|exclude)$"
)
"""These settings take any text, for example "logstash_prefix", or a field such as ".team"."""
_TEXT_PARENT = re.compile(
    r"(?i)(?<![a-z])(?:labels|(?<!<)label|fields|attributes|resource|tags|headers?|record|add|set"
    r"|metadata)(?![a-z])"
)
"""Everything below these settings takes any text. Fluentd's `<label>` is not one of them."""
_TEXT_VARIABLE = re.compile(
    r"(?i)(?:^|_)(?:CLUSTER|ENV|ENVIRONMENT|STAGE|REGION|ZONE|SITE|TEAM|TENANT|ACCOUNT|PROJECT"
    r"|NAME|NAMESPACE|ID|ARN|DIR|PATH)$"
)
"""A variable such as CLUSTER_NAME is taken for plain text, unless its key is a `_CHOICE_KEY`."""


def refuse_unfit_guesses(
    files: Iterable[TextFile], variables: ContainerVariables, config_format: Format
) -> None:
    """Refuse a config in which a guessed value would go to a setting that needs the real one."""
    guessed = variables.guessed()
    if not guessed:
        return

    keys_by_variable: dict[str, Text] = {}
    for line, parents in _lines_with_parents(files):
        for match in config_format.variable_pattern.finditer(line):
            name = _name_in(match)
            key = _key_of_whole_value(match) if name in guessed else None
            if key and not _takes_any_text(key, match, parents, config_format):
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


def _name_in(match: re.Match[str]) -> str:
    """Return a variable's name. A format's pattern has it in a group such as `name` or `name2`."""
    for group, text in match.groupdict().items():
        if text and group.startswith("name"):
            return text
    return ""


def _key_of_whole_value(match: re.Match[str]) -> str | None:
    """Return "format" for the variable in `format: ${A}`, but None for that in `format: ${A}-x`."""
    line = match.string
    setting = _KEY_BEFORE.search(line[: match.start()][-_CONTEXT_CHARS_MAX:])
    return setting[1] if setting and _END_OF_VALUE.match(line, match.end()) else None


def _takes_any_text(
    key: str, match: re.Match[str], parents: Sequence[str], config_format: Format
) -> bool:
    """Judge a setting by its parents, then by its key, and last by the name of its variable."""
    before = match.string[: match.start()]
    if _TEXT_PARENT.search(" ".join([*parents, before])):
        return True

    key = key.lower()
    if config_format.name == "fluent-bit" and key in ("name", "tag"):  # They select the plugins.
        return False
    if _CHOICE_KEY.search(key):
        return False
    return bool(_TEXT_KEY.search(key) or _TEXT_VARIABLE.search(_name_in(match)))


def _lines_with_parents(files: Iterable[TextFile]) -> Iterator[tuple[Text, list[str]]]:
    """Yield each line with the lines that enclose it, by indentation or as a TOML header."""
    for file in files:
        header: list[str] = []  # This has the latest header, if there is one.
        stack: list[tuple[int, str]] = []  # This has the indentation and text of each other parent.
        for line in file.lines():
            if line.lstrip().startswith("["):
                yield line, []
                header = [line[:_PARENT_CHARS_MAX]]
                stack.clear()
                continue

            indentation = len(line) - len(line.lstrip(" \t-"))
            stack = [(depth, text) for depth, text in stack if depth < indentation]
            yield line, header + [text for _, text in stack]
            stack.append((indentation, line[:_PARENT_CHARS_MAX]))
