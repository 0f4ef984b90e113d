"""Reads the `input` and `action` statements of an rsyslog config. The directives that start with `$` are not read."""

import posixpath
import re
from collections.abc import Iterator, Sequence

from lab.shippers.formats.format import Format
from lab.shippers.formats.kafka import KafkaOutput, add_output, apply_librdkafka_options
from lab.shippers.formats.outputs import other_output
from lab.shippers.formats.reader import Reader
from lab.shippers.formats.text import Text, TextFile

_STRING = r"\"(?:\\.|[^\"\\])*+\"|`[^`]*`"
_STATEMENT = re.compile(rf"#.*|{_STRING}|\b(?P<kind>input|action|global|include)\((?P<body>(?:{_STRING}|#.*|[^()\"`#])*+)\)")
_PARAMETER = re.compile(rf"\b([\w.]+)\s*=\s*({_STRING}|\[(?:{_STRING}|[\s,])*+\])")


def _read(reader: Reader, paths: Sequence[str]) -> None:
    for file in reader.open(paths[-1]):
        for kind, parameters in _statements(reader, file):
            first = {name: values[0] for name, values in parameters.items() if values}
            module = first.get("type", Text(""))
            if module == "imfile":
                reader.reads_files(parameters.get("file", []))
            elif module == "omkafka":
                _kafka(reader, first, parameters)
            elif module and kind == "input":
                reader.settings.other_inputs.append(module)
            elif module and module != "omfile":
                reader.settings.other_outputs.append(other_output(module, first))
            reader.keeps_state(folder=first.get("workdirectory"))


def _statements(reader: Reader, file: TextFile) -> Iterator[tuple[str, dict[str, list[Text]]]]:
    line = 1
    position = 0
    for match in (match for match in _STATEMENT.finditer(file.text) if match["kind"]):
        line, position = line + file.text.count("\n", position, match.start()), match.start()
        parameters = {
            name.lower(): [
                Text(value.removeprefix("`echo ")[:-1].removeprefix('"'), file.at(line)) for value in re.findall(_STRING, values)
            ]
            for name, values in _PARAMETER.findall(match["body"])
        }
        for name in parameters.get("file", []) if match["kind"] == "include" else ():
            yield from (found for other in reader.open(name, posixpath.dirname(file.path)) for found in _statements(reader, other))
        yield match["kind"], parameters


def _kafka(reader: Reader, first: dict[str, Text], parameters: dict[str, list[Text]]) -> None:
    topic = Text("*") if reader.flag(first.get("dynatopic")) else reader.value(first.get("topic"), "topic")
    output = KafkaOutput(first["type"], parameters.get("broker"), [topic])
    options = {entry.partition("=")[0]: Text(entry.partition("=")[2], entry.where) for entry in parameters.get("confparam", [])}
    apply_librdkafka_options(reader, output, {"security.protocol": "PLAINTEXT", **options})
    add_output(reader, output)


RSYSLOG = Format(
    name="rsyslog",
    title="rsyslog",
    program_pattern=re.compile(r"rsyslog"),
    config_pattern=re.compile(r"(?m)^\s*module\(\s*load\s*="),
    variable_pattern=re.compile(r"\$(?P<name>[A-Z][A-Z0-9_]+)\b"),
    config_options=("-f",),
    default_config="/etc/rsyslog.conf",
    read=_read,
    kafka_example='action(type="omkafka" broker=[...] topic="...")',
    config_variable="CONFIG_FILE",
)
