"""Reads the `input` and `action` statements of an rsyslog config. The directives that start with `$` are not read."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from functools import partial

from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_lines
from lab.logs.formats.kafka import KafkaOutput, add_output, apply_librdkafka_options
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import Text, TextFile
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.urls import Url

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
                add_http_output(reader, module, first, partial(_http, reader, first, parameters))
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


def _http(reader: Reader, first: dict[str, Text], parameters: dict[str, list[Text]]) -> HttpOutput | None:
    if first["type"] not in ("omelasticsearch", "omhttp"):
        return None
    is_http = first["type"] == "omhttp"
    kind = (Url("", path=f"/{reader.value(first.get('restpath'))}").kind_by_path or "json") if is_http else "opensearch"
    port = reader.port(reader.value(first.get("serverport"), "port"), 443 if is_http else 9200)
    output = HttpOutput(kind, parameters.get("server", "localhost"), "host", port, reader.flag(first.get("usehttps"), default=is_http))
    output.tls_files = tls_settings(first, "tls.cacert", "tls.mycert", "tls.myprivkey")
    output.user, output.password = first.get("uid"), first.get("pwd")
    output.headers = [*header_lines(parameters.get("httpheaders")), (first.get("httpheaderkey", ""), first.get("httpheadervalue"))]
    output.retry_pause_s = reader.seconds(first.get("action.resumeintervalmax"), 1800.0)
    return output


def _kafka(reader: Reader, first: dict[str, Text], parameters: dict[str, list[Text]]) -> None:
    topic = Text("*") if reader.flag(first.get("dynatopic")) else reader.value(first.get("topic"), "topic")
    output = KafkaOutput(first["type"], parameters.get("broker"), [topic])
    options = {entry.partition("=")[0]: Text(entry.partition("=")[2], entry.where) for entry in parameters.get("confparam", [])}
    apply_librdkafka_options(reader, output, {"security.protocol": "PLAINTEXT", **options})
    if reader.flag(first.get("resubmitonfailure")):
        output.line_age_s_max = 0.0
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
    output_example='an action with type="omkafka" or "omelasticsearch"',
    config_variables=("CONFIG_FILE",),
)
