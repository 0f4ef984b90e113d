"""Reads the configs of Fluentd."""

import json
import math
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_pairs, in_base64, record_secrets, refuse_logins
from lab.logs.formats.kafka import KafkaOutput, add_output, apply_librdkafka_options, no_stand_in, topic_with_wildcards
from lab.logs.formats.pod_rules import PodTest, all_of, any_of, field_matches
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import NESTING_MAX, Text, TextFile, listed, mistake, section, where
from lab.logs.formats.tls import tls_settings

_KAFKA_OUTPUTS = ("kafka", "kafka2", "kafka_buffered", "rdkafka", "rdkafka2")
_LOCAL_OUTPUTS = (
    "stdout",
    "null",
    "file",
    "copy",
    "relabel",
    "route",
    "roundrobin",
    "rewrite_tag_filter",
    "detect_exceptions",
    "prometheus",
)
_IMAGE_INPUTS = "/fluentd/etc/kubernetes.conf"
"""This file of the official DaemonSet image reads the pods' logs, and many configs include it."""
_DROPPING_FILTERS = ("grep", "throttle", "sampling", "sampling_filter", "suppress")
_QUOTED = re.compile(r"\"(?P<double>(?:#\{[^{}]*\}|\\.|[^\"\\])*+)\"|'(?P<single>(?:\\.|[^'\\])*+)'")


@dataclass(slots=True, repr=False)
class _Directive:
    name: Text
    argument: str = ""
    settings: dict[str, Any] = field(default_factory=dict)
    children: list["_Directive"] = field(default_factory=list)

    def descendants(self) -> Iterator["_Directive"]:
        for child in self.children:
            yield child
            yield from child.descendants()

    def child(self, name: str) -> "_Directive":
        return next((child for child in self.children if child.name == name), _Directive(Text(name)))


def _read(reader: Reader, paths: Sequence[str]) -> None:
    root = _Directive(Text(""))
    for file in reader.open(paths[-1]):
        _parse(reader, file, root)
    copies = [directive for directive in root.descendants() if directive.settings.get("@type") == "copy"]
    copied_by = {id(store): copy.name.where for copy in copies for store in copy.children}
    for directive in sorted(root.descendants(), key=lambda directive: directive.name == "source"):
        kind = reader.value(directive.settings.get("@type") or directive.settings.get("type"))
        if directive.name in ("match", "store"):
            _output(reader, kind, directive, copied_by.get(id(directive), ""))
        elif directive.name == "source":
            _source(reader, kind, directive.settings)
        elif directive.name == "filter" and kind in _DROPPING_FILTERS:
            _filter(reader, kind, directive)
        elif directive.name in ("buffer", "storage") and (path := directive.settings.get("path")):
            _buffer_path(reader, path)
    reader.settings.lines_by_route = _lines_by_route(root)
    reader.keeps_state(folder=root.child("system").settings.get("root_dir"))


def _parse(reader: Reader, file: TextFile, parent: _Directive) -> None:
    stack, lines = [parent], file.lines()
    for line in lines:
        key, rest = [*line.split(None, 1), ""][:2]
        if tag := re.fullmatch(r"\s*<(/?)(\w+)([^>]*)>\s*(?:#.*)?", line):
            if not tag[1] and len(stack) < NESTING_MAX:
                stack[-1].children.append(_Directive(Text(tag[2], line.where), tag[3].strip()))
                stack.append(stack[-1].children[-1])
            elif len(stack) == 1 or stack.pop().name != tag[2] or not tag[1]:
                raise mistake(line, f"the tag {tag[2]} does not match the directive that is open", "close the directives in order")
        elif key == "@include":
            _include(reader, _value(Text(rest, line.where), lines), posixpath.dirname(file.path), stack[-1])
        else:
            stack[-1].settings[key] = _value(Text(rest, line.where), lines)
    if len(stack) > 1:
        raise mistake(stack[-1].name, f"<{stack[-1].name}> is not closed", f"add </{stack[-1].name}>")


def _include(reader: Reader, name: Text, folder: str, parent: _Directive) -> None:
    files = reader.open(name, folder)
    for file in files:
        _parse(reader, file, parent)
    if not files and reader.path(name, folder) == _IMAGE_INPUTS:
        reader.reads_files([Text("/var/log/containers/*.log", name.where)], (), 60.0)
        reader.keeps_state(file="/var/log/fluentd-containers.log.pos")


def _value(start: Text, lines: Iterator[Text]) -> Text:
    """Return a value without quotes and comment. An array or a hash continues until its brackets are closed."""
    if quoted := _QUOTED.match(start):
        return Text(re.sub(r"\\([\\\"'])", r"\1", quoted["double"] or quoted["single"] or ""), start.where)
    if not start.startswith(("[", "{")):
        return Text(re.split(r"\s#", start)[0].strip(), start.where)
    parts, depth, line = [], 0, start
    while line:
        parts.append(line)
        bare = _QUOTED.sub("", line)
        depth += bare.count("[") + bare.count("{") - bare.count("]") - bare.count("}")
        line = next(lines, Text("")) if depth > 0 else Text("")
    return Text(" ".join(parts), start.where)


def _source(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    if kind == "tail":
        patterns, excluded = reader.values(settings.get("path"), "logs"), reader.values(settings.get("exclude_path"))
        reader.reads_files(patterns, excluded, reader.seconds(settings.get("refresh_interval"), 60.0))
        reader.keeps_state(file=_with_wildcards(reader, settings.get("pos_file")))
    elif kind == "prometheus":
        reader.settings.metrics_port = reader.port(settings.get("port"), 24231)
    else:
        reader.settings.other_inputs.append(kind)


def _filter(reader: Reader, kind: Text, directive: _Directive) -> None:
    settings = directive.settings
    rules, keeps = [rule.settings for rule in directive.descendants()], _grep(directive) if kind == "grep" else None
    reader.drops_lines(f"filter {kind}", kind, rules, samples=kind.startswith("sampling"), keeps=keeps)
    if kind == "throttle":
        lines = reader.number(settings.get("group_bucket_limit"), 6000.0)
        reader.limits_rate(lines, reader.seconds(settings.get("group_bucket_period_s"), 60.0))


def _grep(directive: _Directive) -> PodTest:
    """Return which pods a grep filter keeps. A group `<and>` or `<or>` has either `<regexp>` or `<exclude>` rules."""
    tests = []
    for part in directive.children:
        rules = part.children if part.name in ("and", "or") else [part]
        patterns = [re.sub(r"^/(.*)/(i?)$", lambda m: "(?i)" * bool(m[2]) + m[1], one.settings.get("pattern", "")) for one in rules]
        matches = [field_matches(one.settings.get("key", ""), pattern) for one, pattern in zip(rules, patterns, strict=True)]
        test = (any_of if part.name == "or" else all_of)(matches)
        tests.append(test.negated() if any(one.name == "exclude" for one in rules) else test)
    return all_of(tests)


def _lines_by_route(root: _Directive) -> dict[str, list[str]]:
    """Return the lines of each route. Only the first `<match>` gets a line, unless the config reads it twice or sends a copy on."""
    kinds = [(one, one.settings.get("@type") or one.settings.get("type")) for one in root.descendants()]
    files = [(one.settings.get("path"), one.settings.get("exclude_path")) for one, kind in kinds if kind == "tail"]
    sends_on = any(
        kind in ("route", "label_router") or (one.name == "store" and kind in ("relabel", "rewrite_tag_filter")) for one, kind in kinds
    )
    if sends_on or len(set(files)) < len(files):
        return {}
    return {"": [], **{one.name.where: [one.name.where] for one, kind in kinds if kind == "copy"}}


def _buffer_path(reader: Reader, raw: Text) -> None:
    """Record a buffer's folder. A path with a star is the pattern of its files, and a plugin's storage may be one JSON file."""
    path = _with_wildcards(reader, raw)
    if "*" in path or path.endswith(".json"):
        reader.keeps_state(file=path)
    else:
        reader.keeps_state(folder=path)


def _with_wildcards(reader: Reader, raw: Any) -> Text:
    """Return a state path with `*` for each part that Ruby code computes."""
    path = re.sub(r"#\{File\.join\(['\"]([^'\"]*)[^}]*\}", r"\1/*", reader.value(raw, "state"))
    return Text(re.sub(r"#\{[^}]*\}", "*", path), where(raw))


def _output(reader: Reader, kind: Text, directive: _Directive, route: str) -> None:
    settings, buffer = directive.settings, directive.child("buffer")
    server = directive.child("server").settings | settings
    reader.settings.outputs_share_lines |= kind == "roundrobin"
    if kind in _KAFKA_OUTPUTS:
        _kafka(reader, kind, directive, route)
    elif kind in ("", *_LOCAL_OUTPUTS) or not add_http_output(reader, kind, server, lambda: _http(reader, kind, directive, route)):
        return
    elif kind != "http" and reader.image == FLUENTD.image:
        reader.settings.warnings.append(f"The image may lack the plugin {kind} ({kind.where}). If so, give your own with --image.")
    if path := settings.get("buffer_path"):
        _buffer_path(reader, path)
    options = settings | buffer.settings  # Older configs have the buffer's options in the output itself.
    reader.holds_lines(_flush_s(reader, options, by_time="time" in re.split(r"[\s,]+", buffer.argument)))
    if options.get("retry_type") == "periodic":
        reader.pauses_between_retries(reader.seconds(options.get("retry_wait"), 1.0))
    else:
        reader.pauses_between_retries(reader.seconds(options.get("retry_max_interval") or options.get("max_retry_wait"), math.inf))


def _http(reader: Reader, kind: Text, directive: _Directive, route: str) -> HttpOutput | None:
    settings, auth = directive.settings, directive.child("auth").settings
    if kind.startswith(("elasticsearch", "opensearch")):
        refuse_logins(kind, {"AWS SigV4": directive.child("endpoint").settings, "an Elastic Cloud ID": settings.get("cloud_id")})
        output = HttpOutput("opensearch", settings.get("hosts") or settings.get("host", "localhost"), "host")
        output.port = reader.port(reader.value(settings.get("port"), "port"), 9200)
        output.tls = reader.value(settings.get("scheme"), "tuning") == "https"
        output.tls_files = tls_settings(settings, "ca_file", "client_cert", "client_key")
        if key := reader.value(settings.get("api_key"), "password"):
            record_secrets(reader, key)
            output.token = "ApiKey", in_base64(key)
        if any("://" in reader.value(text, "host") for text in listed(output.urls)):
            output.port = None
    elif kind == "loki":
        output = HttpOutput("loki", settings.get("url"), tls_files=tls_settings(settings, "ca_cert", "cert", "key"))
    elif kind == "splunk_hec":
        output = HttpOutput("splunk", settings.get("hec_host"), "host", reader.port(reader.value(settings.get("hec_port"), "port"), 8088))
        output.tls, output.token = reader.value(settings.get("protocol"), "tuning") != "http", ("Splunk", settings.get("hec_token"))
        output.tls_files = tls_settings(settings, "ca_file", "client_cert", "client_key")
    elif kind == "http":
        refuse_logins(kind, {"AWS SigV4": auth.get("method") == "aws_sigv4"})
        output = HttpOutput("json", settings.get("endpoint"))
        output.tls_files = tls_settings(settings, "tls_ca_cert_path", "tls_client_cert_path", "tls_private_key_path")
    else:
        return None
    login = settings | auth
    output.user, output.password, output.route = login.get("user") or login.get("username"), login.get("password"), route
    if headers := settings.get("headers") or settings.get("custom_headers"):
        output.headers = header_pairs(_hash(reader.value(headers)))
    return output


def _kafka(reader: Reader, kind: Text, directive: _Directive, route: str) -> None:
    settings, buffer = directive.settings, directive.child("buffer")
    named = settings.get("topic") or settings.get("default_topic")
    topics = [topic_with_wildcards(reader, named, r"[$#]\{[^}]*\}")] if named else []
    if not any(topics) or ("topic" not in settings and ("topic_key" in settings or "topic" in buffer.argument)):
        topics = [*filter(None, topics), Text("*")]
    output = KafkaOutput(kind, settings.get("brokers") or Text("localhost:9092", kind.where), topics)
    output.route, output.acks = route, settings.get("required_acks")
    _security(reader, output, settings)
    if "rdkafka_options" in settings:
        apply_librdkafka_options(reader, output, _hash(settings["rdkafka_options"]))
    add_output(reader, output)


def _flush_s(reader: Reader, options: dict[str, Any], *, by_time: bool) -> float:
    """Return how long a buffer holds a line. Chunks by time wait for the end of their period, unless an interval is asked for."""
    mode = reader.value(options.get("flush_mode"), "tuning", "default")
    if mode == "immediate":
        return 0.0
    if by_time and (mode == "lazy" or (mode == "default" and "flush_interval" not in options)):
        return reader.seconds(options.get("timekey"), 0.0) + reader.seconds(options.get("timekey_wait"), 600.0)
    return reader.seconds(options.get("flush_interval"), 60.0)


def _security(reader: Reader, output: KafkaOutput, settings: dict[str, Any]) -> None:
    if reader.value(settings.get("principal")):
        raise no_stand_in(settings["principal"], "Kerberos")
    if any(key.startswith(("aws_msk", "sasl_aws_msk")) for key in settings):
        raise no_stand_in(output.place, "MSK IAM")
    output.user, output.password = settings.get("username"), settings.get("password")
    if reader.value(output.user, "user"):
        scram = reader.value(settings.get("scram_mechanism"), "tuning")
        output.mechanism = Text(f"SCRAM-SHA-{scram.removeprefix('sha')}", scram.where) if scram else "PLAIN"
    files = {"ca": "ssl_ca_cert", "certificate": "ssl_client_cert", "key": "ssl_client_cert_key"}
    ca, certificate, key = (reader.values(settings.get(name), "file") for name in files.values())
    output.tls_files = {"ca": ca, "certificate": certificate, "key": key}
    output.tls = bool(ca or certificate) or reader.flag(settings.get("ssl_ca_certs_from_system"))


def _hash(raw: Text) -> dict[str, Text]:
    """Parse a hash, which is JSON or a list of `key:value`."""
    try:
        entries = section(json.loads(raw)) if raw.startswith("{") else dict(entry.partition(":")[::2] for entry in raw.split(","))
    except (ValueError, RecursionError):
        raise mistake(raw, "this hash is not valid JSON", "correct it") from None
    return {key.strip(): Text(str(value).strip(), raw.where) for key, value in entries.items()}


FLUENTD = Format(
    name="fluentd",
    title="Fluentd",
    program_pattern=re.compile(r"fluentd|td-agent(?!-bit)"),
    config_pattern=re.compile(r"(?m)^\s*<(?:source|match|label|system)\b[^>\n]*>|^@include +[^\s\"]"),
    variable_pattern=re.compile(
        r"#\{ENV(?:\[|\.fetch\()['\"](?P<name>\w+)['\"][\])]?"
        r"(?:\s*(?:\|\||,)\s*(?:nil|use_nil|use_default|['\"]?)(?P<default>[^'\"})]*)['\"]?\)?)?\}"
    ),
    config_options=("-c", "--config"),
    default_config="/fluentd/etc/fluent.conf",
    read=_read,
    output_example="a <match> with `@type kafka2`, `elasticsearch` or `http`",
    image="fluent/fluentd-kubernetes-daemonset:v1.19.3-debian-kafka2-1.1",
    config_variables=("FLUENTD_CONF", "FLUENT_CONF"),
    image_files=tuple(f"/fluentd/etc/{name}.conf" for name in ("kubernetes", "systemd", "prometheus", "disable", "tail_container_parse")),
)
