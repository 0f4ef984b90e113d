"""Reads the configs of Fluent Bit, in the classic format and in YAML.

Both formats are first turned into a flat list of *sections*, such as `[INPUT]` or an entry of
`pipeline.inputs`, with the included files in their places. Each section is then read by its kind.
An input gives its lines a *tag*, and an output's route is the pattern of tags in its `match`.
"""

import math
import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from lab.logs.deployment import OutputKind
from lab.logs.formats import http, kafka
from lab.logs.formats.fluent_bit_indentation import check_indentation
from lab.logs.formats.format import Format
from lab.logs.formats.pod_rules import PodTest, all_of, any_of, field_matches
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import (
    Text,
    TextFile,
    listed,
    mistake,
    section,
    sections,
    split_first_word,
)
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.tree import Setting, Syntax
from lab.logs.formats.yaml_files import yaml_config
from lab.logs.topics import patterns_overlap

LOCAL_OUTPUTS = ("stdout", "null", "file", "counter", "flowcounter", "prometheus_exporter")
_HTTP_OUTPUTS: dict[str, tuple[OutputKind, int]] = {
    "es": ("opensearch", 9200),
    "opensearch": ("opensearch", 9200),
    "loki": ("loki", 3100),
    "splunk": ("splunk", 8088),
    "http": ("json", 80),
    "opentelemetry": ("otlp-http", 80),
}
"""This has the protocol and the default port of each output."""
_DOUBLINGS_MAX = 32  # This keeps a huge limit on retries from overflowing the pause.
_TOKEN_SCHEMES = {"bearer_token": "Bearer", "splunk_token": "Splunk", "http_api_key": "ApiKey"}
_DROPPING_FILTERS = ("grep", "throttle", "throttle_size", "sampling")
_FILE_KEYS = ("parsers_file", "plugins_file", "streams_file", "upstream")
_REPEATABLE_KEYS = (*_FILE_KEYS, "header", "rule", "regex", "exclude")
_PLUGIN_KINDS = ("input", "filter", "output")
_YAML_SUFFIXES = (".yaml", ".yml")
_LUA_DROP = re.compile(r"return\s+-1\b")
_LUA_VARIABLE_WITHOUT_DEFAULT = re.compile(r"os\.getenv\(\s*[\"'](\w+)[\"']\s*\)(?!\s*or\b)")


class _Section(NamedTuple):
    """Holds a section's kind, such as `input` or `service`, and its place in the tree."""

    kind: str
    setting: Setting


_PlainSections = Sequence[tuple[str, dict[str, Any]]]  # Each has a kind and its settings.


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    """Fill the reader's settings, and return a tree of the service and all plugins."""
    folder = posixpath.dirname(paths[-1])
    root = Setting(Syntax(reader, lambda key: [snake_case(key)]), paths[-1])
    all_sections = _merge_sections(root, list(_load_sections(root.syntax, paths[-1], folder)))
    service = section(root["service"].plain())

    for kind, settings in all_sections:
        name = reader.value(settings.get("name"))
        if kind in _PLUGIN_KINDS and not name:
            advice = "add the plugin's name, such as `name tail`"
            raise mistake(settings, f"this {kind} has no name", advice)
        if kind == "input":
            _read_input(reader, Text(name.lower(), name.where), settings)
        elif kind == "output":
            _read_output(reader, Text(name.lower(), name.where), settings, service)

    for kind, settings in all_sections:
        if kind == "filter":
            _read_filter(reader, settings, folder)
        _check_named_files(reader, settings, folder)
    reader.settings.lines_by_route = _lines_by_route(reader, all_sections)
    for parsers in reader.options("-R", "--parser"):
        _check_parser_files(reader.open(parsers, parsed=False))

    reader.record_flush_delay(reader.seconds(service.get("flush"), 1.0))
    reader.record_state(folder=service.get("storage.path"))
    if reader.flag(service.get("http_server")):
        reader.settings.metrics_port = reader.port(service.get("http_port"), 2020)
    return root


def snake_case(key: str) -> str:
    """Return the usual spelling of a key. Fluent Bit accepts any letter case, and camel case."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", key).lower()


def _merge_sections(root: Setting, loaded: Sequence[_Section]) -> _PlainSections:
    """Add sections to the tree, and return their plain settings. Processors count as filters."""
    plain_sections = []
    for kind, setting in loaded:
        plain_sections.append((kind, section(setting.plain())))
        processors = sections(setting["processors"]["logs"].plain())
        plain_sections += [("filter", processor) for processor in processors]

        if kind == "service" and setting.exists:
            root.children.setdefault(kind, setting).children.update(setting.children)
        elif kind in _PLUGIN_KINDS:
            plugins = root.below(f"{kind}s").children
            plugins[len(plugins)] = setting
    return plain_sections


def _load_sections(syntax: Syntax, name: Any, folder: str) -> Iterator[_Section]:
    for file in syntax.reader.open(name, folder):
        if file.path.endswith(_YAML_SUFFIXES):
            yield from _parse_yaml(syntax, file)
        else:
            yield from _parse_classic(syntax, file, folder)


def _parse_yaml(syntax: Syntax, file: TextFile) -> Iterator[_Section]:
    tree = Setting(syntax, file.path).load(yaml_config(file), file.path)
    syntax.reader.defined.update(section(tree["env"].value))
    for include in tree["includes"]:
        yield from _load_sections(syntax, include.value, posixpath.dirname(file.path))

    yield _Section("service", tree["service"])
    for kind in _PLUGIN_KINDS:
        for plugin in tree["pipeline"][f"{kind}s"]:
            if isinstance(plugin.value, dict):
                yield _Section(kind, plugin)


def _parse_classic(syntax: Syntax, file: TextFile, folder: str) -> list[_Section]:
    """Parse a file line by line. A header starts a section, and indented lines belong to it."""
    parsed: list[_Section] = []
    for line in file.lines():
        key, value = split_first_word(line)
        if key.upper() == "@INCLUDE":
            parsed += _load_sections(syntax, Text(value, line.where), folder)
        elif key.upper() == "@SET":
            name, _, content = value.partition("=")
            syntax.reader.defined[name.strip()] = Text(content.strip(), line.where)
        elif header := re.fullmatch(r"\s*\[(\w+)\](\s*#.*)?", line):
            parsed.append(_start_section(syntax, file, header[1].lower(), parsed))
        elif not parsed or not line[0].isspace():
            cause = "this line is neither a [SECTION] nor a setting that is indented below one"
            raise mistake(line, cause, "indent it, or correct it")
        elif not value:
            advice = "write the key and the value on one line, with a space between them"
            raise mistake(line, "this setting has no value", advice)
        else:
            _add_setting(parsed[-1].setting, key, Text(value, line.where))

    check_indentation(file)
    return parsed


def _start_section(syntax: Syntax, file: TextFile, kind: str, earlier: list[_Section]) -> _Section:
    """Return an empty section of a classic file, with the path that it would have in YAML."""
    kinds_in_file = [parsed.kind for parsed in earlier if parsed.setting.file == file.path]
    path = ("pipeline", f"{kind}s", kinds_in_file.count(kind)) if kind in _PLUGIN_KINDS else (kind,)
    return _Section(kind, Setting(syntax, file.path).load({}, file.path, path))


def _add_setting(parent: Setting, key: str, text: Text) -> None:
    setting = parent.below(Text(key, text.where))
    value = [*listed(setting.value), text] if key.lower() in _REPEATABLE_KEYS else text
    setting.load(value, parent.file, (*parent.path, key))


def _check_named_files(reader: Reader, settings: dict[str, Any], folder: str) -> None:
    for key in _FILE_KEYS:
        for name in listed(settings.get(key)):
            files = reader.open(name, folder, parsed=False)
            if key == "parsers_file":
                _check_parser_files(files)


def _check_parser_files(files: Sequence[TextFile]) -> None:
    for file in files:
        if not file.path.endswith(_YAML_SUFFIXES):
            check_indentation(file)


def _read_input(reader: Reader, name: Text, settings: dict[str, Any]) -> None:
    if database := reader.value(settings.get("db"), "state"):
        for suffix in ("", "-wal", "-shm"):  # SQLite keeps the latest offsets in these files.
            reader.record_state(file=database + suffix)

    if name != "tail":
        reader.settings.other_inputs.append(name)
        return
    if "path" not in settings:
        advice = "add one, such as /var/log/containers/*.log"
        raise mistake(name, "the input tail has no path", advice)

    patterns = reader.values(settings["path"], "logs")
    excluded = reader.values(settings.get("exclude_path"))
    discovery_s = reader.seconds(settings.get("refresh_interval"), 60.0)
    reader.record_file_input(patterns, excluded, discovery_s)


def _read_filter(reader: Reader, settings: dict[str, Any], folder: str) -> None:
    name = reader.value(settings.get("name"))
    plugin = name.lower()

    scripts = reader.open(settings["script"], folder, parsed=False) if "script" in settings else []
    code = "\n".join([*(script.text for script in scripts), str(settings.get("code", ""))])
    for variable in _LUA_VARIABLE_WITHOUT_DEFAULT.findall(code):
        # The look-up gives the variable a value if it is unset.
        reader.variables.get(Text(variable, name.where), "", None)

    if plugin in _DROPPING_FILTERS or _LUA_DROP.search(code):
        samples = plugin not in ("grep", "throttle", "throttle_size")
        keeps = _grep_keeps(reader, settings) if plugin == "grep" else None
        reader.record_filter(f"filter {name}", name, [settings, code], samples=samples, keeps=keeps)

    if plugin == "throttle":
        intervals = reader.number(settings.get("window"), 5.0)
        lines_per_interval = reader.number(settings.get("rate"), 1.0)
        interval_s = reader.seconds(settings.get("interval"), 1.0)
        reader.record_rate_limit(lines_per_interval * intervals, interval_s * intervals)


def _grep_keeps(reader: Reader, settings: dict[str, Any]) -> PodTest:
    """Return the test for the pods that a grep filter's `regex` and `exclude` rules keep."""

    def tests_of(key: str) -> list[PodTest]:
        rules = map(reader.value, listed(settings.get(key)))
        return [field_matches(*split_first_word(rule)) for rule in rules]

    keep = tests_of("regex")
    drop = tests_of("exclude")
    operator = reader.value(settings.get("logical_op")).lower()
    if operator in ("and", "or"):
        combine = all_of if operator == "and" else any_of
        return combine(keep) if keep else combine(drop).negated()

    # Without an operator, any rule after a `regex` makes the result unknown.
    rule_order = [key for key in settings if key in ("regex", "exclude")]
    if len(keep) > 1 or rule_order in ([], ["regex", "exclude"]):
        return PodTest(fields=all_of([*keep, *drop]).fields)
    return all_of([*keep, any_of(drop).negated()])


def _lines_by_route(reader: Reader, all_sections: _PlainSections) -> dict[str, list[str]]:
    """Return the tags that each route can get. An empty result means that any can get any line."""
    tails = []
    raw_rules = []
    for _, settings in all_sections:
        plugin = reader.value(settings.get("name")).lower()
        if plugin == "tail":
            tails.append(settings)
        elif plugin == "rewrite_tag":
            raw_rules += listed(settings.get("rule"))
    rewrite_rules = [reader.value(rule) for rule in raw_rules]

    # The last word of a rule says whether the line also keeps its old tag.
    keep_flags = ("".join(rule.split()[-1:]) for rule in rewrite_rules)
    distinct_files = {(str(tail.get("path")), str(tail.get("exclude_path"))) for tail in tails}
    if len(distinct_files) < len(tails) or any(map(reader.flag, keep_flags)):
        return {}

    if rewrite_rules:
        tags = ["*"]
    else:
        templates = (reader.value(tail.get("tag"), default="tail.*") for tail in tails)
        tags = [re.sub(r"<\w+>", "*", template) for template in templates]

    lines_by_route = {}
    routes = {_route(reader, settings) for kind, settings in all_sections if kind == "output"}
    for route in routes - {""}:
        gets_lines = any(patterns_overlap(route, tag) for tag in tags)
        lines_by_route[route] = [route] if gets_lines else []
    return lines_by_route


def _route(reader: Reader, output: dict[str, Any]) -> str:
    if "processors" in output:
        return ""  # The route is unknown: processors may drop lines that other outputs get.
    return str(reader.value(output.get("match")))


def _read_output(
    reader: Reader, name: Text, settings: dict[str, Any], service: dict[str, Any]
) -> None:
    if name == "kafka":
        _read_kafka_output(reader, name, settings)
        reader.record_retry_pause(_retry_pause_s(reader, service, settings))
    elif name not in LOCAL_OUTPUTS:
        http.add_http_output(
            reader, name, settings, lambda: _http_output(reader, name, settings, service)
        )


def _retry_pause_s(reader: Reader, service: dict[str, Any], output: dict[str, Any]) -> float:
    """Return the longest pause, which doubles with each retry up to a cap (src/flb_scheduler.c)."""
    base_s = reader.seconds(service.get("scheduler.base"), 5.0)
    cap_s = reader.seconds(service.get("scheduler.cap"), 2000.0)
    if reader.value(output.get("retry_limit"), "tuning").lower() in ("no_limits", "false", "off"):
        return cap_s

    retries = reader.number(output.get("retry_limit"), 1.0)
    return min(cap_s, base_s * math.pow(2, min(retries, _DOUBLINGS_MAX)))


def _http_output(
    reader: Reader, name: Text, settings: dict[str, Any], service: dict[str, Any]
) -> http.HttpOutput | None:
    if name not in _HTTP_OUTPUTS:
        return None
    _refuse_unsupported(reader, name, settings)

    kind, default_port = _HTTP_OUTPUTS[name]
    if kind == "opensearch":
        for key in ("Suppress_Type_Name", "Replace_Dots"):
            if not reader.flag(settings.get(key.lower())):
                reader.settings.bulk_settings_off.append(Text(key, name.where))

    host = reader.value(settings.get("host"), "host", "127.0.0.1")
    port = reader.value(settings.get("port"), "port") or default_port
    output = http.HttpOutput(
        kind="otlp-grpc" if reader.flag(settings.get("grpc")) else kind,
        urls=Text(f"{host}:{port}", host.where or name.where),
        tls=reader.flag(settings.get("tls")),
        tls_files=tls_settings(settings, "tls.ca_file", "tls.crt_file", "tls.key_file"),
        server_name=settings.get("tls.vhost"),
        user=settings.get("http_user"),
        password=settings.get("http_passwd"),
        headers=http.header_lines(settings.get("header")),
    )

    has_only_ca_folder = "tls.ca_path" in settings and "tls.ca_file" not in settings
    if output.tls and has_only_ca_folder and reader.flag(settings.get("tls.verify"), default=True):
        cause = "the lab cannot add its CA to the folder in tls.ca_path"
        raise mistake(name, cause, "for the test, add tls.ca_file with any path")

    for key, scheme in _TOKEN_SCHEMES.items():
        if key in settings:
            output.token = (scheme, settings[key])
            break
    output.route = _route(reader, settings)
    output.retry_pause_s = _retry_pause_s(reader, service, settings)
    return output


def _refuse_unsupported(reader: Reader, name: Text, settings: dict[str, Any]) -> None:
    uses_aws = reader.flag(settings.get("aws_auth"))
    uses_oauth = reader.flag(settings.get("oauth2.enable"))
    if uses_aws:
        raise http.unsupported_login(name, "AWS SigV4")
    if uses_oauth:
        raise http.unsupported_login(name, "OAuth")
    if "cloud_id" in settings or "cloud_auth" in settings:
        raise http.unsupported_login(name, "an Elastic Cloud ID")

    http.refuse_proxy(reader, settings.get("proxy"))
    if "upstream" in settings:
        cause = "its servers are in an upstream file, which the lab does not read"
        raise mistake(name, cause, "for the test, set `host` and `port`")


def _read_kafka_output(reader: Reader, name: Text, settings: dict[str, Any]) -> None:
    if reader.flag(settings.get("aws_msk_iam")) or "aws_msk_iam_cluster_arn" in settings:
        raise kafka.unsupported_login(name, "MSK IAM")

    topics = reader.values(settings.get("topics"), "topic") or [Text("fluent-bit")]
    if "topic_key" in settings and reader.flag(settings.get("dynamic_topic")):
        topics.append(Text("*"))
    route = _route(reader, settings)
    output = kafka.KafkaOutput(name, settings.get("brokers"), topics, route=route)

    options = {"security.protocol": "PLAINTEXT"}
    for key, value in settings.items():
        if key.startswith("rdkafka."):
            options[key.removeprefix("rdkafka.")] = value
    kafka.apply_librdkafka_options(reader, output, options)
    kafka.add_output(reader, output)


FLUENT_BIT = Format(
    name="fluent-bit",
    title="Fluent Bit",
    program_pattern=re.compile(r"fluent-?bit|td-agent-bit"),
    config_pattern=re.compile(
        r"(?m)^\s*\[(?i:SERVICE|INPUT|OUTPUT|FILTER)\]|^@(?:INCLUDE|SET) |^(?:pipeline|includes):"
    ),
    variable_pattern=re.compile(r"\$\{(?P<name>[\w.-]+)(?::-(?P<default>[^}]*))?\}"),
    config_options=("-c", "--config"),
    default_config="/fluent-bit/etc/fluent-bit.conf",
    read=_read,
    output_example="an output with `name kafka`, `es`, `loki` or `http`",
    image_files=("/fluent-bit/etc/parsers*.conf", "/fluent-bit/etc/plugins.conf"),
    working_folder_options=("-w", "--workdir"),
)
