"""Reads the inputs, filters and outputs of a Fluent Bit config into the reader's settings.

`fluent_bit_syntax.py` parses the files into sections, such as `[INPUT]`. An input gives its lines a
*tag*, and an output selects tags with a pattern such as `Match kube.*`. That pattern is the
output's *route*. The default values in this module are those of Fluent Bit.
"""

import math
import posixpath
import re
from collections.abc import Sequence
from typing import Any

from lab.logs.deployment import OutputKind
from lab.logs.formats import fluent_bit_syntax as syntax
from lab.logs.formats import http, kafka
from lab.logs.formats.fluent_bit_indentation import check_indentation
from lab.logs.formats.format import Format
from lab.logs.formats.pod_rules import PodCondition, all_of, any_of, field_matches, undecidable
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
_LUA_DROP = re.compile(r"return\s+-1\b")  # A Lua filter drops a line by returning -1.
_LUA_VARIABLE_WITHOUT_DEFAULT = re.compile(r"os\.getenv\(\s*[\"'](\w+)[\"']\s*\)(?!\s*or\b)")
"""This finds A in `os.getenv("A")`, but not in `os.getenv("A") or "default"`."""

_PlainSections = Sequence[tuple[str, dict[str, Any]]]
"""These are kinds with their settings, such as ("input", {"name": "tail"})."""


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    """Fill the reader's settings, and return a tree of the service and all plugins."""
    main_file = paths[-1]
    folder = posixpath.dirname(main_file)
    root = Setting(Syntax(reader, lambda key: [snake_case(key)]), main_file)
    loaded = list(syntax.load_sections(root.syntax, main_file, folder))
    all_sections = _plain_sections(loaded)
    _add_to_tree(root, loaded)
    service = section(root["service"].plain())

    for kind, settings in all_sections:
        name = reader.value(settings.get("name"))
        if kind in syntax.PLUGIN_KINDS and not name:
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
        _check_parser_files(reader.open_verbatim(parsers))

    reader.settings.add_flush_delay(reader.seconds(service.get("flush"), default=1.0))
    reader.record_state(folder=service.get("storage.path"))
    if reader.flag(service.get("http_server")):
        reader.settings.metrics_port = reader.port(service.get("http_port"), default=2020)
    return root


def snake_case(key: str) -> str:
    """Return "mem_buf_limit" for "Mem_Buf_Limit" or "memBufLimit". Fluent Bit accepts them all."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", key).lower()


def _plain_sections(loaded: Sequence[syntax.ParsedSection]) -> _PlainSections:
    """Return the settings of each section. A plugin's processors follow it as filters."""
    plain_sections = []
    for kind, setting in loaded:
        plain_sections.append((kind, section(setting.plain())))
        processors = sections(setting["processors"]["logs"].plain())
        plain_sections += [("filter", processor) for processor in processors]
    return plain_sections


def _add_to_tree(root: Setting, loaded: Sequence[syntax.ParsedSection]) -> None:
    """Merge all service sections into root["service"], and list plugins as in root["inputs"][0]."""
    for kind, setting in loaded:
        if kind == "service" and setting.exists:
            service = root.children.setdefault("service", setting)
            service.children.update(setting.children)
        elif kind in syntax.PLUGIN_KINDS:
            plugins = root.below(f"{kind}s").children
            plugins[len(plugins)] = setting


def _check_named_files(reader: Reader, settings: dict[str, Any], folder: str) -> None:
    for key in syntax.FILE_KEYS:
        for name in listed(settings.get(key)):
            files = reader.open_verbatim(name, folder)
            if key == "parsers_file":
                _check_parser_files(files)


def _check_parser_files(files: Sequence[TextFile]) -> None:
    for file in files:
        if not file.path.endswith(syntax.YAML_SUFFIXES):
            check_indentation(file)


def _read_input(reader: Reader, name: Text, settings: dict[str, Any]) -> None:
    if database := reader.value(settings.get("db"), role="state"):
        for suffix in ("", "-wal", "-shm"):  # SQLite keeps the latest offsets in these files.
            reader.record_state(file=database + suffix)

    if name != "tail":
        reader.settings.other_inputs.append(name)
        return
    if "path" not in settings:
        advice = "add one, such as /var/log/containers/*.log"
        raise mistake(name, "the input tail has no path", advice)

    patterns = reader.values(settings["path"], role="logs")
    excluded = reader.values(settings.get("exclude_path"))
    discovery_s = reader.seconds(settings.get("refresh_interval"), default=60.0)
    reader.record_file_input(patterns, excluded, discovery_s)


def _read_filter(reader: Reader, settings: dict[str, Any], folder: str) -> None:
    name = reader.value(settings.get("name"))
    plugin = name.lower()

    scripts = reader.open_verbatim(settings["script"], folder) if "script" in settings else []
    code = "\n".join([*(script.text for script in scripts), str(settings.get("code", ""))])
    for variable in _LUA_VARIABLE_WITHOUT_DEFAULT.findall(code):
        reader.require_variable(Text(variable, name.where))

    if plugin in _DROPPING_FILTERS or _LUA_DROP.search(code):
        samples = plugin not in ("grep", "throttle", "throttle_size")
        keeps = _grep_keeps(reader, settings) if plugin == "grep" else None
        rule = [settings, code]
        reader.settings.add_filter(f"filter {name}", name, rule, samples=samples, keeps=keeps)

    if plugin == "throttle":
        intervals = reader.number(settings.get("window"), default=5.0)
        lines_per_interval = reader.number(settings.get("rate"), default=1.0)
        interval_s = reader.seconds(settings.get("interval"), default=1.0)
        reader.settings.add_rate_limit(lines_per_interval * intervals, interval_s * intervals)


def _grep_keeps(reader: Reader, settings: dict[str, Any]) -> PodCondition:
    """Return the test for the pods that a grep filter keeps.

    Each `regex` or `exclude` rule is a field and a pattern: `$kubernetes['namespace_name'] ^shop$`.
    """

    def tests_of(key: str) -> list[PodCondition]:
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
        return undecidable(all_of([*keep, *drop]).fields)
    return all_of([*keep, any_of(drop).negated()])


def _lines_by_route(reader: Reader, all_sections: _PlainSections) -> dict[str, list[str]]:
    """Return the tags that each route can get, or {} if a line can have several tags."""
    tails = []
    raw_rules = []
    for _, settings in all_sections:
        plugin = reader.value(settings.get("name")).lower()
        if plugin == "tail":
            tails.append(settings)
        elif plugin == "rewrite_tag":
            raw_rules += listed(settings.get("rule"))
    rewrite_rules = [reader.value(rule) for rule in raw_rules]

    distinct_files = {(str(tail.get("path")), str(tail.get("exclude_path"))) for tail in tails}
    reads_file_twice = len(distinct_files) < len(tails)
    if reads_file_twice or any(_keeps_old_tag(reader, rule) for rule in rewrite_rules):
        return {}

    if rewrite_rules:
        tags = ["*"]
    else:
        # A tag such as kube.<pod_name> gets its parts from the file's name.
        templates = (reader.value(tail.get("tag"), default="tail.*") for tail in tails)
        tags = [re.sub(r"<\w+>", "*", template) for template in templates]

    lines_by_route = {}
    routes = {_route(reader, settings) for kind, settings in all_sections if kind == "output"}
    for route in routes - {""}:
        gets_lines = any(patterns_overlap(route, tag) for tag in tags)
        lines_by_route[route] = [route] if gets_lines else []
    return lines_by_route


def _keeps_old_tag(reader: Reader, rule: str) -> bool:
    """Read the last word of a rule of rewrite_tag, which has the form KEY REGEX NEW_TAG KEEP."""
    words = rule.split()
    return bool(words) and reader.flag(words[-1])


def _route(reader: Reader, output: dict[str, Any]) -> str:
    if "processors" in output:
        return ""  # The route is unknown: processors may drop lines that other outputs get.
    return str(reader.value(output.get("match")))


def _read_output(
    reader: Reader, name: Text, settings: dict[str, Any], service: dict[str, Any]
) -> None:
    if name == "kafka":
        _read_kafka_output(reader, name, settings)
        reader.settings.add_retry_pause(_retry_pause_s(reader, service, settings))
    elif name not in LOCAL_OUTPUTS:
        http.add_http_output(
            reader, name, settings, lambda: _http_output(reader, name, settings, service)
        )


def _retry_pause_s(reader: Reader, service: dict[str, Any], output: dict[str, Any]) -> float:
    """Return the longest pause, which doubles with each retry up to a cap (src/flb_scheduler.c)."""
    base_s = reader.seconds(service.get("scheduler.base"), default=5.0)
    cap_s = reader.seconds(service.get("scheduler.cap"), default=2000.0)
    limit = output.get("retry_limit")
    if reader.value(limit, role="tuning").lower() in ("no_limits", "false", "off"):
        return cap_s

    retries = reader.number(limit, default=1.0)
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

    host = reader.value(settings.get("host"), role="host", default="127.0.0.1")
    port = reader.value(settings.get("port"), role="port") or default_port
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

    topics = reader.values(settings.get("topics"), role="topic") or [Text("fluent-bit")]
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
