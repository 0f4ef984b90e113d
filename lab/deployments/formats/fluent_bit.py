"""Reads the inputs, filters and outputs of a Fluent Bit config into the reader's settings.

`fluent_bit_syntax.py` parses the files into sections, such as `[INPUT]`. An input gives its lines a
*tag*, and an output selects tags with a pattern such as `Match kube.*`. That pattern is the
output's *route*. The default values in this module are those of Fluent Bit.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import math
import posixpath
import re
from collections.abc import Sequence

from lab.deployments.deployment import OutputKind
from lab.deployments.formats import fluent_bit_syntax, http, kafka
from lab.deployments.formats.fluent_bit_classic import PIPELINE_KINDS, check_indentation
from lab.deployments.formats.fluent_bit_syntax import ParsedSection
from lab.deployments.formats.format import Format
from lab.deployments.formats.pod_rules import (
    PodCondition,
    all_of,
    any_of,
    field_matches,
    undecidable,
)
from lab.deployments.formats.reader import Options, Reader
from lab.deployments.formats.text import (
    Text,
    TextFile,
    listed,
    mistake,
    section,
    sections,
    split_first_word,
)
from lab.deployments.formats.tls import tls_settings
from lab.deployments.formats.tree import Setting, Syntax
from lab.deployments.topics import patterns_overlap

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
_DETERMINISTIC_FILTERS = ("grep", "throttle", "throttle_size")
"""These filters drop lines by fixed rules. A sampler or a Lua script may drop them by chance."""
_UNKNOWN_ROUTE = ""
_LUA_DROP = re.compile(r"return\s+-1\b")  # A Lua filter drops a line by returning -1.
_LUA_VARIABLE_WITHOUT_DEFAULT = re.compile(r"os\.getenv\(\s*[\"'](\w+)[\"']\s*\)(?!\s*or\b)")
"""This finds A in `os.getenv("A")`, but not in `os.getenv("A") or "default"`."""

_PlainSections = Sequence[tuple[str, Options]]
"""These are kinds with their settings, such as ("input", {"name": "tail"})."""


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    """Fill the reader's settings, and return a tree of the service and all plugins."""
    main_file = paths[-1]  # The last --config wins.
    folder = posixpath.dirname(main_file)
    syntax = Syntax(reader, names=lambda key: [snake_case(key)])
    parsed = list(fluent_bit_syntax.load_sections(syntax, main_file, folder))
    all_sections = _plain_sections(parsed)
    root = _editable_tree(Setting(syntax, main_file), parsed)
    service = section(root["service"].plain())

    # An unset variable gets its value at its first use, so inputs and outputs come first.
    _read_inputs_and_outputs(reader, all_sections, service)
    for kind, options in all_sections:
        if kind == "filter":
            _read_filter(reader, options, folder)
        _check_named_files(reader, options, folder)
    reader.settings.lines_by_route = _tags_by_route(reader, all_sections)
    _read_service(reader, service)
    return root


def _read_inputs_and_outputs(
    reader: Reader, all_sections: _PlainSections, service: Options
) -> None:
    for kind, options in all_sections:
        name = reader.value(options.get("name"))
        if kind in PIPELINE_KINDS and not name:
            advice = "add the plugin's name, such as `name tail`"
            raise mistake(options, f"this {kind} has no name", advice)
        if kind == "input":
            _read_input(reader, Text(name.lower(), name.where), options)
        elif kind == "output":
            _read_output(reader, Text(name.lower(), name.where), options, service)


def _read_service(reader: Reader, service: Options) -> None:
    for parsers in reader.argument_values("-R", "--parser"):
        _check_parser_files(reader.open_verbatim(parsers))

    reader.settings.note_flush_delay(reader.seconds(service.get("flush"), default=1.0))
    reader.record_state(folder=service.get("storage.path"))
    if reader.flag(service.get("http_server")):
        reader.settings.metrics_port = reader.port(service.get("http_port"), default=2020)


def snake_case(key: str) -> str:
    """Return "mem_buf_limit" for "Mem_Buf_Limit" or "memBufLimit". Fluent Bit accepts them all."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", key).lower()


def _plain_sections(parsed: Sequence[ParsedSection]) -> _PlainSections:
    """Return the settings of each section. A plugin's processors follow it as filters."""
    plain_sections = []
    for kind, setting in parsed:
        plain_sections.append((kind, section(setting.plain())))
        processors = sections(setting["processors"]["logs"].plain())
        plain_sections += [("filter", processor) for processor in processors]
    return plain_sections


def _editable_tree(root: Setting, parsed: Sequence[ParsedSection]) -> Setting:
    """Merge all service sections into root["service"], and list plugins as in root["inputs"][0]."""
    for kind, setting in parsed:
        if kind in PIPELINE_KINDS:
            root.ensure_child(f"{kind}s").append(setting)
        elif kind == "service" and "service" in root.children:
            root["service"].children.update(setting.children)
        elif kind == "service" and setting.exists:
            root.children["service"] = setting
    return root


def _check_named_files(reader: Reader, options: Options, folder: str) -> None:
    for key in fluent_bit_syntax.FILE_KEYS:
        for name in listed(options.get(key)):
            files = reader.open_verbatim(name, folder)
            if key == "parsers_file":
                _check_parser_files(files)


def _check_parser_files(files: Sequence[TextFile]) -> None:
    for file in files:
        if not file.path.endswith(fluent_bit_syntax.YAML_SUFFIXES):
            check_indentation(file)


def _read_input(reader: Reader, name: Text, options: Options) -> None:
    if database := reader.value(options.get("db"), role="state"):
        for suffix in ("", "-wal", "-shm"):  # SQLite keeps the latest offsets in these files.
            reader.record_state(file=database + suffix)

    if name != "tail":
        reader.settings.other_inputs.append(name)
        return
    if "path" not in options:
        advice = "add one, such as /var/log/containers/*.log"
        raise mistake(name, "the input tail has no path", advice)

    patterns = reader.values(options["path"], role="logs")
    excluded = reader.values(options.get("exclude_path"))
    discovery_s = reader.seconds(options.get("refresh_interval"), default=60.0)
    reader.record_file_input(patterns, excluded, discovery_s)


def _read_filter(reader: Reader, options: Options, folder: str) -> None:
    name = reader.value(options.get("name"))
    plugin = name.lower()

    scripts = reader.open_verbatim(options["script"], folder) if "script" in options else []
    code = "\n".join([*(script.text for script in scripts), str(options.get("code", ""))])
    for variable in _LUA_VARIABLE_WITHOUT_DEFAULT.findall(code):
        reader.require_variable(Text(variable, name.where))

    if plugin in (*_DETERMINISTIC_FILTERS, "sampling") or _LUA_DROP.search(code):
        reader.settings.add_filter(
            f"filter {name}",
            place=name,
            rule=[options, code],  # The lab searches both for mentions of a pod's metadata.
            samples=plugin not in _DETERMINISTIC_FILTERS,
            keeps=_grep_keeps(reader, options) if plugin == "grep" else None,
        )

    if plugin == "throttle":
        intervals = reader.number(options.get("window"), default=5.0)
        lines_per_interval = reader.number(options.get("rate"), default=1.0)
        interval_s = reader.seconds(options.get("interval"), default=1.0)
        reader.settings.add_rate_limit(lines_per_interval * intervals, interval_s * intervals)


def _grep_keeps(reader: Reader, options: Options) -> PodCondition:
    """Return the condition for the pods that a grep filter keeps.

    Each `regex` or `exclude` rule is a field and a pattern: `$kubernetes['namespace_name'] ^shop$`.
    """

    def conditions_of(key: str) -> list[PodCondition]:
        rules = map(reader.value, listed(options.get(key)))
        return [field_matches(*split_first_word(rule)) for rule in rules]

    keep = conditions_of("regex")
    drop = conditions_of("exclude")
    operator = reader.value(options.get("logical_op")).lower()
    if operator in ("and", "or"):  # With an operator, Fluent Bit allows only one kind of rule.
        combine = all_of if operator == "and" else any_of
        return combine(keep) if keep else combine(drop).negated()

    # Otherwise the rules apply in their order. The lab models any `exclude` rules, followed by at
    # most one `regex`.
    rule_kinds = [key for key in options if key in ("regex", "exclude")]
    has_rule_after_regex = len(keep) > 1 or rule_kinds == ["regex", "exclude"]
    if has_rule_after_regex or not rule_kinds:
        return undecidable(all_of([*keep, *drop]).fields)
    return all_of([*keep, any_of(drop).negated()])


def _tags_by_route(reader: Reader, all_sections: _PlainSections) -> dict[str, list[str]]:
    """Return the tags of log files that each route gets. A route that is left out may get any.

    With the input tag kube.* and two outputs, this could be {"kube.*": ["kube.*"], "host.*": []}.
    """
    tails = _plugins_named(reader, all_sections, "tail")
    rewrite_rules: list[Text] = []
    for options in _plugins_named(reader, all_sections, "rewrite_tag"):
        rewrite_rules += map(reader.value, listed(options.get("rule")))

    distinct_files = {(str(tail.get("path")), str(tail.get("exclude_path"))) for tail in tails}
    reads_file_twice = len(distinct_files) < len(tails)
    if reads_file_twice or any(_keeps_old_tag(reader, rule) for rule in rewrite_rules):
        return {}  # One line can have several tags, so distinct patterns prove nothing.

    tags = ["*"] if rewrite_rules else [_tag_pattern(reader, tail) for tail in tails]
    routes = {_route(reader, options) for kind, options in all_sections if kind == "output"}
    tags_by_route = {}
    for route in routes - {_UNKNOWN_ROUTE}:
        gets_lines = any(patterns_overlap(route, tag) for tag in tags)
        tags_by_route[route] = [route] if gets_lines else []
    return tags_by_route


def _plugins_named(reader: Reader, all_sections: _PlainSections, name: str) -> list[Options]:
    return [
        options for _, options in all_sections if reader.value(options.get("name")).lower() == name
    ]


def _tag_pattern(reader: Reader, tail: Options) -> str:
    """Return "kube.*" for the tag kube.<pod_name>, which gets its parts from the file's name."""
    return re.sub(r"<\w+>", "*", reader.value(tail.get("tag"), default="tail.*"))


def _keeps_old_tag(reader: Reader, rule: str) -> bool:
    """Read the last word of a rule of rewrite_tag, which has the form KEY REGEX NEW_TAG KEEP."""
    words = rule.split()
    return bool(words) and reader.flag(words[-1])


def _route(reader: Reader, output: Options) -> str:
    if "processors" in output:
        return _UNKNOWN_ROUTE  # Processors may drop lines that other outputs get.
    return str(reader.value(output.get("match")))


def _read_output(reader: Reader, name: Text, options: Options, service: Options) -> None:
    if name == "kafka":
        _read_kafka_output(reader, name, options)
        reader.settings.note_retry_pause(_retry_pause_s(reader, service, options))
    elif name not in LOCAL_OUTPUTS:
        http.add_http_output(
            reader, name, options, lambda: _http_output(reader, name, options, service)
        )


def _retry_pause_s(reader: Reader, service: Options, output: Options) -> float:
    """Return the longest pause, which doubles with each retry up to a cap (src/flb_scheduler.c)."""
    base_s = reader.seconds(service.get("scheduler.base"), default=5.0)
    cap_s = reader.seconds(service.get("scheduler.cap"), default=2000.0)
    limit = output.get("retry_limit")
    if reader.value(limit, role="tuning").lower() in ("no_limits", "false", "off"):
        return cap_s

    retries = reader.number(limit, default=1.0)
    return min(cap_s, base_s * math.pow(2, min(retries, _DOUBLINGS_MAX)))


def _http_output(
    reader: Reader, name: Text, options: Options, service: Options
) -> http.HttpOutput | None:
    if name not in _HTTP_OUTPUTS:
        return None
    _refuse_unsupported(reader, name, options)

    kind, default_port = _HTTP_OUTPUTS[name]
    if kind == "opensearch":
        _record_risky_bulk_options(reader, name, options)

    host = reader.value(options.get("host"), role="host", default="127.0.0.1")
    port = reader.value(options.get("port"), role="port") or default_port
    return http.HttpOutput(
        kind="otlp-grpc" if reader.flag(options.get("grpc")) else kind,
        urls=Text(f"{host}:{port}", host.where or name.where),
        added_path=str(options.get("logs_uri", "")),
        tls=_read_tls(reader, name, options),
        tls_files=tls_settings(options, "tls.ca_file", "tls.crt_file", "tls.key_file"),
        server_name=options.get("tls.vhost"),
        user=options.get("http_user"),
        password=options.get("http_passwd"),
        headers=http.header_lines(options.get("header")),
        token=_token(options),
        route=_route(reader, options),
        retry_pause_s=_retry_pause_s(reader, service, options),
    )


def _record_risky_bulk_options(reader: Reader, name: Text, options: Options) -> None:
    """Record the options without which Elasticsearch may reject lines, so the user is warned."""
    for key in ("Suppress_Type_Name", "Replace_Dots"):
        if not reader.flag(options.get(key.lower())):
            reader.settings.bulk_settings_off.append(Text(key, name.where))


def _read_tls(reader: Reader, name: Text, options: Options) -> bool:
    """Return whether an output uses TLS. Refuse one that could not trust the lab's CA."""
    uses_tls = reader.flag(options.get("tls"))
    has_only_ca_folder = "tls.ca_path" in options and "tls.ca_file" not in options
    if uses_tls and has_only_ca_folder and reader.flag(options.get("tls.verify"), default=True):
        cause = "the lab cannot add its CA to the folder in tls.ca_path"
        raise mistake(name, cause, "for the test, add tls.ca_file with any path")
    return uses_tls


def _token(options: Options) -> http.Token | None:
    for key, scheme in _TOKEN_SCHEMES.items():
        if key in options:
            return http.Token(scheme, options[key])
    return None


def _refuse_unsupported(reader: Reader, name: Text, options: Options) -> None:
    uses_aws = reader.flag(options.get("aws_auth"))
    uses_oauth = reader.flag(options.get("oauth2.enable"))
    if uses_aws:
        raise http.unsupported_login(name, "AWS SigV4")
    if uses_oauth:
        raise http.unsupported_login(name, "OAuth")
    if "cloud_id" in options or "cloud_auth" in options:
        raise http.unsupported_login(name, "an Elastic Cloud ID")

    http.refuse_proxy(reader, options.get("proxy"))
    if "upstream" in options:
        cause = "its servers are in an upstream file, which the lab does not read"
        raise mistake(name, cause, "for the test, set `host` and `port`")


def _read_kafka_output(reader: Reader, name: Text, options: Options) -> None:
    if reader.flag(options.get("aws_msk_iam")) or "aws_msk_iam_cluster_arn" in options:
        raise kafka.unsupported_login(name, "MSK IAM")

    topics = reader.values(options.get("topics"), role="topic") or [Text("fluent-bit")]
    if "topic_key" in options and reader.flag(options.get("dynamic_topic")):
        topics.append(Text("*"))
    route = _route(reader, options)
    output = kafka.KafkaOutput(name, options.get("brokers"), topics, route=route)

    client_options = {"security.protocol": "PLAINTEXT"}
    for key, value in options.items():
        if key.startswith("rdkafka."):
            client_options[key.removeprefix("rdkafka.")] = value
    kafka.apply_librdkafka_options(reader, output, client_options)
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
    parse=_read,
    output_example="an output with `name kafka`, `es`, `loki` or `http`",
    image_files=("/fluent-bit/etc/parsers*.conf", "/fluent-bit/etc/plugins.conf"),
    working_folder_options=("-w", "--workdir"),
)
