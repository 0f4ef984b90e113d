"""Reads the configs of rsyslog.

A regular expression finds the statements `input`, `action`, `global` and `include`, such as
`action(type="omkafka" broker=["a", "b"])`. The parameter `type` names the module. Everything else
is skipped, also the older directives that start with `$`.
"""

import math
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from lab.deployments.formats import http, kafka
from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import Reader
from lab.deployments.formats.text import Text, TextFile
from lab.deployments.formats.tls import tls_settings
from lab.deployments.formats.urls import kind_of_path

_STRING = r"\"(?:\\.|[^\"\\])*+\"|`[^`]*`"  # This matches "text" or `echo $NAME`.
_STATEMENT = re.compile(
    rf"""
    \#.* | {_STRING}  # Comments and strings match too, so that no statement is found in them.
    | \b (?P<kind> input|action|global|include )
      \( (?P<body> (?: {_STRING} | \#.* | [^()"`\#] )*+ ) \)  # *+ prevents slow backtracking.
    """,
    re.VERBOSE,
)
_LIST = rf"\[(?:{_STRING}|[\s,])*+\]"  # This matches ["a", "b"].
_PARAMETER = re.compile(rf"\b(?P<name>[\w.]+)\s*=\s*(?P<value>{_STRING}|{_LIST})")


@dataclass(frozen=True, slots=True)
class _Statement:
    """Holds a statement with its parameters, such as {"broker": ["a", "b"], "topic": ["logs"]}."""

    kind: str
    all_values: dict[str, list[Text]]

    @property
    def first_values(self) -> dict[str, Text]:
        return {name: values[0] for name, values in self.all_values.items() if values}


def _read(reader: Reader, paths: Sequence[str]) -> None:
    for file in reader.open(paths[-1]):  # The last -f wins.
        for statement in _parse(reader, file):
            if module := statement.first_values.get("type"):
                _read_input_or_action(reader, module, statement)
            if folder := statement.first_values.get("workdirectory"):  # global() sets this.
                reader.record_state(folder=folder)


def _parse(reader: Reader, file: TextFile) -> Iterator[_Statement]:
    """Yield the statements of a file, with those of the included files in their places."""
    line = 1
    counted_up_to = 0
    for match in _STATEMENT.finditer(file.text):
        if not match["kind"]:
            continue
        line += file.text.count("\n", counted_up_to, match.start())
        counted_up_to = match.start()
        statement = _Statement(match["kind"], _parse_parameters(match["body"], file.at(line)))

        if statement.kind == "include":
            for name in statement.all_values.get("file", []):
                for included in reader.open(name, posixpath.dirname(file.path)):
                    yield from _parse(reader, included)
        yield statement


def _parse_parameters(body: str, place: str) -> dict[str, list[Text]]:
    all_values = {}
    for name, value in _PARAMETER.findall(body):
        all_values[name.lower()] = [
            Text(_unquote(item), place) for item in re.findall(_STRING, value)
        ]
    return all_values


def _unquote(string: str) -> str:
    """Return the content of "text", or $NAME for `echo $NAME`."""
    if string.startswith('"'):
        return string[1:-1]
    return string.removesuffix("`").removeprefix("`echo ").removeprefix('"')


def _read_input_or_action(reader: Reader, module: Text, statement: _Statement) -> None:
    if module == "imfile":
        reader.record_file_input(statement.all_values.get("file", []))
    elif module == "omkafka":
        _read_kafka_action(reader, module, statement)
    elif statement.kind == "input":
        reader.settings.other_inputs.append(module)
    elif module != "omfile":
        parameters = statement.first_values
        http.add_http_output(
            reader, module, parameters, lambda: _http_output(reader, module, statement)
        )


def _http_output(reader: Reader, module: Text, action: _Statement) -> http.HttpOutput | None:
    parameters = action.first_values
    if module == "omhttp":
        path = "/" + reader.value(parameters.get("restpath"))
        kind = kind_of_path(path) or "json"
        default_port = 443
    elif module == "omelasticsearch":
        kind = "opensearch"
        default_port = 9200
    else:
        return None

    headers = http.header_lines(action.all_values.get("httpheaders"))
    if name := parameters.get("httpheaderkey"):
        headers.append((name, parameters.get("httpheadervalue")))
    return http.HttpOutput(
        kind=kind,
        urls=action.all_values.get("server", ["localhost"]),
        url_role="host",
        port=reader.port(reader.value(parameters.get("serverport"), role="port"), default_port),
        tls=reader.flag(parameters.get("usehttps"), default=module == "omhttp"),
        tls_files=tls_settings(parameters, "tls.cacert", "tls.mycert", "tls.myprivkey"),
        user=parameters.get("uid"),
        password=parameters.get("pwd"),
        headers=headers,
        retry_pause_s=reader.seconds(parameters.get("action.resumeintervalmax"), default=1800.0),
    )


def _read_kafka_action(reader: Reader, module: Text, action: _Statement) -> None:
    parameters = action.first_values
    is_dynamic = reader.flag(parameters.get("dynatopic"))
    topic = Text("*") if is_dynamic else reader.value(parameters.get("topic"), role="topic")
    output = kafka.KafkaOutput(module, action.all_values.get("broker"), [topic])

    options = {"security.protocol": "PLAINTEXT"}
    for entry in action.all_values.get("confparam", []):
        key, _, value = entry.partition("=")
        options[key] = Text(value, entry.where)
    kafka.apply_librdkafka_options(reader, output, options)

    if reader.flag(parameters.get("resubmitonfailure")):
        output.line_age_s_max = math.inf  # The action never gives a line up.
    kafka.add_output(reader, output)


RSYSLOG = Format(
    name="rsyslog",
    title="rsyslog",
    program_pattern=re.compile(r"rsyslog"),
    config_pattern=re.compile(r"(?m)^\s*module\(\s*load\s*="),
    variable_pattern=re.compile(r"\$(?P<name>[A-Z][A-Z0-9_]+)\b"),
    config_options=("-f",),
    default_config="/etc/rsyslog.conf",
    parse=_read,
    output_example='an action with type="omkafka" or "omelasticsearch"',
    config_variables=("CONFIG_FILE",),
)
