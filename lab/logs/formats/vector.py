"""Reads the configs of Vector.

A config is a graph of *components*: sources, transforms and sinks. Each transform or sink names the
components before it in its `inputs`. Sinks with the same inputs get the same lines, so they share a
*route*, which is the list of these names. Sources and transforms are the *producers*.
The default values in this module are those of Vector.
"""

import re
from collections import deque
from collections.abc import Sequence
from fnmatch import fnmatchcase
from typing import Any

from lab.logs.deployment import OutputKind
from lab.logs.formats import http, kafka
from lab.logs.formats.format import Format
from lab.logs.formats.pod_expressions import expression_test
from lab.logs.formats.reader import Reader
from lab.logs.formats.settings import InputFilters
from lab.logs.formats.text import Text, listed, mistake, section, strings, where
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.vector_files import load_config
from lab.logs.formats.vrl_aborts import script_keeps
from lab.logs.topics import lines_of_files

_LOCAL_SINKS = ("console", "blackhole", "file", "prometheus_exporter")
_HTTP_SINKS: dict[str, OutputKind | None] = {
    "loki": "loki",
    "elasticsearch": "opensearch",
    "splunk_hec_logs": "splunk",
    "opentelemetry": "otlp-http",
    "http": None,  # The path of the URL tells the protocol.
}
_DROPPING_TRANSFORMS = ("filter", "sample", "throttle", "dedupe")
_LABEL_FIELDS = {"kubernetes", "kubernetes.pod_labels"}
_CHANGES_LABELS = re.compile(
    r"(?m)pod_labels"
    r"|(?:^|[;{])\s*del\(\s*\.kubernetes\s*[,)]"  # del(.kubernetes)
    r"|(?:^|[;{])\s*\.(?:kubernetes)?\s*=(?!=|\s*merge)"  # `. = x` or `.kubernetes = x`
)
"""This matches a script that handles the pods' labels, or removes the object around them."""


def _read(reader: Reader, paths: Sequence[str]) -> None:
    tree = load_config(reader, paths)
    read_by_group = {"sinks": _read_sink, "sources": _read_source, "transforms": _read_transform}
    for group, read_component in read_by_group.items():
        for name, settings in section(tree, group).items():
            kind = reader.value(section(settings).get("type"))
            if not kind:
                raise mistake(name, f"the component {name} has no type", "add its `type`")
            read_component(reader, Text(kind, where(name)), settings)
    reader.record_state(folder=tree.get("data_dir") or "/var/lib/vector")

    sinks = section(tree, "sinks").values()
    producers = section(tree, "sources") | section(tree, "transforms")
    for sink in sinks:
        inputs = reader.values(sink.get("inputs"))
        reader.settings.lines_by_route[_route(inputs)] = _lines_from(reader, producers, inputs)
    reader.settings.indexes_pod_labels = any(
        _indexes_pod_labels(reader, producers, sink) for sink in sinks
    )


def _route(inputs: Sequence[str]) -> str:
    """Return "audit,parse" for a sink with `inputs: [parse, audit]`."""
    return ",".join(sorted(inputs))


def _upstream(
    reader: Reader, producers: dict[str, Any], inputs: Sequence[str]
) -> list[dict[str, Any]]:
    """Return the producers whose events can reach these inputs, by a breadth-first search."""
    reached = {}
    queue = deque(inputs)
    while queue:
        # An input may have wildcards, and may name one output of a component: NAME.OUTPUT.
        pattern = queue.popleft().partition(".")[0]
        for name, settings in producers.items():
            if name not in reached and fnmatchcase(name, pattern):
                reached[name] = settings
                queue.extend(reader.values(settings.get("inputs")))
    return list(reached.values())


def _lines_from(reader: Reader, producers: dict[str, Any], inputs: Sequence[str]) -> list[str]:
    """Return patterns for the lines that can reach a sink through these inputs."""
    file_patterns = []
    pod_patterns = []
    for settings in _upstream(reader, producers, inputs):
        if settings.get("type") == "file":
            file_patterns += reader.values(settings.get("include"), role="logs")
        elif settings.get("type") == "kubernetes_logs":
            pod_patterns.append("/var/log/pods/*")
    return lines_of_files([*file_patterns, *pod_patterns])


def _indexes_pod_labels(reader: Reader, producers: dict[str, Any], sink: dict[str, Any]) -> bool:
    """Return whether a sink writes to the bulk API, and the pods' labels reach it unchanged."""
    encoding = section(sink, "encoding")
    only = {name.lstrip(".") for name in reader.values(encoding.get("only_fields"))}
    omitted = {name.lstrip(".") for name in reader.values(encoding.get("except_fields"))}
    sends_labels = not omitted & _LABEL_FIELDS and (not only or only & _LABEL_FIELDS)
    if sink.get("type") != "elasticsearch" or not sends_labels:
        return False

    # Look for a way from the pods' logs to the sink on which no component touches the labels.
    label_keepers = {name: step for name, step in producers.items() if _keeps_labels(reader, step)}
    upstream = _upstream(reader, label_keepers, reader.values(sink.get("inputs")))
    return any(settings.get("type") == "kubernetes_logs" for settings in upstream)


def _keeps_labels(reader: Reader, settings: dict[str, Any]) -> bool:
    if section(settings, "pod_annotation_fields").get("pod_labels") == "":
        return False
    scripts = [*_scripts(reader, settings), *strings(section(settings, "hooks"))]
    return not any(map(_CHANGES_LABELS.search, scripts))


def _read_source(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    reader.record_state(folder=settings.get("data_dir"))
    if kind == "file":
        discovery_s = _discovery_s(reader, settings, default_s=1.0)
        patterns = listed(settings.get("include"))
        reader.record_file_input(patterns, listed(settings.get("exclude")), discovery_s)
    elif kind == "kubernetes_logs":
        _read_kubernetes_source(reader, kind, settings)
    else:
        reader.settings.other_inputs.append(kind)


def _read_kubernetes_source(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    included = listed(settings.get("include_paths_glob_patterns"))
    excluded = listed(settings.get("exclude_paths_glob_patterns"))
    patterns = list(map(_below_pods_folder, included))
    if not patterns:
        patterns = [Text("/var/log/pods/*/*/*.log", kind.where)]

    filters = InputFilters(
        pod_labels=reader.value(settings.get("extra_label_selector")),
        namespace_labels=reader.value(settings.get("extra_namespace_label_selector")),
        pod_fields=reader.value(settings.get("extra_field_selector")),
    )
    discovery_s = _discovery_s(reader, settings, default_s=60.0)
    reader.record_file_input(patterns, excluded, discovery_s, filters)

    if "self_node_name" not in settings:
        reader.require_variable(Text("VECTOR_SELF_NODE_NAME", kind.where))
    for key in settings:
        if key.endswith("_selector"):
            reader.settings.add_filter(f"setting {key}", key)


def _discovery_s(reader: Reader, source: dict[str, Any], default_s: float) -> float:
    return reader.seconds(source.get("glob_minimum_cooldown_ms"), default=default_s, unit_s=0.001)


def _below_pods_folder(pattern: Any) -> Any:
    """Make a pattern that starts with `**` absolute. Vector applies it only to the pods' files.

    Both "**/shop_*/**" and "**/log/pods/shop_*/**" become "/var/log/pods/**/shop_*/**".
    """
    if not isinstance(pattern, str) or not pattern.startswith("**"):
        return pattern
    absolute = re.sub(r"^\*\*(?:(?:(?:/var)?/log)?/pods(?=/)|(?=/))", "/var/log/pods/**", pattern)
    return Text(absolute, where(pattern))


def _scripts(reader: Reader, settings: dict[str, Any]) -> list[str]:
    """Return a component's inline code, and that of the files which a remap names."""
    scripts = [str(settings.get("source", ""))]
    if reader.value(settings.get("type")) == "remap":
        for name in listed(settings.get("file")) + listed(settings.get("files")):
            scripts += [file.text for file in reader.open_verbatim(name)]
    return scripts


def _read_transform(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    scripts = _scripts(reader, settings)
    code = "\n".join(scripts)
    if not _can_drop_lines(reader, kind, settings, code):
        return

    raw_condition = settings.get("condition")  # It is VRL code, or a mapping with that in `source`.
    condition = reader.value(section(raw_condition).get("source") or raw_condition)
    keeps = None
    if kind == "filter":
        keeps = expression_test(condition)
    elif kind == "remap":
        drops_on_abort = reader.flag(settings.get("drop_on_abort"), default=True)
        keeps = script_keeps(code if drops_on_abort else "")

    rule = [*scripts, raw_condition]
    samples = kind in ("sample", "remap") or "random_" in str(rule)
    reader.settings.add_filter(f"transform {kind}", kind, rule, samples=samples, keeps=keeps)
    if kind == "throttle":
        lines = reader.number(settings.get("threshold"), default=0.0)
        window_s = reader.seconds(settings.get("window_secs"), default=0.0)
        reader.settings.add_rate_limit(lines, window_s)


def _can_drop_lines(reader: Reader, kind: str, settings: dict[str, Any], code: str) -> bool:
    if kind == "remap":
        return bool(re.search(r"\babort\b", code)) or reader.flag(settings.get("drop_on_error"))
    return kind in _DROPPING_TRANSFORMS


def _read_sink(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    if kind == "prometheus_exporter":
        reader.settings.metrics_port = reader.port(settings.get("address"), default=9598)
    elif kind == "kafka":
        _read_kafka_sink(reader, kind, settings)
    elif kind not in _LOCAL_SINKS:
        # The sink for OTLP has its client's settings below `protocol`.
        client = settings | section(settings, "protocol")
        http.add_http_output(reader, kind, client, lambda: _http_output(reader, kind, client))


def _refuse_secret_backends(settings: dict[str, Any]) -> None:
    for text in strings(settings):
        if "SECRET[" in text:
            advice = "for the test, use a variable such as ${PASSWORD}"
            raise mistake(text, "the lab has no stand-in for Vector's secret backends", advice)


def _http_output(reader: Reader, kind: Text, settings: dict[str, Any]) -> http.HttpOutput | None:
    if kind not in _HTTP_SINKS:
        return None
    auth = section(settings, "auth")
    proxy = section(settings, "proxy")
    _refuse_secret_backends(settings)
    if reader.value(auth.get("strategy")) == "aws":
        raise http.unsupported_login(kind, "AWS SigV4")
    if reader.flag(proxy.get("enabled"), default=True):
        http.refuse_proxy(reader, proxy.get("https") or proxy.get("http"))

    tls = section(settings, "tls")
    request = section(settings, "request")
    urls = settings.get("endpoints") or settings.get("endpoint") or settings.get("uri")
    headers = http.header_pairs(request.get("headers") or settings.get("headers"))
    output = http.HttpOutput(
        kind=_HTTP_SINKS[kind],
        urls=urls,
        tls_files=tls_settings(tls, "ca_file", "crt_file", "key_file"),
        server_name=tls.get("server_name"),
        user=auth.get("user"),
        password=auth.get("password"),
        headers=[*headers, ("Authorization", auth.get("value"))],
        token=("Bearer", auth.get("token")),
        route=_route(reader.values(settings.get("inputs"))),
        flush_s=reader.seconds(section(settings, "batch").get("timeout_secs"), default=1.0),
        retry_pause_s=reader.seconds(request.get("retry_max_duration_secs"), default=30.0),
    )

    if kind == "splunk_hec_logs":
        output.token = ("Splunk", settings.get("default_token") or settings.get("token"))
    elif kind == "opentelemetry":
        if "grpc" in (settings.get("protocol"), settings["type"]):
            output.kind = "otlp-grpc"
        else:
            output.url_role = "otlp_url"
    return output


def _read_kafka_sink(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    _refuse_secret_backends(settings)
    sasl = section(settings, "sasl")
    tls = section(settings, "tls")
    computed_part = r"\{\{.*?\}\}|%\w"  # A topic may have a template, {{ app }}, or a date, %Y.
    output = kafka.KafkaOutput(
        place=kind,
        brokers=settings.get("bootstrap_servers"),
        topics=[kafka.topic_with_wildcards(reader, settings.get("topic"), computed_part)],
        tls_files=tls_settings(tls, "ca_file", "crt_file", "key_file"),
        user=sasl.get("username"),
        password=sasl.get("password"),
        route=_route(reader.values(settings.get("inputs"))),
    )
    if reader.flag(sasl.get("enabled")):
        output.mechanism = sasl.get("mechanism") or "GSSAPI"
    output.tls = reader.flag(tls.get("enabled"))

    options = {"message.timeout.ms": settings.get("message_timeout_ms")}
    options |= section(settings, "librdkafka_options")
    kafka.apply_librdkafka_options(reader, output, options)

    kafka.add_output(reader, output)
    batch_timeout = section(settings, "batch").get("timeout_secs")
    reader.settings.add_flush_delay(reader.seconds(batch_timeout, default=0.0))


VECTOR = Format(
    name="vector",
    title="Vector",
    program_pattern=re.compile(r"\bvector\b"),
    config_pattern=re.compile(
        r"(?m)^\s*\[(?:sources|sinks)[.\]]|^(?:sources|sinks):|^\s*\"(?:sources|sinks)\":"
    ),
    # A variable is $NAME, ${NAME}, ${NAME:-default} or ${NAME:?error}, and $$ is a dollar sign.
    variable_pattern=re.compile(
        r"\$\$|\$(?P<name>[A-Za-z_]\w*)"
        r"|\$\{(?P<name2>[A-Za-z_]\w*)(?::?\?[^}]*|:?-(?P<default>[^}]*))?\}"
    ),
    config_options=("-c", "--config", "--config-toml", "--config-yaml", "--config-json"),
    default_config="/etc/vector/vector.yaml",
    read=_read,
    output_example="a sink with `type: kafka`, `loki`, `elasticsearch` or `http`",
    image="timberio/vector:0.56.0-distroless-libc",
    arguments=("--config", "$(CONFIG_FILE)"),
    folder_options=("-C", "--config-dir"),
    config_variables=(
        "VECTOR_CONFIG",
        "VECTOR_CONFIG_YAML",
        "VECTOR_CONFIG_TOML",
        "VECTOR_CONFIG_JSON",
    ),
    folder_variable="VECTOR_CONFIG_DIR",
)
