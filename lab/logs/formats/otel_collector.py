"""Reads the configs of the OpenTelemetry Collector.

A config defines *components* in groups such as `receivers` and `exporters`. A component's name is
its type with an optional suffix, as in `kafka/logs`. It runs only if a pipeline lists it, so the
lab reads the components of the pipelines for logs. Exporters in the same pipelines get the same
lines, so an exporter's *route* is the positions of its logs pipelines, such as "0,2". The default
values in this module are those of the Collector.
"""

import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any, NamedTuple

from lab.logs.deployment import OutputKind
from lab.logs.formats import http, kafka
from lab.logs.formats.format import Format
from lab.logs.formats.otel_removed import removed_component_warnings
from lab.logs.formats.pod_expressions import expression_test
from lab.logs.formats.pod_rules import PodCondition, any_of
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import Text, TextFile, listed, mistake, section, sections, strings, where
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.tree import Setting, Syntax
from lab.logs.formats.yaml_files import yaml_config
from lab.logs.topics import lines_of_files

_LOCAL_EXPORTERS = ("debug", "logging", "nop", "file")
_HTTP_EXPORTERS: dict[str, OutputKind] = {
    "otlp": "otlp-grpc",
    "otlp_grpc": "otlp-grpc",
    "otlphttp": "otlp-http",
    "otlp_http": "otlp-http",
    "elasticsearch": "opensearch",
    "opensearch": "opensearch",
    "splunk_hec": "splunk",
    "loki": "loki",
}
_CLOUD_LOGINS_BY_PREFIX = {
    "sigv4": "AWS SigV4",
    "oauth2": "OAuth",
    "google": "a Google account",
    "azure": "an Azure identity",
}
_DROPPING_PROCESSORS = ("filter", "probabilistic_sampler", "logdedup", "log_dedup")
_SHARING_CONNECTORS = ("failover", "roundrobin", "round_robin")
_TLS_FILE_KEYS = ("ca_file", "cert_file", "key_file")
_TLS_TEXT_KEYS = ("ca_pem", "cert_pem", "key_pem")
_DOUBLINGS_MAX = 32  # This keeps a huge limit on retries from overflowing the pause.
_INCLUDE = re.compile(r"\$\{file:([^}]+\.(?:ya?ml|json))\}")  # An example is ${file:sinks.yaml}.

_Pipelines = Sequence[dict[str, Any]]


class _Component(NamedTuple):
    """Holds a component's type (`kafka`), its full name (`kafka/logs`) and its settings."""

    kind: Text
    name: Text
    settings: dict[str, Any]


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    root = Setting(Syntax(reader), paths[0])
    for path in paths:
        for file in reader.open(path):
            _load(root, file)
    tree = section(root.plain())
    reader.settings.start_failures += removed_component_warnings(tree, reader.image)

    pipelines = section(tree, "service", "pipelines")
    logs_pipelines = [section(pipelines, name) for name in pipelines if _kind_of(name) == "logs"]
    _read_exporters(reader, tree, logs_pipelines)
    for receiver in _used_components(tree, "receivers", logs_pipelines):
        _read_receiver(reader, receiver)
    for processor in _used_components(tree, "processors", logs_pipelines):
        _read_processor(reader, processor)
    _read_service(reader, tree)

    connectors = map(_kind_of, section(tree, "connectors"))
    reader.settings.outputs_share_lines = any(kind in _SHARING_CONNECTORS for kind in connectors)
    # The Collector rejects an unknown type even if no pipeline uses it.
    for group in ("receivers", "processors", "exporters", "connectors", "extensions"):
        reader.settings.components |= {f"{group}.{_kind_of(name)}" for name in section(tree, group)}
    return root


def _kind_of(name: str) -> str:
    return name.partition("/")[0]


def _load(setting: Setting, file: TextFile) -> None:
    """Merge a file into a setting, with the files that `${file:...}` includes."""
    setting.load(yaml_config(file), file.path)
    for child in list(setting.walk()):
        if isinstance(child.value, str) and (include := _INCLUDE.fullmatch(child.value)):
            name = Text(include[1], where(child.value))
            child.value = {}
            if files := setting.syntax.reader.open(name):
                _load(child, files[0])


def _used_components(tree: dict[str, Any], group: str, users: _Pipelines) -> Iterator[_Component]:
    """Yield each component of a group, such as "exporters", that any of the `users` lists.

    The users are pipelines, or for the group "extensions" the section `service`.
    """
    names = []
    for user in users:
        names += [name for name in listed(user.get(group)) if isinstance(name, str)]

    places = {name: where(name) for name in section(tree, group)}
    for name in dict.fromkeys(names):
        if name in places:
            kind = Text(_kind_of(name), places[name])
            yield _Component(kind, Text(name, places[name]), section(tree, group, name))
        elif name not in section(tree, "connectors"):
            cause = f"it uses {name}, which is not defined under `{group}`"
            raise mistake(name, cause, "define it, or correct the name")


def _read_receiver(reader: Reader, receiver: _Component) -> None:
    kind, name, settings = receiver
    if kind == "receiver_creator":
        reader.record_file_input([Text("/var/log/pods/*/*/*.log", name.where)])
    elif kind in ("filelog", "file_log"):
        discovery_s = reader.seconds(settings.get("poll_interval"), default=0.2)
        patterns = listed(settings.get("include"))
        reader.record_file_input(patterns, listed(settings.get("exclude")), discovery_s)
    else:
        reader.settings.other_inputs.append(name)

    for operator in sections(settings.get("operators")):
        if operator.get("type") == "filter":
            samples = "drop_ratio" in operator
            keeps = _filter_keeps(operator.get("expr"), operator)
            reader.settings.add_filter(
                "operator filter", operator, operator, samples=samples, keeps=keeps
            )


def _read_processor(reader: Reader, processor: _Component) -> None:
    kind, name, settings = processor
    if kind in _DROPPING_PROCESSORS:
        conditions = [section(settings, "logs").get("log_record"), settings.get("log_conditions")]
        samples = kind == "probabilistic_sampler"
        keeps = _filter_keeps(conditions, settings)
        title = f"processor {name}"
        reader.settings.add_filter(title, name, settings, samples=samples, keeps=keeps)
    elif kind == "batch":
        reader.settings.add_flush_delay(reader.seconds(settings.get("timeout"), default=0.2))

    if variable := section(settings, "filter").get("node_from_env_var"):
        reader.require_variable(reader.value(variable))


def _filter_keeps(conditions: Any, settings: dict[str, Any]) -> PodCondition | None:
    """Return the test for the pods that a filter keeps, or None if no condition tells that."""
    tests = [expression_test(condition) for condition in strings(conditions)]
    if not tests or "drop_ratio" in settings:
        return None
    return any_of(tests).negated()  # Any true condition drops a line.


def _read_service(reader: Reader, tree: dict[str, Any]) -> None:
    for kind, _, settings in _used_components(tree, "extensions", [section(tree, "service")]):
        if kind == "file_storage":
            reader.record_state(folder=settings.get("directory") or "/var/lib/otelcol/file_storage")
            reader.record_state(folder=section(settings, "compaction").get("directory"))

    metrics = section(tree, "service", "telemetry", "metrics")
    if reader.value(metrics.get("level")).lower() != "none":
        reader.settings.metrics_port = reader.port(_metrics_address(metrics))


def _metrics_address(metrics: dict[str, Any]) -> Any:
    for entry in sections(metrics.get("readers")):
        if port := section(entry, "pull", "exporter", "prometheus").get("port"):
            return port
    return metrics.get("address")


def _read_exporters(reader: Reader, tree: dict[str, Any], logs_pipelines: _Pipelines) -> None:
    logs_exporters = list(_used_components(tree, "exporters", logs_pipelines))
    for exporter in logs_exporters:
        _read_logs_exporter(reader, tree, exporter, logs_pipelines)

    if reader.settings.topics:
        # The Kafka exporters of metrics and traces also name brokers and certificates.
        all_pipelines = sections(list(section(tree, "service", "pipelines").values()))
        for exporter in _used_components(tree, "exporters", all_pipelines):
            if exporter.kind == "kafka" and exporter not in logs_exporters:
                _read_kafka_exporter(reader, exporter, logs_route=None)
    elif not reader.settings.http_outputs:
        for name in section(tree, "exporters"):
            if _kind_of(name) == "kafka":
                advice = "add it to service.pipelines.logs.exporters"
                raise mistake(name, f"no logs pipeline uses the exporter {name}", advice)


def _read_logs_exporter(
    reader: Reader, tree: dict[str, Any], exporter: _Component, logs_pipelines: _Pipelines
) -> None:
    kind, name, settings = exporter
    positions = []
    own_pipelines = []
    for position, pipeline in enumerate(logs_pipelines):
        if name in listed(pipeline.get("exporters")):
            positions.append(str(position))
            own_pipelines.append(pipeline)
    route = ",".join(positions)
    reader.settings.lines_by_route[route] = _line_patterns(reader, tree, own_pipelines)

    if kind == "kafka":
        _read_kafka_exporter(reader, exporter, logs_route=route)
    elif kind not in _LOCAL_EXPORTERS:
        # The exporter for OpenSearch has its client's settings below `http`.
        client = _Component(kind, name, settings | section(settings, "http"))
        read = partial(_http_output, reader, client, route, section(tree, "extensions"))
        http.add_http_output(reader, name, client.settings, read)


def _line_patterns(reader: Reader, tree: dict[str, Any], pipelines: _Pipelines) -> list[str]:
    """Return patterns for the lines that these pipelines can get. "*" stands for any line."""
    names = list(strings([pipeline.get("receivers") for pipeline in pipelines]))
    connectors = section(tree, "connectors")
    if any(name in connectors or name.startswith("receiver_creator") for name in names):
        return ["*"]

    patterns = []
    for name in names:
        patterns += reader.values(section(tree, "receivers", name).get("include"), role="logs")
    return lines_of_files(patterns)


def _http_output(
    reader: Reader, exporter: _Component, route: str, extensions: dict[str, Any]
) -> http.HttpOutput | None:
    kind, name, settings = exporter
    if kind not in _HTTP_EXPORTERS:
        return None
    if settings.get("cloudid"):
        raise http.unsupported_login(name, "an Elastic Cloud ID")
    http.refuse_proxy(reader, settings.get("proxy_url"))

    tls = section(settings, "tls")
    output = http.HttpOutput(
        kind=_HTTP_EXPORTERS[kind],
        urls=settings.get("endpoints") or settings.get("endpoint"),
        tls=_HTTP_EXPORTERS[kind] == "otlp-grpc" and _uses_tls(reader, tls),
        tls_files=tls_settings(tls, *_TLS_FILE_KEYS),
        tls_texts=tls_settings(tls, *_TLS_TEXT_KEYS),
        server_name=tls.get("server_name_override"),
        user=settings.get("user"),
        password=settings.get("password"),
        headers=http.header_pairs(settings.get("headers")),
        token=("ApiKey", settings.get("api_key")),
        route=route,
    )
    if logs_url := settings.get("logs_endpoint"):
        output.urls = logs_url
        output.url_role = "otlp_url"
    elif kind == "loki":
        output.url_role = "loki_url"
    if kind == "splunk_hec":
        output.token = ("Splunk", settings.get("token"))

    authenticator = reader.value(section(settings, "auth").get("authenticator"))
    _apply_authenticator(reader, output, authenticator, section(extensions, authenticator))
    _apply_timing(reader, output, exporter)
    return output


def _apply_timing(reader: Reader, output: http.HttpOutput, exporter: _Component) -> None:
    kind, _, settings = exporter
    batch = section(settings, "sending_queue", "batch") or section(settings, "batcher")
    output.flush_s = reader.seconds(batch.get("flush_timeout"), default=0.0)
    output.retry_pause_s = _retry_pause_s(reader, settings)

    if kind == "elasticsearch":
        # This exporter has its own retries, and a buffer that older versions flush after 30 s.
        interval = section(settings, "flush").get("interval")
        output.flush_s = output.flush_s or reader.seconds(interval, default=30.0)
        output.retry_pause_s = _elasticsearch_retry_pause_s(reader, section(settings, "retry"))


def _uses_tls(reader: Reader, tls: dict[str, Any]) -> bool:
    """Return whether a client uses TLS. A CA turns it on in spite of `insecure: true`."""
    return not reader.flag(tls.get("insecure")) or "ca_file" in tls or "ca_pem" in tls


def _retry_pause_s(reader: Reader, settings: dict[str, Any]) -> float:
    retry = section(settings, "retry_on_failure")
    if not reader.flag(retry.get("enabled"), default=True):
        return 0.0

    # With a factor of 0.5, a pause is between 0.5 and 1.5 times the interval.
    interval_s = reader.seconds(retry.get("max_interval"), default=30.0)
    return interval_s * (1 + reader.number(retry.get("randomization_factor"), default=0.5))


def _elasticsearch_retry_pause_s(reader: Reader, retry: dict[str, Any]) -> float:
    retries = reader.number(retry.get("max_retries") or retry.get("max_requests"), default=2.0)
    first_pause_s = reader.seconds(retry.get("initial_interval"), default=0.1)
    pause_s = first_pause_s * 2 ** min(retries, _DOUBLINGS_MAX)
    return min(pause_s, reader.seconds(retry.get("max_interval"), default=60.0))


def _apply_authenticator(
    reader: Reader, output: http.HttpOutput, name: Text, settings: dict[str, Any]
) -> None:
    for prefix, title in _CLOUD_LOGINS_BY_PREFIX.items():
        if name.startswith(prefix):
            raise http.unsupported_login(name, title)

    if login := section(settings, "client_auth"):
        output.user = login.get("username")
        output.password = login.get("password")
    elif name.startswith("bearertoken"):
        raw_token = _bearer_token(reader, settings)
        scheme = reader.value(settings.get("scheme"), default="Bearer")
        token = reader.value(raw_token, role="password")
        header = reader.value(settings.get("header"), default="Authorization")
        output.headers.append((header, f"{scheme} {token}"))


def _bearer_token(reader: Reader, settings: dict[str, Any]) -> Any:
    if "filename" not in settings:
        tokens = listed(settings.get("tokens"))
        return tokens[0] if tokens else settings.get("token")

    path = reader.path(settings["filename"], role="file")
    if "/secrets/kubernetes.io/" in path:
        return "*"  # The service account's token is known only at run time.
    return reader.variables.file_content(path, "password")


def _read_kafka_exporter(reader: Reader, exporter: _Component, *, logs_route: str | None) -> None:
    """Read a Kafka exporter. `logs_route` is None if it exports only metrics or traces."""
    _, name, settings = exporter
    auth = section(settings, "auth")
    if "kerberos" in auth:
        raise kafka.unsupported_login(auth, "Kerberos")

    logs = section(settings, "logs")
    raw_topic = logs.get("topic") or settings.get("topic")
    topics = [reader.value(raw_topic, role="topic", default="otlp_logs")]
    if settings.get("topic_from_attribute") or logs.get("topic_from_metadata_key"):
        topics.append(Text("*"))

    retry = section(settings, "retry_on_failure")
    output = kafka.KafkaOutput(
        place=name,
        brokers=settings.get("brokers") or Text("localhost:9092", name.where),
        acks=section(settings, "producer").get("required_acks", "1"),
        acks_key="producer.required_acks",
        line_age_s_max=reader.seconds(retry.get("max_elapsed_time"), default=300.0),
    )
    if logs_route:
        output.route = logs_route
        output.topics = topics
        reader.settings.add_retry_pause(_retry_pause_s(reader, settings))

    _apply_kafka_security(reader, output, settings)
    kafka.add_output(reader, output)

    version = reader.value(settings.get("protocol_version"), role="tuning")
    kafka.warn_of_old_protocol(reader, version, "protocol_version")
    batch = section(settings, "sending_queue", "batch")
    reader.settings.add_flush_delay(reader.seconds(batch.get("flush_timeout"), default=0.0))


def _apply_kafka_security(
    reader: Reader, output: kafka.KafkaOutput, settings: dict[str, Any]
) -> None:
    auth = section(settings, "auth")
    if login := section(auth, "sasl") or section(auth, "plain_text"):
        output.mechanism = login.get("mechanism") or "PLAIN"
        output.user = login.get("username")
        output.password = login.get("password")

    tls = settings.get("tls", auth.get("tls"))
    if isinstance(tls, dict) and _uses_tls(reader, tls):
        output.tls = True
        output.tls_files = tls_settings(tls, *_TLS_FILE_KEYS)
        output.tls_texts = tls_settings(tls, *_TLS_TEXT_KEYS)
        reader.settings.server_names += reader.values(tls.get("server_name_override"))


OTEL_COLLECTOR = Format(
    name="otel-collector",
    title="OpenTelemetry Collector",
    program_pattern=re.compile(r"otelcol|otel-collector|opentelemetry-collector"),
    config_pattern=re.compile(r"(?m)^(?:receivers|exporters):|^\s*\"(?:receivers|exporters)\":"),
    # A variable is ${NAME}, ${env:NAME:-default} or ${file:PATH}, and $$ is a dollar sign.
    variable_pattern=re.compile(
        r"\$\$|\$\{file:(?P<file>[^}]+)\}"
        r"|\$\{(?:env:)?(?P<name>[A-Za-z_]\w*)(?::-(?P<default>[^}]*))?\}"
    ),
    config_options=("--config",),
    default_config="/etc/otelcol-contrib/config.yaml",
    read=_read,
    output_example="the exporter `kafka` or `otlp`, also in service.pipelines.logs.exporters",
    config_variables=("SPLUNK_CONFIG",),
)
