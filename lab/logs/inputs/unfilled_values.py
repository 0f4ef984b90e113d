"""Refuses a config in which a guessed value would break a setting.

If nothing tells what an unset variable is for, the lab gives it a filler word. That will do in
`cluster: ${CLUSTER}`, but not in `format: ${FORMAT}`. The settings are found in the config's text,
so the check works for every format.
"""

import re
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import join_with_and
from lab.logs.formats.format import Format
from lab.logs.formats.text import Text, TextFile, mistake
from lab.logs.inputs.variables import ContainerVariables

_KEY_BEFORE = re.compile(
    r"([\w.@-]{1,80})[\"']?"  # The key,
    r"\s{0,80}[:=( \t]\s{0,80}"  # a separator,
    r"(?:\[?[\w\"'-]{1,40}, ?){0,9}"  # the earlier items of a list,
    r"[\"'\[]{0,2}$"  # and an opening quote or bracket.
)
"""This captures the key in the text before a value, such as `format: "` or `codecs = [json, `."""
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


def _strict_key(
    variable: re.Match[str], parents: Sequence[str], config_format: Format
) -> str | None:
    """Return the key whose whole value is the variable, unless any text works there."""
    line = variable.string
    before = line[: variable.start()]
    setting = _KEY_BEFORE.search(before[-300:])  # A key is near its value, even in a long line.
    if not setting or not _END_OF_VALUE.match(line, variable.end()):
        return None
    if _TEXT_PARENT.search(" ".join([*parents, before])):
        return None

    key = setting[1]
    is_fluent_bit_choice = config_format.name == "fluent-bit" and key.lower() in ("name", "tag")
    if is_fluent_bit_choice or _CHOICE_KEY.search(key.lower()):
        return key
    takes_any_text = _TEXT_KEY.search(key.lower()) or _TEXT_VARIABLE.search(_name_in(variable))
    return None if takes_any_text else key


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
