"""Reads the configs of syslog-ng."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from lab.logs.deployment import OutputKind
from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_lines, refuse_logins, refuse_proxy
from lab.logs.formats.kafka import KafkaOutput, add_output, apply_librdkafka_options, topic_with_wildcards
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import NESTING_MAX, Text, TextFile, mistake
from lab.logs.formats.tls import tls_settings

_TOKEN = re.compile(
    r"(?P<skip>\s+|#.*|=>|,)|@(?P<pragma>.*)|\"(?P<double>(?:\\.|[^\"\\])*+)\"|'(?P<single>[^']*)'|(?P<sign>[(){};])"
    r"|(?P<word>(?:(?!=>)[^\s(){};,\"'#])+)|(?P<stray>.)"
)
_LOCAL_DESTINATIONS = ("file", "pipe", "stdout", "usertty", "channel", "log")
_HTTP_DESTINATIONS: dict[str, OutputKind | None] = {
    "http": None,
    "elasticsearch-http": "opensearch",
    "elasticsearch-datastream": "opensearch",
    "opensearch": "opensearch",
    "splunk-hec-event": "splunk",
    "splunk-hec-raw": "splunk",
    "opentelemetry": "otlp-grpc",
}
"""The driver loki() is missing because it speaks Loki's own gRPC protocol."""
_OPENING = {")": "(", "}": "{"}


@dataclass(slots=True, repr=False)
class _Call:
    """Holds `name(values and calls)` or `name id { calls }`. Underscores in the name are written as hyphens."""

    name: Text
    bracket: str = ""
    values: list[Text] = field(default_factory=list)
    calls: list["_Call"] = field(default_factory=list)

    def descendants(self) -> Iterator["_Call"]:
        for call in self.calls:
            yield call
            yield from call.descendants()

    def option(self, name: str) -> Text | None:
        return next((call.values[0] for call in self.descendants() if call.name == name and call.values), None)


def _read(reader: Reader, paths: Sequence[str]) -> None:
    root = _Call(Text(""))
    for file in reader.open(paths[-1]):
        _parse(reader, file, root)
    for block in sorted(root.descendants(), key=lambda call: call.name == "source"):
        for driver in block.calls if block.bracket == "{" else ():
            if block.name == "destination":
                _destination(reader, driver)
            elif block.name == "source":
                _source(reader, driver)
            elif block.name == "log" and driver.name == "filter":
                reader.drops_lines("filter", driver.name)
        if block.name == "disk-buffer":
            reader.keeps_state(folder=block.option("dir"))
    pauses = [call.values[0] for call in root.descendants() if call.name == "time-reopen" and call.values]
    for pause in pauses or [Text("60")] * bool(reader.settings.http_outputs):  # librdkafka retries by itself, without this default.
        reader.pauses_between_retries(reader.seconds(pause, 0.0))
    persist = reader.options("-R", "--persist-file")
    reader.keeps_state(folder=posixpath.dirname(persist[-1]) if persist else "/var/lib/syslog-ng")


def _tokens(file: TextFile) -> Iterator[tuple[str, Text]]:
    line = 1
    for match in _TOKEN.finditer(file.text):
        kind = match.lastgroup or ""
        if kind == "stray":
            raise mistake(file.at(line), "a quote is not closed", "add the closing quote")
        if kind != "skip":
            yield kind, Text(re.sub(r"\\([\\\"])", r"\1", match[kind]) if kind == "double" else match[kind], file.at(line))
        line += match[0].count("\n")


def _parse(reader: Reader, file: TextFile, root: _Call) -> None:
    stack = [root]
    words: list[Text] = []
    for kind, text in _tokens(file):
        if kind == "pragma":
            _pragma(reader, text, posixpath.dirname(file.path), stack[-1])
        elif kind != "sign":
            words.append(text)
        elif text in "({" and len(stack) < NESTING_MAX:
            name = (words.pop() if text == "(" else words[0]) if words else text
            stack[-1].values += words
            stack[-1].calls.append(_Call(Text(name.replace("_", "-"), name.where), text))
            stack.append(stack[-1].calls[-1])
            words = []
        else:
            stack[-1].values += words
            words = []
            if text != ";" and (len(stack) == 1 or stack.pop().bracket != _OPENING.get(text)):
                raise mistake(text, f"the {text} does not match the bracket that is open", "correct the brackets")
    if len(stack) > 1:
        raise mistake(stack[-1].name, f"a {stack[-1].bracket} is not closed", "add the closing bracket")


def _pragma(reader: Reader, line: Text, folder: str, parent: _Call) -> None:
    if define := re.match(r"define\s+([\w-]+)\s+\"?([^\"]*)", line):
        reader.defined[define[1]] = Text(define[2].strip(), line.where)
    elif (include := re.match(r"include\s+[\"']?([^\"'\s]+)", line)) and not re.match(r"scl[./]|`scl-root`", include[1]):
        name = include[1] + "*" if include[1].endswith(("/", ".d")) else include[1]
        for file in reader.open(Text(name.replace(".d*", ".d/*"), line.where), folder):
            _parse(reader, file, parent)


def _source(reader: Reader, driver: _Call) -> None:
    follow_s = reader.seconds(driver.option("follow-freq"), 1.0)
    if driver.name == "file":
        reader.reads_files(driver.values[:1], (), follow_s)
    elif driver.name in ("wildcard-file", "kubernetes"):
        folder = reader.value(driver.option("base-dir"), "log_folder", "/var/log/containers")
        names = reader.value(driver.option("filename-pattern"), default="*.log")
        below = "/**/" if reader.flag(driver.option("recursive")) else "/"
        reader.reads_files([Text(folder + below + names, driver.name.where)], (), follow_s)
    elif driver.name not in ("channel", "log"):
        reader.settings.other_inputs.append(driver.name)


def _http(reader: Reader, driver: _Call) -> HttpOutput | None:
    if driver.name not in _HTTP_DESTINATIONS:
        return None
    options: dict[str, list[Text]] = {call.name: call.values for call in driver.descendants()}
    refuse_logins(driver.name, {"a cloud account": options.keys() & {"cloud-auth", "adc", "alts", "service-account"}})
    refuse_proxy(reader, driver.option("proxy"))
    output = HttpOutput(_HTTP_DESTINATIONS[driver.name], options.get("url"), tls=driver.name == "opentelemetry" and "tls" in options)
    output.tls_files = tls_settings(options, "ca-file", "cert-file", "key-file")
    output.user, output.password = driver.option("user"), driver.option("password")
    output.headers, output.token = header_lines(options.get("headers")), ("Splunk", driver.option("token"))
    output.flush_s = reader.seconds(driver.option("batch-timeout"), 0.0, 0.001)
    return output


def _destination(reader: Reader, driver: _Call) -> None:
    if driver.name not in ("kafka", "kafka-c"):
        if driver.name not in _LOCAL_DESTINATIONS:
            add_http_output(reader, driver.name, {"host": driver.option("url") or driver.values[:1]}, lambda: _http(reader, driver))
        return
    options: dict[str, Text] = {}
    for call in (call for call in driver.calls if call.name in ("config", "option")):
        options |= dict(zip(call.values[::2], call.values[1::2], strict=False))
        options |= {entry.name: entry.values[0] for entry in call.calls if entry.values}
    names = [driver.option("topic") or Text("", driver.name.where), *filter(None, [driver.option("fallback-topic")])]
    topics = [topic_with_wildcards(reader, name, r"\$\{[^}]*\}|\$\(.*\)|\$\w+") for name in names]
    output = KafkaOutput(driver.name, driver.option("bootstrap-servers") or driver.option("kafka-bootstrap-servers"), topics)
    apply_librdkafka_options(reader, output, {"security.protocol": "PLAINTEXT", **options})
    add_output(reader, output)
    reader.holds_lines(reader.seconds(driver.option("batch-timeout"), 0.0, 0.001))


SYSLOG_NG = Format(
    name="syslog-ng",
    title="syslog-ng",
    program_pattern=re.compile(r"syslog-ng|axosyslog"),
    config_pattern=re.compile(r"(?m)^@version\b|^\s*(?:source|destination|log)(?: +\w+)? *\{"),
    variable_pattern=re.compile(r"`(?P<name>[A-Za-z_]\w*)`"),
    config_options=("-f", "--cfgfile"),
    default_config="/etc/syslog-ng/syslog-ng.conf",
    read=_read,
    output_example="a destination with kafka-c() or http()",
)
