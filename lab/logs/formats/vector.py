"""Reads the configs of Vector, in TOML, YAML and JSON."""

import re
import tomllib
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase
from functools import reduce
from pathlib import PurePosixPath
from typing import Any

from lab.core.errors import Refused
from lab.logs.deployment import OutputKind
from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_pairs, refuse_logins, refuse_proxy
from lab.logs.formats.kafka import KafkaOutput, add_output, apply_librdkafka_options, topic_with_wildcards
from lab.logs.formats.pod_expressions import expression_test
from lab.logs.formats.reader import Reader
from lab.logs.formats.settings import InputFilters
from lab.logs.formats.text import Text, TextFile, listed, merge, mistake, pasting_mistake, section, strings, where, yaml_config
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.vrl_aborts import script_keeps
from lab.logs.topics import lines_of_files

_SUFFIXES = (".toml", ".yaml", ".yml", ".json")
_LOCAL_SINKS = ("console", "blackhole", "file", "prometheus_exporter")
_HTTP_SINKS: dict[str, OutputKind | None] = {
    "loki": "loki",
    "elasticsearch": "opensearch",
    "splunk_hec_logs": "splunk",
    "opentelemetry": "otlp-http",
    "http": None,
}
_DROPPING_TRANSFORMS = ("filter", "sample", "throttle", "dedupe")
_UNQUOTED_VARIABLE = re.compile(r"(?m)=[ \t]*(\$\{[^}\n\"]*\}|\$\w+)[ \t]*$")
"""Vector expands variables before it parses a file, so a TOML value may be a variable without quotes."""
_CHANGES_LABELS = re.compile(r"(?m)pod_labels|(?:^|[;{])\s*(?:del\(\s*\.kubernetes\s*[,)]|\.(?:kubernetes)?\s*=(?!=|\s*merge))")
"""This matches VRL that handles the pods' labels, or that deletes or replaces the object which holds them."""


def _read(reader: Reader, paths: Sequence[str]) -> None:
    tree: dict[str, Any] = reduce(merge, (tree for path in paths for tree in _trees(reader, path)), {})
    for group, step in (("sinks", _sink), ("sources", _source), ("transforms", _transform)):
        for name, settings in section(tree, group).items():
            kind = reader.value(section(settings).get("type"))
            if not kind:
                raise mistake(name, f"the component {name} has no type", "add its `type`")
            step(reader, Text(kind, where(name)), settings)
    reader.keeps_state(folder=tree.get("data_dir") or "/var/lib/vector")
    for inputs in (reader.values(section(sink).get("inputs")) for sink in section(tree, "sinks").values()):
        reader.settings.lines_by_route[",".join(sorted(inputs))] = _lines_from(reader, tree, inputs)
    reader.settings.indexes_pod_labels = any(_indexes_pod_labels(reader, tree, section(sink)) for sink in section(tree, "sinks").values())


def _upstream(reader: Reader, components: dict[str, Any], inputs: Sequence[str]) -> list[dict[str, Any]]:
    """Return those of the components whose events can reach these inputs."""
    reached: dict[str, dict[str, Any]] = {}
    patterns = list(inputs)
    for pattern in patterns:
        for name in (name for name in components if name not in reached and fnmatchcase(name, pattern.partition(".")[0])):
            reached[name] = section(components[name])
            patterns.extend(reader.values(reached[name].get("inputs")))  # The list is the queue of a breadth-first search.
    return list(reached.values())


def _lines_from(reader: Reader, tree: dict[str, Any], inputs: Sequence[str]) -> list[str]:
    """Return the lines of the files that can reach a sink through these inputs."""
    reached = _upstream(reader, section(tree, "sources") | section(tree, "transforms"), inputs)
    paths: list[str] = [path for one in reached if one.get("type") == "file" for path in reader.values(one.get("include"), "logs")]
    return lines_of_files([*paths, *("/var/log/pods/*" for one in reached if one.get("type") == "kubernetes_logs")])


def _indexes_pod_labels(reader: Reader, tree: dict[str, Any], sink: dict[str, Any]) -> bool:
    """Return whether this is a sink for the bulk API that the pods' labels reach on a route that does not change them."""
    holders = {"kubernetes", "kubernetes.pod_labels"}
    only, omitted = (
        {name.lstrip(".") for name in reader.values(section(sink, "encoding").get(key))} for key in ("only_fields", "except_fields")
    )
    if sink.get("type") != "elasticsearch" or omitted & holders or (only and not only & holders):
        return False
    keeping = {
        name: one
        for name, one in (section(tree, "sources") | section(tree, "transforms")).items()
        if section(one, "pod_annotation_fields").get("pod_labels") != ""
        and not any(map(_CHANGES_LABELS.search, [*_code(reader, section(one)), *strings(section(one, "hooks"))]))
    }
    return any(one.get("type") == "kubernetes_logs" for one in _upstream(reader, keeping, reader.values(sink.get("inputs"))))


def _trees(reader: Reader, path: str) -> Iterator[dict[str, Any]]:
    """Yield the configs at a path. A folder may also have one component in each file, as in `sinks/NAME.yaml`."""
    is_folder = path.endswith("/*")
    for file in reader.open(path):
        if not is_folder or file.path.endswith(_SUFFIXES):
            yield _tree(file)
    for group in ("sources", "transforms", "sinks") if is_folder else ():
        for file in (file for file in reader.open(f"{path[:-1]}{group}/*") if file.path.endswith(_SUFFIXES)):
            yield {group: {Text(PurePosixPath(file.path).stem, file.label): _tree(file)}}


def _tree(file: TextFile) -> dict[str, Any]:
    is_toml = file.path.endswith(".toml") if file.path.endswith(_SUFFIXES) else re.search(r"(?m)^\s*\[(?:sources|sinks)", file.text)
    return _toml(file) if is_toml else yaml_config(file)


def _toml(file: TextFile) -> dict[str, Any]:
    try:
        tree = tomllib.loads(_UNQUOTED_VARIABLE.sub(r'= "\1"', file.text))
    except (tomllib.TOMLDecodeError, RecursionError) as error:
        position = re.search(r"at line (\d+)", str(error))
        number = int(position[1]) if position else file.text.count("\n") + 1
        raise pasting_mistake(file, number) or Refused(f"read {file.at(number)}", "it is not valid TOML", "correct this line") from None
    headers = {match[1]: line.where for line in reversed([*file.lines()]) if (match := re.match(r"\s*\[\w+\.\"?([\w-]+)", line))}

    def located(value: Any, place: str, depth: int) -> Any:
        """Convert the values to text. The TOML parser keeps no positions, so each value gets the line of its component."""
        if isinstance(value, dict):
            places = {key: headers.get(key, place) if depth == 1 else place for key in value}
            return {Text(key, places[key]): located(item, places[key], depth + 1) for key, item in value.items()}
        return [located(item, place, depth + 1) for item in value] if isinstance(value, list) else Text(str(value), place)

    return dict(located(tree, file.label, 0))


def _source(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    reader.keeps_state(folder=settings.get("data_dir"))
    cooldown = settings.get("glob_minimum_cooldown_ms")
    if kind == "file":
        reader.reads_files(listed(settings.get("include")), listed(settings.get("exclude")), reader.seconds(cooldown, 1.0, 0.001))
    elif kind == "kubernetes_logs":
        included = [_below_pods_folder(pattern) for pattern in listed(settings.get("include_paths_glob_patterns"))]
        excluded = listed(settings.get("exclude_paths_glob_patterns"))
        labels, namespace_labels, fields = (
            reader.value(settings.get(f"extra_{of}_selector")) for of in ("label", "namespace_label", "field")
        )
        patterns = included or [Text("/var/log/pods/*/*/*.log", kind.where)]
        reader.reads_files(patterns, excluded, reader.seconds(cooldown, 60.0, 0.001), InputFilters(labels, namespace_labels, fields))
        if "self_node_name" not in settings:
            reader.variables.get(Text("VECTOR_SELF_NODE_NAME", kind.where), "", None)
        for key in (key for key in settings if key.endswith("_selector")):
            reader.drops_lines(f"setting {key}", key)
    else:
        reader.settings.other_inputs.append(kind)


def _below_pods_folder(pattern: Any) -> Any:
    """Make a pattern that starts with `**` absolute. Vector applies it only to the files below the pods' folder."""
    if not isinstance(pattern, str) or not pattern.startswith("**"):
        return pattern
    return Text(re.sub(r"^\*\*(?:(?:(?:/var)?/log)?/pods(?=/)|(?=/))", "/var/log/pods/**", pattern), where(pattern))


def _code(reader: Reader, settings: dict[str, Any]) -> list[str]:
    names = [*listed(settings.get("file")), *listed(settings.get("files"))] if reader.value(settings.get("type")) == "remap" else []
    return [str(settings.get("source", "")), *(file.text for name in names for file in reader.open(name, parsed=False))]


def _transform(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    code = _code(reader, settings)
    aborts = kind == "remap" and (re.search(r"\babort\b", "\n".join(code)) or reader.flag(settings.get("drop_on_error")))
    if kind in _DROPPING_TRANSFORMS or aborts:
        rule = [*code, settings.get("condition")]
        condition = reader.value(section(settings, "condition").get("source") or settings.get("condition"))
        samples = kind in ("sample", "remap") or "random_" in str(rule)
        keeps = None
        if kind == "filter":
            keeps = expression_test(condition)
        elif kind == "remap":
            drops_on_abort = reader.flag(settings.get("drop_on_abort"), default=True)
            keeps = script_keeps("\n".join(code) if drops_on_abort else "")
        reader.drops_lines(f"transform {kind}", kind, rule, samples=samples, keeps=keeps)
    if kind == "throttle":
        reader.limits_rate(reader.number(settings.get("threshold"), 0.0), reader.seconds(settings.get("window_secs"), 0.0))


def _sink(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    if kind == "prometheus_exporter":
        reader.settings.metrics_port = reader.port(settings.get("address"), 9598)
    if kind == "kafka":
        _kafka(reader, kind, settings)
    elif kind not in _LOCAL_SINKS:
        client = settings | section(settings, "protocol")  # The sink for OTLP has its client's settings there.
        add_http_output(reader, kind, client, lambda: _http(reader, kind, client))


def _refuse_secret_backends(settings: dict[str, Any]) -> None:
    for text in (text for text in strings(settings) if "SECRET[" in text):
        raise mistake(text, "the lab has no stand-in for Vector's secret backends", "for the test, use a variable such as ${PASSWORD}")


def _http(reader: Reader, kind: Text, settings: dict[str, Any]) -> HttpOutput | None:
    if kind not in _HTTP_SINKS:
        return None
    auth, tls, request = section(settings, "auth"), section(settings, "tls"), section(settings, "request")
    _refuse_secret_backends(settings)
    refuse_logins(kind, {"AWS SigV4": reader.value(auth.get("strategy")) == "aws"})
    if reader.flag(section(settings, "proxy").get("enabled"), default=True):
        refuse_proxy(reader, section(settings, "proxy").get("https") or section(settings, "proxy").get("http"))
    output = HttpOutput(_HTTP_SINKS[kind], settings.get("endpoints") or settings.get("endpoint") or settings.get("uri"))
    if kind == "opentelemetry":
        output.kind, output.url_role = (
            ("otlp-grpc", "url") if "grpc" in (settings.get("protocol"), settings["type"]) else ("otlp-http", "otlp_url")
        )
    output.tls_files, output.server_name = tls_settings(tls, "ca_file", "crt_file", "key_file"), tls.get("server_name")
    output.user, output.password = auth.get("user"), auth.get("password")
    output.headers = [*header_pairs(request.get("headers") or settings.get("headers")), ("Authorization", auth.get("value"))]
    output.token = (
        ("Splunk", settings.get("default_token") or settings.get("token")) if output.kind == "splunk" else ("Bearer", auth.get("token"))
    )
    output.route = ",".join(sorted(reader.values(settings.get("inputs"))))
    output.flush_s = reader.seconds(section(settings, "batch").get("timeout_secs"), 1.0)
    output.retry_pause_s = reader.seconds(request.get("retry_max_duration_secs"), 30.0)
    return output


def _kafka(reader: Reader, kind: Text, settings: dict[str, Any]) -> None:
    _refuse_secret_backends(settings)
    output = KafkaOutput(kind, settings.get("bootstrap_servers"), [topic_with_wildcards(reader, settings.get("topic"), r"\{\{.*?\}\}|%\w")])
    output.route = ",".join(sorted(reader.values(settings.get("inputs"))))
    sasl, tls = section(settings, "sasl"), section(settings, "tls")
    output.user, output.password = sasl.get("username"), sasl.get("password")
    if reader.flag(sasl.get("enabled")):
        output.mechanism = sasl.get("mechanism") or "GSSAPI"
    output.tls = reader.flag(tls.get("enabled"))
    output.tls_files = tls_settings(tls, "ca_file", "crt_file", "key_file")
    timeout = {"message.timeout.ms": settings.get("message_timeout_ms")}
    apply_librdkafka_options(reader, output, timeout | section(settings, "librdkafka_options"))
    add_output(reader, output)
    reader.holds_lines(reader.seconds(section(settings, "batch").get("timeout_secs"), 0.0))


VECTOR = Format(
    name="vector",
    title="Vector",
    program_pattern=re.compile(r"\bvector\b"),
    config_pattern=re.compile(r"(?m)^\s*\[(?:sources|sinks)[.\]]|^(?:sources|sinks):|^\s*\"(?:sources|sinks)\":"),
    variable_pattern=re.compile(r"\$\$|\$(?P<name>[A-Za-z_]\w*)|\$\{(?P<name2>[A-Za-z_]\w*)(?::?\?[^}]*|:?-(?P<default>[^}]*))?\}"),
    config_options=("-c", "--config", "--config-toml", "--config-yaml", "--config-json"),
    default_config="/etc/vector/vector.yaml",
    read=_read,
    output_example="a sink with `type: kafka`, `loki`, `elasticsearch` or `http`",
    image="timberio/vector:0.56.0-distroless-libc",
    arguments=("--config", "$(CONFIG_FILE)"),
    folder_options=("-C", "--config-dir"),
    config_variables=("VECTOR_CONFIG", "VECTOR_CONFIG_YAML", "VECTOR_CONFIG_TOML", "VECTOR_CONFIG_JSON"),
    folder_variable="VECTOR_CONFIG_DIR",
)
