"""Reads the configs of the OpenTelemetry Collector."""

import re
from collections.abc import Iterator, Sequence
from functools import partial
from typing import Any

from lab.logs.deployment import OutputKind
from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_pairs, refuse_logins, refuse_proxy
from lab.logs.formats.kafka import KafkaOutput, add_output, no_stand_in, warn_of_old_protocol
from lab.logs.formats.otel_removed import removed_component_warnings
from lab.logs.formats.pod_expressions import expression_test
from lab.logs.formats.pod_rules import PodTest, any_of
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import Text, TextFile, listed, mistake, section, sections, strings, where, yaml_config
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.tree import Setting, Syntax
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
_CLOUD_LOGINS = {"sigv4": "AWS SigV4", "oauth2": "OAuth", "google": "a Google account", "azure": "an Azure identity"}
"""This names the logins by the start of their extension's type."""
_DROPPING_PROCESSORS = ("filter", "probabilistic_sampler", "logdedup", "log_dedup")
_SHARING_CONNECTORS = ("failover", "roundrobin", "round_robin")
_TLS_FILES, _TLS_TEXTS = ("ca_file", "cert_file", "key_file"), ("ca_pem", "cert_pem", "key_pem")
_WHOLE_FILE = re.compile(r"\$\{file:([^}]+\.(?:ya?ml|json))\}")
_Component = tuple[Text, Text, dict[str, Any]]
"""This is a component's type, its full name and its settings."""


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    root = Setting(Syntax(reader), paths[0])
    for file in (file for path in paths for file in reader.open(path)):
        _load(root, file)
    tree = section(root.plain())
    reader.settings.start_failures += removed_component_warnings(tree, reader.image)
    pipelines = section(tree, "service", "pipelines")
    logs = [section(pipeline) for name, pipeline in pipelines.items() if name.partition("/")[0] == "logs"]
    _exporters(reader, tree, logs)
    for component in _components(tree, "receivers", logs):
        _receiver(reader, *component)
    for component in _components(tree, "processors", logs):
        _processor(reader, *component)
    reader.settings.outputs_share_lines = any(name.partition("/")[0] in _SHARING_CONNECTORS for name in section(tree, "connectors"))
    _service(reader, tree)
    for group in ("receivers", "processors", "exporters", "connectors", "extensions"):  # An unknown type fails even if it is unused.
        reader.settings.components |= {f"{group}.{name.partition('/')[0]}" for name in section(tree, group)}
    return root


def _exporters(reader: Reader, tree: dict[str, Any], logs: Sequence[dict[str, Any]]) -> None:
    pipelines = section(tree, "service", "pipelines")
    exporters = list(_components(tree, "exporters", logs))
    for kind, name, settings in exporters:
        route = ",".join(str(place) for place, pipeline in enumerate(logs) if name in listed(pipeline.get("exporters")))
        feeding = [pipeline for pipeline in logs if name in listed(pipeline.get("exporters"))]
        reader.settings.lines_by_route[route] = _lines_of(reader, tree, feeding)
        if kind == "kafka":
            _kafka(reader, name, settings, route=route)
        elif kind not in _LOCAL_EXPORTERS:
            client = settings | section(settings, "http")  # The exporter for OpenSearch has its client's settings there.
            add_http_output(reader, name, client, partial(_http, reader, (kind, name, client), route, section(tree, "extensions")))
    if not reader.settings.topics:
        for unused in (key for key in section(tree, "exporters") if key.partition("/")[0] == "kafka" and not reader.settings.http_outputs):
            raise mistake(unused, f"no logs pipeline uses the exporter {unused}", "add it to service.pipelines.logs.exporters")
        return
    for kind, name, settings in _components(tree, "exporters", sections(list(pipelines.values()))):
        if kind == "kafka" and (kind, name, settings) not in exporters:
            _kafka(reader, name, settings, route="")


def _lines_of(reader: Reader, tree: dict[str, Any], pipelines: Sequence[dict[str, Any]]) -> list[str]:
    """Return the lines of the files that these pipelines can get. A connector can bring any."""
    names = [name for pipeline in pipelines for name in strings(pipeline.get("receivers"))]
    if any(name in section(tree, "connectors") or name.startswith("receiver_creator") for name in names):
        return ["*"]
    return lines_of_files(path for name in names for path in reader.values(section(tree, "receivers", name).get("include"), "logs"))


def _load(setting: Setting, file: TextFile) -> None:
    """Merge a file into a setting, with the files that `${file:...}` includes."""
    for one in list(setting.load(yaml_config(file), file.path).walk()):
        if isinstance(one.value, str) and (match := _WHOLE_FILE.fullmatch(one.value)):
            name, one.value = Text(match[1], where(one.value)), {}
            for included in setting.syntax.reader.open(name)[:1]:
                _load(one, included)


def _components(tree: dict[str, Any], group: str, users: Sequence[dict[str, Any]]) -> Iterator[_Component]:
    """Yield the components of a group that these pipelines use."""
    defined = {key: key for key in section(tree, group)}
    for name in dict.fromkeys(name for user in users for name in listed(user.get(group)) if isinstance(name, str)):
        if name in defined:
            yield Text(name.partition("/")[0], where(defined[name])), Text(name, where(defined[name])), section(tree, group, name)
        elif name not in section(tree, "connectors"):
            raise mistake(name, f"it uses {name}, which is not defined under `{group}`", "define it, or correct the name")


def _receiver(reader: Reader, kind: Text, name: Text, settings: dict[str, Any]) -> None:
    if kind == "receiver_creator":
        reader.reads_files([Text("/var/log/pods/*/*/*.log", name.where)])
    elif kind in ("filelog", "file_log"):
        reader.reads_files(
            listed(settings.get("include")), listed(settings.get("exclude")), reader.seconds(settings.get("poll_interval"), 0.2)
        )
    else:
        reader.settings.other_inputs.append(name)
    for operator in sections(settings.get("operators")):
        if operator.get("type") == "filter":
            reader.drops_lines(
                "operator filter", operator, operator, samples="drop_ratio" in operator, keeps=_kept(operator.get("expr"), operator)
            )


def _processor(reader: Reader, kind: Text, name: Text, settings: dict[str, Any]) -> None:
    if kind in _DROPPING_PROCESSORS:
        keeps = _kept([section(settings, "logs").get("log_record"), settings.get("log_conditions")], settings)
        reader.drops_lines(f"processor {name}", name, settings, samples=kind == "probabilistic_sampler", keeps=keeps)
    elif kind == "batch":
        reader.holds_lines(reader.seconds(settings.get("timeout"), 0.2))
    if variable := section(settings, "filter").get("node_from_env_var"):
        reader.variables.get(reader.value(variable), "", None)


def _kept(conditions: Any, settings: dict[str, Any]) -> PodTest | None:
    """Return which pods a filter keeps that drops a line if any of its conditions is true."""
    tests = [expression_test(condition) for condition in strings(conditions)]
    return any_of(tests).negated() if tests and "drop_ratio" not in settings else None


def _service(reader: Reader, tree: dict[str, Any]) -> None:
    for kind, _, settings in _components(tree, "extensions", [section(tree, "service")]):
        if kind == "file_storage":
            reader.keeps_state(folder=settings.get("directory") or "/var/lib/otelcol/file_storage")
            reader.keeps_state(folder=section(settings, "compaction").get("directory"))
    metrics = section(tree, "service", "telemetry", "metrics")
    ports = [section(entry, "pull", "exporter", "prometheus").get("port") for entry in sections(metrics.get("readers"))]
    if reader.value(metrics.get("level")).lower() != "none":
        reader.settings.metrics_port = reader.port(next(filter(None, [*ports, metrics.get("address")]), None))


def _retry_pause_s(reader: Reader, settings: dict[str, Any]) -> float:
    retry = section(settings, "retry_on_failure")
    if not reader.flag(retry.get("enabled"), default=True):
        return 0.0
    return reader.seconds(retry.get("max_interval"), 30.0) * (1 + reader.number(retry.get("randomization_factor"), 0.5))


def _http(reader: Reader, component: _Component, route: str, extensions: dict[str, Any]) -> HttpOutput | None:
    kind, name, settings = component
    if kind not in _HTTP_EXPORTERS:
        return None
    refuse_logins(name, {"an Elastic Cloud ID": settings.get("cloudid")})
    refuse_proxy(reader, settings.get("proxy_url"))
    tls, logs_url = section(settings, "tls"), settings.get("logs_endpoint")
    output = HttpOutput(_HTTP_EXPORTERS[kind], logs_url or settings.get("endpoints") or settings.get("endpoint"), route=route)
    output.url_role = "otlp_url" if logs_url else "loki_url" if kind == "loki" else "url"
    output.tls = output.kind == "otlp-grpc" and (not reader.flag(tls.get("insecure")) or "ca_file" in tls or "ca_pem" in tls)
    output.tls_files, output.tls_texts = tls_settings(tls, *_TLS_FILES), tls_settings(tls, *_TLS_TEXTS)
    output.server_name, output.headers = tls.get("server_name_override"), header_pairs(settings.get("headers"))
    output.user, output.password = settings.get("user"), settings.get("password")
    output.token = ("Splunk", settings.get("token")) if kind == "splunk_hec" else ("ApiKey", settings.get("api_key"))
    _authenticator(reader, output, reader.value(section(settings, "auth").get("authenticator")), extensions)
    batch = section(settings, "sending_queue", "batch") or section(settings, "batcher")
    output.flush_s, output.retry_pause_s = reader.seconds(batch.get("flush_timeout"), 0.0), _retry_pause_s(reader, settings)
    if kind == "elasticsearch":  # It has its own buffer, which older versions flush after 30 s, and its own retries.
        retry = section(settings, "retry")
        output.flush_s = output.flush_s or reader.seconds(section(settings, "flush").get("interval"), 30.0)
        growth = 2 ** min(reader.number(retry.get("max_retries") or retry.get("max_requests"), 2.0), 32)
        output.retry_pause_s = min(
            reader.seconds(retry.get("initial_interval"), 0.1) * growth, reader.seconds(retry.get("max_interval"), 60.0)
        )
    return output


def _authenticator(reader: Reader, output: HttpOutput, name: Text, extensions: dict[str, Any]) -> None:
    refuse_logins(name, {title: name.startswith(start) for start, title in _CLOUD_LOGINS.items()})
    settings = section(extensions, name)
    if login := section(settings, "client_auth"):
        output.user, output.password = login.get("username"), login.get("password")
    elif name.startswith("bearertoken"):
        token = next(iter([*listed(settings.get("tokens")), settings.get("token")]))
        if "filename" in settings:
            path = reader.path(settings["filename"], role="file")
            token = "*" if "/secrets/kubernetes.io/" in path else reader.variables.file_content(path, "password")
        value = f"{reader.value(settings.get('scheme'), default='Bearer')} {reader.value(token, 'password')}"
        output.headers.append((reader.value(settings.get("header"), default="Authorization"), value))


def _kafka(reader: Reader, name: Text, settings: dict[str, Any], *, route: str) -> None:
    """Read an exporter. `route` names the logs pipelines that use it, and is empty if it exports only other signals."""
    auth, signal = section(settings, "auth"), section(settings, "logs")
    if "kerberos" in auth:
        raise no_stand_in(auth, "Kerberos")
    topics = [reader.value(signal.get("topic") or settings.get("topic"), "topic", "otlp_logs")]
    if settings.get("topic_from_attribute") or signal.get("topic_from_metadata_key"):
        topics.append(Text("*"))
    output = KafkaOutput(name, settings.get("brokers") or Text("localhost:9092", name.where), topics if route else ())
    output.route, output.acks_key = route, "producer.required_acks"
    output.line_age_s_max = reader.seconds(section(settings, "retry_on_failure").get("max_elapsed_time"), 300.0)
    output.acks = section(settings, "producer").get("required_acks", "1")
    if route:
        reader.pauses_between_retries(_retry_pause_s(reader, settings))
    if login := section(auth, "sasl") or section(auth, "plain_text"):
        output.mechanism, output.user, output.password = login.get("mechanism") or "PLAIN", login.get("username"), login.get("password")
    tls = settings.get("tls", auth.get("tls"))
    if isinstance(tls, dict) and (not reader.flag(tls.get("insecure")) or "ca_file" in tls or "ca_pem" in tls):
        output.tls = True
        output.tls_files, output.tls_texts = tls_settings(tls, *_TLS_FILES), tls_settings(tls, *_TLS_TEXTS)
        reader.settings.server_names += reader.values(tls.get("server_name_override"))
    add_output(reader, output)
    warn_of_old_protocol(reader, reader.value(settings.get("protocol_version"), "tuning"), "protocol_version")
    reader.holds_lines(reader.seconds(section(settings, "sending_queue", "batch").get("flush_timeout"), 0.0))


OTEL_COLLECTOR = Format(
    name="otel-collector",
    title="OpenTelemetry Collector",
    program_pattern=re.compile(r"otelcol|otel-collector|opentelemetry-collector"),
    config_pattern=re.compile(r"(?m)^(?:receivers|exporters):|^\s*\"(?:receivers|exporters)\":"),
    variable_pattern=re.compile(r"\$\$|\$\{file:(?P<file>[^}]+)\}|\$\{(?:env:)?(?P<name>[A-Za-z_]\w*)(?::-(?P<default>[^}]*))?\}"),
    config_options=("--config",),
    default_config="/etc/otelcol-contrib/config.yaml",
    read=_read,
    output_example="the exporter `kafka` or `otlp`, also in service.pipelines.logs.exporters",
    config_variables=("SPLUNK_CONFIG",),
)
