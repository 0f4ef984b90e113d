"""Reads the configs of Fluentd.

A config is a tree of *directives* (see `fluentd_syntax.py`). Each `<source>` is an input, each
`<match>` or `<store>` an output, and the setting `@type` names the plugin. The stores of one `copy`
output get the same lines, so they share a *route*, which is that output's file and line.
The default values in this module are those of Fluentd and its plugins.
"""

import json
import math
import re
from collections.abc import Sequence
from functools import partial
from typing import Any

from lab.logs.formats import http, kafka
from lab.logs.formats.fluentd_syntax import Directive, parse_config
from lab.logs.formats.format import Format
from lab.logs.formats.pod_rules import PodCondition, all_of, any_of, field_matches
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import Text, listed, mistake, section, where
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
_DROPPING_FILTERS = ("grep", "throttle", "sampling", "sampling_filter", "suppress")


def _read(reader: Reader, paths: Sequence[str]) -> None:
    root = parse_config(reader, paths[-1])
    directives = list(root.descendants())

    routes: dict[Directive, str] = {}  # Each <store> of a copy gets the copy's file and line.
    for directive in directives:
        if directive.settings.get("@type") == "copy":
            routes |= dict.fromkeys(directive.children, directive.name.where)

    sources_last = sorted(directives, key=lambda directive: directive.name == "source")
    for directive in sources_last:
        plugin = reader.value(directive.plugin)
        if directive.name in ("match", "store"):
            _read_output(reader, plugin, directive, routes.get(directive, ""))
        elif directive.name == "source":
            _read_source(reader, plugin, directive.settings)
        elif directive.name == "filter" and plugin in _DROPPING_FILTERS:
            _read_filter(reader, plugin, directive)
        elif directive.name in ("buffer", "storage") and (path := directive.settings.get("path")):
            _record_buffer_path(reader, path)

    reader.settings.lines_by_route = _lines_by_route(directives)
    reader.record_state(folder=root.child("system").settings.get("root_dir"))


def _read_source(reader: Reader, plugin: Text, settings: dict[str, Any]) -> None:
    if plugin == "tail":
        patterns = reader.values(settings.get("path"), role="logs")
        excluded = reader.values(settings.get("exclude_path"))
        discovery_s = reader.seconds(settings.get("refresh_interval"), default=60.0)
        reader.record_file_input(patterns, excluded, discovery_s)
        reader.record_state(file=_state_path(reader, settings.get("pos_file")))
    elif plugin == "prometheus":
        reader.settings.metrics_port = reader.port(settings.get("port"), default=24231)
    else:
        reader.settings.other_inputs.append(plugin)


def _read_filter(reader: Reader, plugin: Text, directive: Directive) -> None:
    rules = [rule.settings for rule in directive.descendants()]
    samples = plugin.startswith("sampling")
    keeps = _grep_keeps(directive) if plugin == "grep" else None
    reader.settings.add_filter(f"filter {plugin}", plugin, rules, samples=samples, keeps=keeps)

    if plugin == "throttle":
        lines = reader.number(directive.settings.get("group_bucket_limit"), default=6000.0)
        window_s = reader.seconds(directive.settings.get("group_bucket_period_s"), default=60.0)
        reader.settings.add_rate_limit(lines, window_s)


def _grep_keeps(grep: Directive) -> PodCondition:
    """Return the test for the pods that pass each <regexp>, <exclude>, <and> and <or> of a grep."""
    tests = []
    for part in grep.children:
        rules = part.children if part.name in ("and", "or") else [part]
        combine = any_of if part.name == "or" else all_of
        matches = combine([_rule_matches(rule) for rule in rules])

        # A group has either only <regexp> or only <exclude> rules.
        excludes = any(rule.name == "exclude" for rule in rules)
        tests.append(matches.negated() if excludes else matches)
    return all_of(tests)


def _rule_matches(rule: Directive) -> PodCondition:
    pattern = str(rule.settings.get("pattern", ""))
    if ruby_literal := re.fullmatch(r"/(.*)/(i?)", pattern):  # An example is /^shop$/i.
        body, ignores_case = ruby_literal.groups()
        pattern = f"(?i){body}" if ignores_case else body
    return field_matches(rule.settings.get("key", ""), pattern)


def _lines_by_route(directives: Sequence[Directive]) -> dict[str, list[str]]:
    """Return `Settings.lines_by_route`. An empty result means that any route can get any line.

    Only the first `<match>` gets a line, unless the config reads it twice or sends a copy on.
    """
    tails = [directive.settings for directive in directives if directive.plugin == "tail"]
    distinct_files = {(tail.get("path"), tail.get("exclude_path")) for tail in tails}
    reads_file_twice = len(distinct_files) < len(tails)
    if reads_file_twice or any(map(_sends_copy_on, directives)):
        return {}

    routes = [directive.name.where for directive in directives if directive.plugin == "copy"]
    # Outputs outside of a copy have the route "", and share their lines with no other output.
    return {"": [], **{route: [route] for route in routes}}


def _sends_copy_on(directive: Directive) -> bool:
    if directive.plugin in ("route", "label_router"):
        return True
    return directive.name == "store" and directive.plugin in ("relabel", "rewrite_tag_filter")


def _record_buffer_path(reader: Reader, raw: Text) -> None:
    path = _state_path(reader, raw)
    # A path with a star is the pattern of a buffer's files. A plugin's storage may be one file.
    if "*" in path or path.endswith(".json"):
        reader.record_state(file=path)
    else:
        reader.record_state(folder=path)


def _state_path(reader: Reader, raw: Any) -> Text:
    """Return a path with `*` for each part that Ruby code computes.

    "/buffers/#{worker_id}" and "#{File.join('/buffers', name)}" both become "/buffers/*".
    """
    path = re.sub(r"#\{File\.join\(['\"]([^'\"]*)[^}]*\}", r"\1/*", reader.value(raw, role="state"))
    return Text(re.sub(r"#\{[^}]*\}", "*", path), where(raw))


def _read_output(reader: Reader, plugin: Text, directive: Directive, route: str) -> None:
    if plugin == "roundrobin":
        reader.settings.outputs_share_lines = True
    if not plugin or plugin in _LOCAL_OUTPUTS:
        return

    if plugin in _KAFKA_OUTPUTS:
        _read_kafka_output(reader, plugin, directive, route)
        _read_buffer(reader, directive)
        return

    settings = directive.child("server").settings | directive.settings
    read = partial(_http_output, reader, plugin, directive, route)
    is_served = http.add_http_output(reader, plugin, settings, read)
    if is_served:
        if plugin != "http" and reader.image == FLUENTD.image:
            reader.settings.warnings.append(
                f"The image may lack the plugin {plugin} ({plugin.where}). "
                "If so, give your own with --image."
            )
        _read_buffer(reader, directive)


def _read_buffer(reader: Reader, output: Directive) -> None:
    # Older configs have the buffer's options in the output itself.
    buffer = output.child("buffer")
    options = output.settings | buffer.settings
    if path := output.settings.get("buffer_path"):
        _record_buffer_path(reader, path)

    chunk_keys = re.split(r"[\s,]+", buffer.argument)
    delay_s = _flush_delay_s(reader, options, chunks_by_time="time" in chunk_keys)
    reader.settings.add_flush_delay(delay_s)

    if options.get("retry_type") == "periodic":
        reader.settings.add_retry_pause(reader.seconds(options.get("retry_wait"), default=1.0))
    else:
        longest_pause = options.get("retry_max_interval") or options.get("max_retry_wait")
        reader.settings.add_retry_pause(reader.seconds(longest_pause, default=math.inf))


def _flush_delay_s(reader: Reader, options: dict[str, Any], *, chunks_by_time: bool) -> float:
    mode = reader.value(options.get("flush_mode"), role="tuning", default="default")
    if mode == "immediate":
        return 0.0

    # Chunks by time wait for the end of their period, unless the config asks for an interval.
    is_lazy = mode == "lazy" or (mode == "default" and "flush_interval" not in options)
    if chunks_by_time and is_lazy:
        period_s = reader.seconds(options.get("timekey"), default=0.0)
        return period_s + reader.seconds(options.get("timekey_wait"), default=600.0)
    return reader.seconds(options.get("flush_interval"), default=60.0)


def _http_output(
    reader: Reader, plugin: Text, directive: Directive, route: str
) -> http.HttpOutput | None:
    settings = directive.settings
    auth = directive.child("auth").settings
    if plugin.startswith(("elasticsearch", "opensearch")):
        output = _bulk_output(reader, plugin, directive)
    elif plugin == "splunk_hec":
        output = _splunk_output(reader, settings)
    elif plugin == "loki":
        tls_files = tls_settings(settings, "ca_cert", "cert", "key")
        output = http.HttpOutput("loki", settings.get("url"), tls_files=tls_files)
    elif plugin == "http":
        if auth.get("method") == "aws_sigv4":
            raise http.unsupported_login(plugin, "AWS SigV4")
        tls_keys = ("tls_ca_cert_path", "tls_client_cert_path", "tls_private_key_path")
        tls_files = tls_settings(settings, *tls_keys)
        output = http.HttpOutput("json", settings.get("endpoint"), tls_files=tls_files)
    else:
        return None

    login = settings | auth
    output.user = login.get("user") or login.get("username")
    output.password = login.get("password")
    output.route = route
    if headers := settings.get("headers") or settings.get("custom_headers"):
        output.headers = http.header_pairs(_parse_hash(reader.value(headers)))
    return output


def _bulk_output(reader: Reader, plugin: Text, directive: Directive) -> http.HttpOutput:
    settings = directive.settings
    if directive.child("endpoint").settings:
        raise http.unsupported_login(plugin, "AWS SigV4")
    if settings.get("cloud_id"):
        raise http.unsupported_login(plugin, "an Elastic Cloud ID")

    output = http.HttpOutput(
        kind="opensearch",
        urls=settings.get("hosts") or settings.get("host", "localhost"),
        url_role="host",
        port=reader.port(reader.value(settings.get("port"), role="port"), default=9200),
        tls=reader.value(settings.get("scheme"), role="tuning") == "https",
        tls_files=tls_settings(settings, "ca_file", "client_cert", "client_key"),
    )
    if api_key := reader.value(settings.get("api_key"), role="password"):
        http.record_secrets(reader, api_key)
        output.token = ("ApiKey", http.in_base64(api_key))
    if any("://" in reader.value(url, role="host") for url in listed(output.urls)):
        output.port = None  # A whole URL without a port has that of its scheme.
    return output


def _splunk_output(reader: Reader, settings: dict[str, Any]) -> http.HttpOutput:
    return http.HttpOutput(
        kind="splunk",
        urls=settings.get("hec_host"),
        url_role="host",
        port=reader.port(reader.value(settings.get("hec_port"), role="port"), default=8088),
        tls=reader.value(settings.get("protocol"), role="tuning") != "http",
        tls_files=tls_settings(settings, "ca_file", "client_cert", "client_key"),
        token=("Splunk", settings.get("hec_token")),
    )


def _read_kafka_output(reader: Reader, plugin: Text, directive: Directive, route: str) -> None:
    settings = directive.settings
    output = kafka.KafkaOutput(
        place=plugin,
        brokers=settings.get("brokers") or Text("localhost:9092", plugin.where),
        topics=_possible_topics(reader, directive),
        user=settings.get("username"),
        password=settings.get("password"),
        route=route,
        acks=settings.get("required_acks"),
    )
    _apply_security(reader, output, settings)
    if "rdkafka_options" in settings:
        kafka.apply_librdkafka_options(reader, output, _parse_hash(settings["rdkafka_options"]))
    kafka.add_output(reader, output)


def _possible_topics(reader: Reader, output: Directive) -> list[Text]:
    """Return the topic that an output names, and `*` if a line can bring its own."""
    settings = output.settings
    raw_topic = settings.get("topic") or settings.get("default_topic")
    computed_part = r"[$#]\{[^}]*\}"  # This is a placeholder such as ${tag}, or Ruby code.
    topic = kafka.topic_with_wildcards(reader, raw_topic, computed_part)
    if not topic:
        return [Text("*")]

    has_topic_key = "topic_key" in settings or "topic" in output.child("buffer").argument
    if has_topic_key and "topic" not in settings:
        return [topic, Text("*")]
    return [topic]


def _apply_security(reader: Reader, output: kafka.KafkaOutput, settings: dict[str, Any]) -> None:
    if reader.value(settings.get("principal")):
        raise kafka.unsupported_login(settings["principal"], "Kerberos")
    if any(key.startswith(("aws_msk", "sasl_aws_msk")) for key in settings):
        raise kafka.unsupported_login(output.place, "MSK IAM")

    if reader.value(output.user, role="user"):
        output.mechanism = "PLAIN"
        if scram := reader.value(settings.get("scram_mechanism"), role="tuning"):
            output.mechanism = Text(f"SCRAM-SHA-{scram.removeprefix('sha')}", scram.where)

    ca = reader.values(settings.get("ssl_ca_cert"), role="file")
    certificate = reader.values(settings.get("ssl_client_cert"), role="file")
    key = reader.values(settings.get("ssl_client_cert_key"), role="file")
    output.tls_files = {"ca": ca, "certificate": certificate, "key": key}
    output.tls = bool(ca or certificate) or reader.flag(settings.get("ssl_ca_certs_from_system"))


def _parse_hash(raw: Text) -> dict[str, Text]:
    """Parse a hash, which is JSON or a list such as "a:1,b:2"."""
    if raw.startswith("{"):
        try:
            entries = section(json.loads(raw))
        except (ValueError, RecursionError):
            raise mistake(raw, "this hash is not valid JSON", "correct it") from None
    else:
        parts = (entry.partition(":") for entry in raw.split(","))
        entries = {key: value for key, _, value in parts}
    return {key.strip(): Text(str(value).strip(), raw.where) for key, value in entries.items()}


FLUENTD = Format(
    name="fluentd",
    title="Fluentd",
    program_pattern=re.compile(r"fluentd|td-agent(?!-bit)"),
    config_pattern=re.compile(
        r"(?m)^\s*<(?:source|match|label|system)\b[^>\n]*>|^@include +[^\s\"]"
    ),
    # Variables are Ruby code: #{ENV['HOST'] || 'default'} or #{ENV.fetch('HOST', 'default')}.
    variable_pattern=re.compile(
        r"#\{ENV(?:\[|\.fetch\()['\"](?P<name>\w+)['\"][\])]?"
        r"(?:\s*(?:\|\||,)\s*"  # A default follows || or a comma.
        r"(?:nil|use_nil|use_default|['\"]?)"  # These three words give an empty default.
        r"(?P<default>[^'\"})]*)['\"]?\)?)?\}"
    ),
    config_options=("-c", "--config"),
    default_config="/fluentd/etc/fluent.conf",
    read=_read,
    output_example="a <match> with `@type kafka2`, `elasticsearch` or `http`",
    image="fluent/fluentd-kubernetes-daemonset:v1.19.3-debian-kafka2-1.1",
    config_variables=("FLUENTD_CONF", "FLUENT_CONF"),
    image_files=tuple(
        f"/fluentd/etc/{name}.conf"
        for name in ("kubernetes", "systemd", "prometheus", "disable", "tail_container_parse")
    ),
)
