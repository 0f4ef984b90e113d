"""Reads the configs of the OpenTelemetry Collector.

A config defines *components* in groups such as `receivers` and `exporters`. A component's name is
its type with an optional suffix, as in `kafka/logs`. It runs only if a pipeline lists it, so the
lab reads the components of the pipelines for logs. Exporters in the same pipelines get the same
lines, so an exporter's *route* is the positions of its logs pipelines, such as "0,2". The default
values in this module are those of the Collector.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import math
import re
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from lab.core.trees import strings
from lab.deployments.deployment import OutputKind
from lab.deployments.formats import http, kafka
from lab.deployments.formats.format import Format
from lab.deployments.formats.otel_removed import removed_component_warnings
from lab.deployments.formats.pod_expressions import parse_expression
from lab.deployments.formats.pod_rules import PodCondition, any_of
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.roles import Role
from lab.deployments.formats.text import Text, TextFile, listed, mistake, section, sections, where
from lab.deployments.formats.tls import tls_settings
from lab.deployments.formats.tree import Setting, Syntax
from lab.deployments.formats.yaml_files import yaml_config
from lab.deployments.topics import lines_of_files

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

_Pipelines = Sequence[Options]


class _Component(NamedTuple):
    """Holds a component's type (`kafka`), its full name (`kafka/logs`) and its options."""

    kind: Text
    name: Text
    options: Options


class _Login(NamedTuple):
    user: RawValue
    password: RawValue
    headers: list[http.Header]


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    """Fill the reader's settings, and return the merged files, for `lab shipper fix` to edit."""
    root = Setting(Syntax(reader), paths[0])
    for path in paths:
        for file in reader.open(path):
            _merge_file(reader, root, file)
    tree = section(root.plain())  # This is the same config as nested dicts.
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


def _merge_file(reader: Reader, setting: Setting, file: TextFile) -> None:
    """Merge a file into a setting, with the files that `${file:...}` includes."""
    setting.merge(yaml_config(file), file.path)
    for child in list(setting.walk()):
        if isinstance(child.value, str) and (include := _INCLUDE.fullmatch(child.value)):
            name = Text(include[1], where(child.value))
            child.value = {}
            if files := reader.open(name):
                _merge_file(reader, child, files[0])


def _used_components(tree: Options, group: str, owners: Sequence[Options]) -> Iterator[_Component]:
    """Yield each component of a group, such as "exporters", that a pipeline or `service` lists."""
    names = []
    for owner in owners:
        names += [name for name in listed(owner.get(group)) if isinstance(name, str)]

    places = {name: where(name) for name in section(tree, group)}
    for name in dict.fromkeys(names):
        if name in places:
            kind = Text(_kind_of(name), places[name])
            yield _Component(kind, Text(name, places[name]), section(tree, group, name))
        elif name not in section(tree, "connectors"):
            cause = f"it uses {name}, which is not defined under `{group}`"
            raise mistake(name, cause, "define it, or correct the name")


def _read_receiver(reader: Reader, receiver: _Component) -> None:
    kind, name, options = receiver
    if kind == "receiver_creator":
        reader.record_file_input([Text("/var/log/pods/*/*/*.log", name.where)])
    elif kind in ("filelog", "file_log"):
        discovery_s = reader.seconds(options.get("poll_interval"), default=0.2)
        patterns = listed(options.get("include"))
        reader.record_file_input(patterns, listed(options.get("exclude")), discovery_s)
    else:
        reader.settings.other_inputs.append(name)

    for operator in sections(options.get("operators")):
        if operator.get("type") == "filter":
            reader.settings.add_filter(
                "operator filter",
                place=operator,
                rule=operator,
                samples="drop_ratio" in operator,
                keeps=_filter_keeps(operator.get("expr"), operator),
            )


def _read_processor(reader: Reader, processor: _Component) -> None:
    kind, name, options = processor
    if kind in _DROPPING_PROCESSORS:
        conditions = [section(options, "logs").get("log_record"), options.get("log_conditions")]
        reader.settings.add_filter(
            f"processor {name}",
            place=name,
            rule=options,
            samples=kind == "probabilistic_sampler",
            keeps=_filter_keeps(conditions, options),
        )
    elif kind == "batch":
        reader.settings.note_flush_delay(reader.seconds(options.get("timeout"), default=0.2))

    # The processor k8sattributes reads the name of its node from a variable.
    if variable := section(options, "filter").get("node_from_env_var"):
        reader.require_variable(reader.value(variable))


def _filter_keeps(expressions: RawValue, options: Options) -> PodCondition | None:
    """Return the condition for the pods that a filter keeps, or None if that is unknown."""
    drops = [parse_expression(expression) for expression in strings(expressions)]
    if not drops or "drop_ratio" in options:  # With a ratio, even a matching line may be kept.
        return None
    return any_of(drops).negated()


def _read_service(reader: Reader, tree: Options) -> None:
    for kind, _, options in _used_components(tree, "extensions", [section(tree, "service")]):
        if kind == "file_storage":
            reader.record_state(folder=options.get("directory") or "/var/lib/otelcol/file_storage")
            reader.record_state(folder=section(options, "compaction").get("directory"))

    metrics = section(tree, "service", "telemetry", "metrics")
    if reader.value(metrics.get("level")).lower() != "none":
        reader.settings.metrics_port = reader.port(_metrics_address(metrics))


def _metrics_address(metrics: Options) -> RawValue:
    for entry in sections(metrics.get("readers")):
        if port := section(entry, "pull", "exporter", "prometheus").get("port"):
            return port
    return metrics.get("address")


def _read_exporters(reader: Reader, tree: Options, logs_pipelines: _Pipelines) -> None:
    logs_exporters = list(_used_components(tree, "exporters", logs_pipelines))
    for exporter in logs_exporters:
        _read_logs_exporter(reader, tree, exporter, logs_pipelines)

    if any(exporter.kind == "kafka" for exporter in logs_exporters):
        # The Kafka exporters of metrics and traces also name brokers and certificates.
        all_pipelines = sections(list(section(tree, "service", "pipelines").values()))
        for exporter in _used_components(tree, "exporters", all_pipelines):
            if exporter.kind == "kafka" and exporter not in logs_exporters:
                output = _kafka_output(reader, exporter)
                output.topics = ()  # It sends no logs.
                _add_kafka_output(reader, output, exporter.options)
    elif not reader.settings.http_outputs:
        _refuse_unused_kafka_exporter(tree)


def _refuse_unused_kafka_exporter(tree: Options) -> None:
    for name in section(tree, "exporters"):
        if _kind_of(name) == "kafka":
            advice = "add it to service.pipelines.logs.exporters"
            raise mistake(name, f"no logs pipeline uses the exporter {name}", advice)


def _read_logs_exporter(
    reader: Reader, tree: Options, exporter: _Component, logs_pipelines: _Pipelines
) -> None:
    kind, name, options = exporter
    own_pipelines = {
        str(position): pipeline
        for position, pipeline in enumerate(logs_pipelines)
        if name in listed(pipeline.get("exporters"))
    }
    route = ",".join(own_pipelines)
    reader.settings.lines_by_route[route] = _line_sources(reader, tree, [*own_pipelines.values()])

    if kind == "kafka":
        output = _kafka_output(reader, exporter)
        output.route = route
        reader.settings.note_retry_pause(_retry_pause_s(reader, options))
        _add_kafka_output(reader, output, options)
    elif kind not in _LOCAL_EXPORTERS:
        # The exporter for OpenSearch has its client's options below `http`.
        client = _Component(kind, name, options | section(options, "http"))
        extensions = section(tree, "extensions")
        http.add_http_output(
            reader, name, client.options, lambda: _http_output(reader, client, route, extensions)
        )


def _line_sources(reader: Reader, tree: Options, pipelines: _Pipelines) -> list[str]:
    """Return where the pipelines' lines come from: ["pods", "/app/*.log"], or ["*"] if unknown."""
    names = list(strings([pipeline.get("receivers") for pipeline in pipelines]))
    connectors = section(tree, "connectors")
    if any(name in connectors or name.startswith("receiver_creator") for name in names):
        return ["*"]

    patterns = []
    for name in names:
        patterns += reader.values(section(tree, "receivers", name).get("include"), role="logs")
    return lines_of_files(patterns)


def _http_output(
    reader: Reader, exporter: _Component, route: str, extensions: Options
) -> http.HttpOutput | None:
    kind, name, options = exporter
    if kind not in _HTTP_EXPORTERS:
        return None
    if options.get("cloudid"):
        raise http.unsupported_login(name, "an Elastic Cloud ID")
    http.refuse_proxy(reader, options.get("proxy_url"))

    protocol = _HTTP_EXPORTERS[kind]
    tls = section(options, "tls")
    uses_tls = protocol == "otlp-grpc" and _uses_tls(reader, tls)  # Over HTTP, the scheme decides.
    urls, url_role = _urls(exporter)
    login = _read_login(reader, options, extensions)
    return http.HttpOutput(
        kind=protocol,
        urls=urls,
        url_role=url_role,
        added_path="" if options.get("logs_endpoint") else http.OTLP_LOGS_PATH,
        tls=uses_tls,
        tls_files=tls_settings(tls, *_TLS_FILE_KEYS),
        tls_texts=tls_settings(tls, *_TLS_TEXT_KEYS),
        server_name=tls.get("server_name_override"),
        user=login.user,
        password=login.password,
        headers=login.headers,
        token=_token(exporter),
        route=route,
        flush_s=_flush_s(reader, exporter),
        retry_pause_s=_http_retry_pause_s(reader, exporter),
    )


def _urls(exporter: _Component) -> tuple[RawValue, Role]:
    kind, _, options = exporter
    if logs_url := options.get("logs_endpoint"):
        return logs_url, "otlp_url"
    urls = options.get("endpoints") or options.get("endpoint")
    return urls, "loki_url" if kind == "loki" else "url"


def _token(exporter: _Component) -> http.Token | None:
    kind, _, options = exporter
    if kind == "splunk_hec":
        return http.Token("Splunk", options.get("token"))
    return http.Token("ApiKey", options["api_key"]) if "api_key" in options else None


def _flush_s(reader: Reader, exporter: _Component) -> float:
    kind, _, options = exporter
    batch = section(options, "sending_queue", "batch") or section(options, "batcher")
    flush_s = reader.seconds(batch.get("flush_timeout"), default=0.0)
    if kind == "elasticsearch" and not flush_s:  # Older versions have a buffer of their own.
        return reader.seconds(section(options, "flush").get("interval"), default=30.0)
    return flush_s


def _uses_tls(reader: Reader, tls: Options) -> bool:
    """Return whether a client uses TLS. A CA turns it on in spite of `insecure: true`."""
    return not reader.flag(tls.get("insecure")) or "ca_file" in tls or "ca_pem" in tls


def _retry_pause_s(reader: Reader, options: Options) -> float:
    retry = section(options, "retry_on_failure")
    if not reader.flag(retry.get("enabled"), default=True):
        return 0.0

    # With a factor of 0.5, a pause is between 0.5 and 1.5 times the interval.
    interval_s = reader.seconds(retry.get("max_interval"), default=30.0)
    return interval_s * (1 + reader.number(retry.get("randomization_factor"), default=0.5))


def _http_retry_pause_s(reader: Reader, exporter: _Component) -> float:
    # This is read for every exporter, so that the lab never guesses a variable in it.
    common_pause_s = _retry_pause_s(reader, exporter.options)
    if exporter.kind != "elasticsearch":
        return common_pause_s

    # This exporter has its own retries, whose pause doubles each time.
    retry = section(exporter.options, "retry")
    retries = reader.number(retry.get("max_retries") or retry.get("max_requests"), default=2.0)
    first_pause_s = reader.seconds(retry.get("initial_interval"), default=0.1)
    pause_s = first_pause_s * 2 ** min(retries, _DOUBLINGS_MAX)
    return min(pause_s, reader.seconds(retry.get("max_interval"), default=60.0))


def _read_login(reader: Reader, options: Options, extensions: Options) -> _Login:
    """Return an exporter's login. The extension in `auth.authenticator` can supply or extend it."""
    name = reader.value(section(options, "auth").get("authenticator"))
    for prefix, title in _CLOUD_LOGINS_BY_PREFIX.items():
        if name.startswith(prefix):
            raise http.unsupported_login(name, title)

    extension = section(extensions, name)
    headers = http.header_pairs(options.get("headers"))
    if basic := section(extension, "client_auth"):
        return _Login(basic.get("username"), basic.get("password"), headers)

    if name.startswith("bearertoken"):
        raw_token = _bearer_token(reader, extension)
        scheme = reader.value(extension.get("scheme"), default="Bearer")
        token = reader.value(raw_token, role="password")
        header = reader.value(extension.get("header"), default="Authorization")
        headers.append((header, f"{scheme} {token}"))
    return _Login(options.get("user"), options.get("password"), headers)


def _bearer_token(reader: Reader, options: Options) -> RawValue:
    if "filename" not in options:
        tokens = listed(options.get("tokens"))
        return tokens[0] if tokens else options.get("token")

    path = reader.path(options["filename"], role="file")
    if "/secrets/kubernetes.io/" in path:
        return "*"  # The service account's token is known only at run time.
    return reader.variables.file_content(path, "password")


def _kafka_output(reader: Reader, exporter: _Component) -> kafka.KafkaOutput:
    _, name, options = exporter
    auth = section(options, "auth")
    if "kerberos" in auth:
        raise kafka.unsupported_login(auth, "Kerberos")

    logs = section(options, "logs")
    raw_topic = logs.get("topic") or options.get("topic")
    topics = [reader.value(raw_topic, role="topic", default="otlp_logs")]
    if options.get("topic_from_attribute") or logs.get("topic_from_metadata_key"):
        topics.append(Text("*"))

    retry = section(options, "retry_on_failure")
    retry_s = reader.seconds(retry.get("max_elapsed_time"), default=300.0)
    return kafka.KafkaOutput(
        place=name,
        brokers=options.get("brokers") or Text("localhost:9092", name.where),
        topics=topics,
        acks=section(options, "producer").get("required_acks", "1"),
        acks_key="producer.required_acks",
        line_age_s_max=retry_s or math.inf,  # Zero means no limit.
    )


def _add_kafka_output(reader: Reader, output: kafka.KafkaOutput, options: Options) -> None:
    _apply_kafka_security(reader, output, options)
    kafka.add_output(reader, output)

    version = reader.value(options.get("protocol_version"), role="tuning")
    kafka.warn_of_old_protocol(reader, version, "protocol_version")
    batch = section(options, "sending_queue", "batch")
    reader.settings.note_flush_delay(reader.seconds(batch.get("flush_timeout"), default=0.0))


def _apply_kafka_security(reader: Reader, output: kafka.KafkaOutput, options: Options) -> None:
    auth = section(options, "auth")
    if login := section(auth, "sasl") or section(auth, "plain_text"):
        output.mechanism = login.get("mechanism") or "PLAIN"
        output.user = login.get("username")
        output.password = login.get("password")

    tls = options.get("tls", auth.get("tls"))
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
    parse=_read,
    output_example="the exporter `kafka` or `otlp`, also in service.pipelines.logs.exporters",
    config_variables=("SPLUNK_CONFIG",),
)
