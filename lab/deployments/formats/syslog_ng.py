"""Reads the configs of syslog-ng.

    destination d_logs { kafka(topic("logs")); };

Here `destination` is a block, `kafka` is a *driver*, and `topic` is an option. All three are a name
before a bracket, so the parser turns them alike into a tree of `_Call`. The default values in this
module are those of syslog-ng.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from lab.deployments.deployment import OutputKind
from lab.deployments.formats import http, kafka
from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import Reader
from lab.deployments.formats.text import NESTING_MAX, Text, TextFile, mistake
from lab.deployments.formats.tls import tls_settings

_TOKEN = re.compile(
    r"(?P<skip>\s+|#.*|=>|,)"  # space, a comment, or a separator of values
    r"|@(?P<pragma>.*)"  # a line such as @include "conf.d"
    r"|\"(?P<double>(?:\\.|[^\"\\])*+)\"|'(?P<single>[^']*)'"
    r"|(?P<sign>[(){};])"
    r"|(?P<word>(?:(?!=>)[^\s(){};,\"'#])+)"
    r"|(?P<stray>.)"  # a quote that is not closed
)
_DEFINE = re.compile(r'define\s+(?P<name>[\w-]+)\s+"?(?P<value>[^"]*)')
_INCLUDE = re.compile(r"""include\s+["']?(?P<path>[^"'\s]+)""")
_BUILT_IN_LIBRARY = re.compile(r"scl[./]|`scl-root`")  # The SCL has syslog-ng's own drivers.
_DOT_D_FOLDER = re.compile(r"\.d(?:\*|$)")  # This matches the end of conf.d or conf.d*.
_OPENING_BRACKETS = {")": "(", "}": "{"}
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
"""With None, the URL tells the protocol. loki() is missing, as it speaks Loki's own gRPC."""
_COMPUTED_TOPIC_PART = r"\$\{[^}]*\}|\$\(.*\)|\$\w+"  # These are ${HOST}, $(...) and $HOST.


@dataclass(slots=True, repr=False)
class _Call:
    """Holds `name(values and calls)` or `name id { calls }`. The name a_b is stored as a-b."""

    name: Text
    bracket: str = ""
    values: list[Text] = field(default_factory=list)
    calls: list["_Call"] = field(default_factory=list)

    def descendants(self) -> Iterator["_Call"]:
        for call in self.calls:
            yield call
            yield from call.descendants()

    def options(self, name: str) -> list[Text]:
        """Return the first value of each option with this name, at any depth."""
        named = (call for call in self.descendants() if call.name == name)
        return [call.values[0] for call in named if call.values]

    def option(self, name: str) -> Text | None:
        values = self.options(name)
        return values[0] if values else None


def _read(reader: Reader, paths: Sequence[str]) -> None:
    root = _Call(Text(""))
    for file in reader.open(paths[-1]):  # The last --cfgfile wins.
        _parse(reader, file, root)

    # An unset variable gets its value at its first use, and a destination knows best what fits.
    sources_last = sorted(root.descendants(), key=lambda call: call.name == "source")
    for call in sources_last:
        if call.bracket == "{":
            _read_block(reader, call)
        if call.name == "disk-buffer":
            reader.record_state(folder=call.option("dir"))

    _read_retry_pauses(reader, root)

    persist_files = reader.argument_values("-R", "--persist-file")  # This file has the offsets.
    folder = posixpath.dirname(persist_files[-1]) if persist_files else "/var/lib/syslog-ng"
    reader.record_state(folder=folder)


def _read_retry_pauses(reader: Reader, root: _Call) -> None:
    # The default pause does not apply to Kafka, because librdkafka retries by itself.
    pauses = root.options("time-reopen")
    if not pauses and reader.settings.http_outputs:
        reader.settings.note_retry_pause(60.0)
    for pause in pauses:
        reader.settings.note_retry_pause(reader.seconds(pause, default=0.0))


def _tokens(file: TextFile) -> Iterator[tuple[str, Text]]:
    """Yield the kind of each token, which is its group in `_TOKEN`, and its unquoted text."""
    line = 1
    for match in _TOKEN.finditer(file.text):
        kind = match.lastgroup or ""
        if kind == "stray":
            raise mistake(file.at(line), "a quote is not closed", "add the closing quote")
        if kind == "double":
            yield kind, Text(re.sub(r"\\([\\\"])", r"\1", match[kind]), file.at(line))
        elif kind != "skip":
            yield kind, Text(match[kind], file.at(line))
        line += match[0].count("\n")


def _parse(reader: Reader, file: TextFile, root: _Call) -> None:
    stack = [root]
    words: list[Text] = []
    for kind, text in _tokens(file):
        if kind == "pragma":
            _apply_pragma(reader, text, posixpath.dirname(file.path), stack[-1])
        elif kind == "sign":
            _apply_punctuation(stack, text, words)
            words = []
        else:
            words.append(text)

    if len(stack) > 1:
        call = stack[-1]
        raise mistake(call.name, f"a {call.bracket} is not closed", "add the closing bracket")


def _apply_punctuation(stack: list[_Call], sign: Text, words: list[Text]) -> None:
    """Open a call, close one, or end a statement. `words` came before this bracket or `;`."""
    current = stack[-1]
    if sign in ("(", "{") and len(stack) < NESTING_MAX:
        call = _start_call(current, sign, words)
        current.calls.append(call)
        stack.append(call)
        return

    current.values += words
    if len(stack) > 1 and current.bracket == _OPENING_BRACKETS.get(sign):
        stack.pop()
    elif sign != ";":
        cause = f"the {sign} does not match the bracket that is open"
        raise mistake(sign, cause, "correct the brackets")


def _start_call(parent: _Call, bracket: Text, words: list[Text]) -> _Call:
    """Return the call that a bracket opens, and give the words that are left to its parent."""
    if bracket == "(" and words:  # In `file("/a.log" flags(`, the last word is the name.
        *values, name = words
    else:  # In `destination d_logs {`, the first word is the name.
        values = words
        name = words[0] if words else bracket
    parent.values += values
    return _Call(Text(name.replace("_", "-"), name.where), bracket)


def _apply_pragma(reader: Reader, line: Text, folder: str, parent: _Call) -> None:
    """Apply `@define NAME "value"` or `@include "path"`. `line` is the text after the @."""
    if define := _DEFINE.match(line):
        reader.own_variables[define["name"]] = Text(define["value"].strip(), line.where)
    elif (include := _INCLUDE.match(line)) and not _BUILT_IN_LIBRARY.match(include["path"]):
        for file in reader.open(Text(_file_pattern(include["path"]), line.where), folder):
            _parse(reader, file, parent)


def _file_pattern(path: str) -> str:
    """Return the pattern for an include. A folder, such as conf/ or conf.d, means all its files."""
    if path.endswith("/"):
        path += "*"
    return _DOT_D_FOLDER.sub(".d/*", path)


def _read_block(reader: Reader, block: _Call) -> None:
    for driver in block.calls:
        if block.name == "destination":
            _read_destination(reader, driver)
        elif block.name == "source":
            _read_source(reader, driver)
        elif block.name == "log" and driver.name == "filter":
            reader.settings.add_filter("filter", place=driver.name)


def _read_source(reader: Reader, driver: _Call) -> None:
    discovery_s = reader.seconds(driver.option("follow-freq"), default=1.0)
    if driver.name == "file":
        reader.record_file_input(driver.values[:1], discovery_s=discovery_s)
    elif driver.name in ("wildcard-file", "kubernetes"):
        base_dir = driver.option("base-dir")
        folder = reader.value(base_dir, role="log_folder", default="/var/log/containers")
        names = reader.value(driver.option("filename-pattern"), default="*.log")
        separator = "/**/" if reader.flag(driver.option("recursive")) else "/"
        pattern = Text(folder + separator + names, driver.name.where)
        reader.record_file_input([pattern], discovery_s=discovery_s)
    elif driver.name not in ("channel", "log"):
        reader.settings.other_inputs.append(driver.name)


def _read_destination(reader: Reader, driver: _Call) -> None:
    if driver.name in ("kafka", "kafka-c"):
        _read_kafka_destination(reader, driver)
    elif driver.name not in _LOCAL_DESTINATIONS:
        # A message names the server, which is in url() or, as for network(), the first value.
        address = {"host": driver.option("url") or driver.values[:1]}
        http.add_http_output(reader, driver.name, address, lambda: _http_output(reader, driver))


def _http_output(reader: Reader, driver: _Call) -> http.HttpOutput | None:
    if driver.name not in _HTTP_DESTINATIONS:
        return None
    # Unlike `driver.option`, this has all values of an option, such as several URLs.
    values_by_option: dict[str, list[Text]] = {
        call.name: call.values for call in driver.descendants()
    }
    if values_by_option.keys() & {"cloud-auth", "adc", "alts", "service-account"}:
        raise http.unsupported_login(driver.name, "a cloud account")
    http.refuse_proxy(reader, driver.option("proxy"))

    return http.HttpOutput(
        kind=_HTTP_DESTINATIONS[driver.name],
        urls=values_by_option.get("url"),
        tls=driver.name == "opentelemetry" and "tls" in values_by_option,
        tls_files=tls_settings(values_by_option, "ca-file", "cert-file", "key-file"),
        user=driver.option("user"),
        password=driver.option("password"),
        headers=http.header_lines(values_by_option.get("headers")),
        token=http.Token("Splunk", driver.option("token")),  # Splunk's drivers have this option.
        flush_s=_batch_timeout_s(reader, driver),
    )


def _read_kafka_destination(reader: Reader, driver: _Call) -> None:
    raw_topics = [driver.option("topic") or Text("", driver.name.where)]
    if fallback := driver.option("fallback-topic"):
        raw_topics.append(fallback)
    topics = [kafka.topic_with_wildcards(reader, raw, _COMPUTED_TOPIC_PART) for raw in raw_topics]
    brokers = driver.option("bootstrap-servers") or driver.option("kafka-bootstrap-servers")
    output = kafka.KafkaOutput(driver.name, brokers, topics)

    options = {"security.protocol": "PLAINTEXT"}
    for call in driver.calls:
        if call.name in ("config", "option"):
            options |= _key_value_pairs(call)
    kafka.apply_librdkafka_options(reader, output, options)

    kafka.add_output(reader, output)
    reader.settings.note_flush_delay(_batch_timeout_s(reader, driver))


def _key_value_pairs(call: _Call) -> dict[str, Text]:
    """Return the entries of config(), each written as "key" => "value" or as key("value")."""
    keys = call.values[::2]  # The tokenizer has dropped the arrows.
    values = call.values[1::2]
    pairs: dict[str, Text] = dict(zip(keys, values, strict=False))
    return pairs | {entry.name: entry.values[0] for entry in call.calls if entry.values}


def _batch_timeout_s(reader: Reader, driver: _Call) -> float:
    return reader.seconds(driver.option("batch-timeout"), default=0.0, unit_s=0.001)


SYSLOG_NG = Format(
    name="syslog-ng",
    title="syslog-ng",
    program_pattern=re.compile(r"syslog-ng|axosyslog"),
    config_pattern=re.compile(r"(?m)^@version\b|^\s*(?:source|destination|log)(?: +\w+)? *\{"),
    variable_pattern=re.compile(r"`(?P<name>[A-Za-z_]\w*)`"),
    config_options=("-f", "--cfgfile"),
    default_config="/etc/syslog-ng/syslog-ng.conf",
    parse=_read,
    output_example="a destination with kafka-c() or http()",
)
