"""Reads the configs of Vector.

A config is a graph of *components*: sources, transforms and sinks. Each transform or sink names the
components before it in its `inputs`. Sinks with the same inputs get the same lines, so they share a
*route*, which is the list of these names. Sources and transforms are the *producers*.
The default values in this module are those of Vector.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import re
from collections import deque
from collections.abc import Sequence
from fnmatch import fnmatchcase

from lab.core.trees import strings
from lab.deployments.deployment import OutputKind
from lab.deployments.formats import http, kafka
from lab.deployments.formats.format import Format
from lab.deployments.formats.pod_expressions import parse_expression
from lab.deployments.formats.pod_rules import ALWAYS
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.settings import InputFilters
from lab.deployments.formats.text import Text, listed, mistake, section, where
from lab.deployments.formats.tls import tls_settings
from lab.deployments.formats.vector_files import load_config
from lab.deployments.formats.vrl_aborts import script_keeps
from lab.deployments.topics import lines_of_files

_LOCAL_SINKS = ("console", "blackhole", "file", "prometheus_exporter")
_HTTP_SINKS: dict[str, OutputKind | None] = {
    "loki": "loki",
    "elasticsearch": "opensearch",
    "splunk_hec_logs": "splunk",
    "opentelemetry": "otlp-http",
    "http": None,  # The path of the URL tells the protocol.
}
_DROPPING_TRANSFORMS = ("filter", "sample", "throttle", "dedupe")
_PODS_PREFIXES = ("**/var/log/pods/", "**/log/pods/", "**/pods/", "**/")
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
        for name, options in section(tree, group).items():
            kind = reader.value(section(options).get("type"))
            if not kind:
                raise mistake(name, f"the component {name} has no type", "add its `type`")
            read_component(reader, Text(kind, where(name)), options)
    reader.record_state(folder=tree.get("data_dir") or "/var/lib/vector")
    _follow_lines_to_sinks(reader, tree)


def _follow_lines_to_sinks(reader: Reader, tree: Options) -> None:
    sinks = section(tree, "sinks").values()
    producers = section(tree, "sources") | section(tree, "transforms")
    for sink in sinks:
        inputs = reader.values(sink.get("inputs"))
        reader.settings.lines_by_route[_route(inputs)] = _line_sources(reader, producers, inputs)
    reader.settings.indexes_pod_labels = any(
        _indexes_pod_labels(reader, producers, sink) for sink in sinks
    )


def _route(inputs: Sequence[str]) -> str:
    """Return "audit,parse" for a sink with `inputs: [parse, audit]`."""
    return ",".join(sorted(inputs))


def _upstream(reader: Reader, producers: Options, inputs: Sequence[str]) -> list[Options]:
    """Return the producers whose events can reach these inputs, by a breadth-first search."""
    reached = {}
    queue = deque(inputs)
    while queue:
        # An input may have wildcards, and may name one output of a component: NAME.OUTPUT.
        pattern = queue.popleft().partition(".")[0]
        for name, options in producers.items():
            if name not in reached and fnmatchcase(name, pattern):
                reached[name] = options
                queue.extend(reader.values(options.get("inputs")))
    return list(reached.values())


def _line_sources(reader: Reader, producers: Options, inputs: Sequence[str]) -> list[str]:
    """Return where the lines of these inputs come from, such as ["/app/*.log", "pods"]."""
    file_patterns = []
    pod_patterns = []
    for options in _upstream(reader, producers, inputs):
        if options.get("type") == "file":
            file_patterns += reader.values(options.get("include"), role="logs")
        elif options.get("type") == "kubernetes_logs":
            pod_patterns.append("/var/log/pods/*")
    return lines_of_files([*file_patterns, *pod_patterns])


def _indexes_pod_labels(reader: Reader, producers: Options, sink: Options) -> bool:
    """Return whether the pods' labels reach Elasticsearch, where dots in their keys can clash."""
    encoding = section(sink, "encoding")
    only = {name.lstrip(".") for name in reader.values(encoding.get("only_fields"))}
    omitted = {name.lstrip(".") for name in reader.values(encoding.get("except_fields"))}
    omits_labels = bool(omitted & _LABEL_FIELDS)
    selects_other_fields = bool(only) and not only & _LABEL_FIELDS
    if sink.get("type") != "elasticsearch" or omits_labels or selects_other_fields:
        return False

    # Look for a way from the pods' logs to the sink on which no component touches the labels.
    label_keepers = {name: step for name, step in producers.items() if _keeps_labels(reader, step)}
    upstream = _upstream(reader, label_keepers, reader.values(sink.get("inputs")))
    return any(options.get("type") == "kubernetes_logs" for options in upstream)


def _keeps_labels(reader: Reader, options: Options) -> bool:
    if section(options, "pod_annotation_fields").get("pod_labels") == "":
        return False  # An empty field name tells the source to leave the labels out.
    # A Lua transform has its code in `hooks`.
    scripts = [*_scripts(reader, options), *strings(section(options, "hooks"))]
    return not any(map(_CHANGES_LABELS.search, scripts))


def _read_source(reader: Reader, kind: Text, options: Options) -> None:
    reader.record_state(folder=options.get("data_dir"))
    if kind == "file":
        discovery_s = _discovery_s(reader, options, default_s=1.0)
        patterns = listed(options.get("include"))
        reader.record_file_input(patterns, listed(options.get("exclude")), discovery_s)
    elif kind == "kubernetes_logs":
        _read_kubernetes_source(reader, kind, options)
    else:
        reader.settings.other_inputs.append(kind)


def _read_kubernetes_source(reader: Reader, kind: Text, options: Options) -> None:
    included = listed(options.get("include_paths_glob_patterns"))
    excluded = listed(options.get("exclude_paths_glob_patterns"))
    patterns = list(map(_below_pods_folder, included))
    if not patterns:
        patterns = [Text("/var/log/pods/*/*/*.log", kind.where)]

    filters = InputFilters(
        pod_labels=reader.value(options.get("extra_label_selector")),
        namespace_labels=reader.value(options.get("extra_namespace_label_selector")),
        pod_fields=reader.value(options.get("extra_field_selector")),
    )
    discovery_s = _discovery_s(reader, options, default_s=60.0)
    reader.record_file_input(patterns, excluded, discovery_s, filters)

    if "self_node_name" not in options:
        reader.require_variable(Text("VECTOR_SELF_NODE_NAME", kind.where))
    for key in options:
        if key.endswith("_selector"):
            reader.settings.add_filter(f"setting {key}", place=key)


def _discovery_s(reader: Reader, source: Options, default_s: float) -> float:
    return reader.seconds(source.get("glob_minimum_cooldown_ms"), default=default_s, unit_s=0.001)


def _below_pods_folder(pattern: RawValue) -> RawValue:
    """Make a pattern that starts with `**` absolute. Vector applies it only to the pods' files.

    Both "**/shop_*/**" and "**/log/pods/shop_*/**" become "/var/log/pods/**/shop_*/**".
    """
    for prefix in _PODS_PREFIXES:
        if isinstance(pattern, str) and pattern.startswith(prefix):
            return Text("/var/log/pods/**/" + pattern.removeprefix(prefix), where(pattern))
    return pattern


def _scripts(reader: Reader, options: Options) -> list[str]:
    """Return a component's inline code, and that of the files which a remap names."""
    scripts = [str(options.get("source", ""))]
    if reader.value(options.get("type")) == "remap":
        for name in listed(options.get("file")) + listed(options.get("files")):
            scripts += [file.text for file in reader.open_verbatim(name)]
    return scripts


def _read_transform(reader: Reader, kind: Text, options: Options) -> None:
    if kind == "remap":
        _read_remap(reader, kind, options)
    elif kind in _DROPPING_TRANSFORMS:
        _read_dropping_transform(reader, kind, options)


def _read_remap(reader: Reader, kind: Text, options: Options) -> None:
    """Record a VRL script as a filter if it can drop a line, by `abort` or by an error."""
    scripts = _scripts(reader, options)
    code = "\n".join(scripts)
    if not re.search(r"\babort\b", code) and not reader.flag(options.get("drop_on_error")):
        return

    drops_on_abort = reader.flag(options.get("drop_on_abort"), default=True)
    keeps = script_keeps(code) if drops_on_abort else ALWAYS
    # A script can do anything, so it may also drop lines by chance.
    rule = [*scripts, options.get("condition")]
    reader.settings.add_filter("transform remap", place=kind, rule=rule, samples=True, keeps=keeps)


def _read_dropping_transform(reader: Reader, kind: Text, options: Options) -> None:
    raw_condition = options.get("condition")  # It is VRL code, or a mapping with that in `source`.
    condition = reader.value(section(raw_condition).get("source") or raw_condition)
    rule = [*_scripts(reader, options), raw_condition]
    calls_random_function = "random_" in str(rule)  # An example is random_bool().
    reader.settings.add_filter(
        f"transform {kind}",
        place=kind,
        rule=rule,
        samples=kind == "sample" or calls_random_function,
        keeps=parse_expression(condition) if kind == "filter" else None,
    )

    if kind == "throttle":
        lines = reader.number(options.get("threshold"), default=0.0)
        window_s = reader.seconds(options.get("window_secs"), default=0.0)
        reader.settings.add_rate_limit(lines, window_s)


def _read_sink(reader: Reader, kind: Text, options: Options) -> None:
    if kind == "prometheus_exporter":
        reader.settings.metrics_port = reader.port(options.get("address"), default=9598)
    elif kind == "kafka":
        _read_kafka_sink(reader, kind, options)
    elif kind not in _LOCAL_SINKS:
        # The sink for OTLP has its client's options below `protocol`, with a `type` of their own.
        client = options | section(options, "protocol")
        http.add_http_output(reader, kind, client, lambda: _http_output(reader, kind, client))


def _refuse_secret_backends(options: Options) -> None:
    for text in strings(options):
        if "SECRET[" in text:
            advice = "for the test, use a variable such as ${PASSWORD}"
            raise mistake(text, "the lab has no stand-in for Vector's secret backends", advice)


def _http_output(reader: Reader, sink_type: Text, options: Options) -> http.HttpOutput | None:
    if sink_type not in _HTTP_SINKS:
        return None
    auth = section(options, "auth")
    proxy = section(options, "proxy")
    _refuse_secret_backends(options)
    if reader.value(auth.get("strategy")) == "aws":
        raise http.unsupported_login(sink_type, "AWS SigV4")
    if reader.flag(proxy.get("enabled"), default=True):
        http.refuse_proxy(reader, proxy.get("https") or proxy.get("http"))

    tls = section(options, "tls")
    request = section(options, "request")
    urls = options.get("endpoints") or options.get("endpoint") or options.get("uri")
    headers = http.header_pairs(request.get("headers") or options.get("headers"))
    output = http.HttpOutput(
        kind=_HTTP_SINKS[sink_type],
        urls=urls,
        tls_files=tls_settings(tls, "ca_file", "crt_file", "key_file"),
        server_name=tls.get("server_name"),
        user=auth.get("user"),
        password=auth.get("password"),
        headers=[*headers, ("Authorization", auth.get("value"))],
        token=http.Token("Bearer", auth.get("token")),
        route=_route(reader.values(options.get("inputs"))),
        flush_s=reader.seconds(section(options, "batch").get("timeout_secs"), default=1.0),
        retry_pause_s=reader.seconds(request.get("retry_max_duration_secs"), default=30.0),
    )

    if sink_type == "splunk_hec_logs":
        output.token = http.Token("Splunk", options.get("default_token") or options.get("token"))
    elif sink_type == "opentelemetry":
        # The config has either `protocol: grpc` or `protocol: {type: grpc}`.
        if "grpc" in (options.get("protocol"), section(options, "protocol").get("type")):
            output.kind = "otlp-grpc"
        else:
            output.url_role = "otlp_url"
    return output


def _read_kafka_sink(reader: Reader, kind: Text, options: Options) -> None:
    _refuse_secret_backends(options)
    sasl = section(options, "sasl")
    tls = section(options, "tls")
    computed_part = r"\{\{.*?\}\}|%\w"  # A topic may have a template, {{ app }}, or a date, %Y.
    output = kafka.KafkaOutput(
        place=kind,
        brokers=options.get("bootstrap_servers"),
        topics=[kafka.topic_with_wildcards(reader, options.get("topic"), computed_part)],
        tls_files=tls_settings(tls, "ca_file", "crt_file", "key_file"),
        user=sasl.get("username"),
        password=sasl.get("password"),
        route=_route(reader.values(options.get("inputs"))),
    )
    if reader.flag(sasl.get("enabled")):
        output.mechanism = sasl.get("mechanism") or "GSSAPI"
    output.tls = reader.flag(tls.get("enabled"))

    client_options = {"message.timeout.ms": options.get("message_timeout_ms")}
    client_options |= section(options, "librdkafka_options")
    kafka.apply_librdkafka_options(reader, output, client_options)

    kafka.add_output(reader, output)
    batch_timeout = section(options, "batch").get("timeout_secs")
    reader.settings.note_flush_delay(reader.seconds(batch_timeout, default=0.0))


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
    parse=_read,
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
