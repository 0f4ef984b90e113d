"""Reads the configs of Fluent Bit, in the classic format and in YAML."""

import math
import posixpath
import re
from collections.abc import Iterator, Sequence
from typing import Any

from lab.logs.deployment import OutputKind
from lab.logs.formats.fluent_bit_indentation import check_indentation
from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_lines, refuse_logins, refuse_proxy
from lab.logs.formats.kafka import KafkaOutput, add_output, apply_librdkafka_options, no_stand_in
from lab.logs.formats.pod_rules import PodTest, all_of, any_of, field_matches
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import Text, TextFile, listed, mistake, section, sections, yaml_config
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.tree import Setting, Syntax
from lab.logs.topics import patterns_overlap

Section = tuple[str, Setting]
"""This is a section's kind, such as `input`, and its settings."""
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
_TOKEN_SCHEMES = {"bearer_token": "Bearer", "splunk_token": "Splunk", "http_api_key": "ApiKey"}
_DROPPING_FILTERS = ("grep", "throttle", "throttle_size", "sampling")
_FILE_KEYS = ("parsers_file", "plugins_file", "streams_file", "upstream")
_KINDS = ("input", "filter", "output")
_LUA_DROP = re.compile(r"return\s+-1\b")


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    folder = posixpath.dirname(paths[-1])
    root, found = _load(reader, paths[-1])
    service = section(root["service"].plain())
    for kind, settings in found:
        name = reader.value(settings.get("name"))
        if kind in ("input", "filter", "output") and not name:
            raise mistake(settings, f"this {kind} has no name", "add the plugin's name, such as `name tail`")
        if kind == "input":
            _input(reader, Text(name.lower(), name.where), settings)
        elif kind == "output":
            _output(reader, Text(name.lower(), name.where), settings, service)
    for kind, settings in found:
        if kind == "filter":
            _filter(reader, settings, folder)
        _open_named_files(reader, settings, folder)
    reader.settings.lines_by_route = _lines_by_route(reader, found)
    for parsers in reader.options("-R", "--parser"):
        _check_parsers(reader.open(parsers, parsed=False))
    reader.holds_lines(reader.seconds(service.get("flush"), 1.0))
    reader.keeps_state(folder=service.get("storage.path"))
    if reader.flag(service.get("http_server")):
        reader.settings.metrics_port = reader.port(service.get("http_port"), 2020)
    return root


def _open_named_files(reader: Reader, settings: dict[str, Any], folder: str) -> None:
    for key in _FILE_KEYS:
        for name in listed(settings.get(key)):
            files = reader.open(name, folder, parsed=False)
            if key == "parsers_file":
                _check_parsers(files)


def _check_parsers(files: Sequence[TextFile]) -> None:
    for file in files:
        if not file.path.endswith((".yaml", ".yml")):
            check_indentation(file)


def _retry_pause_s(reader: Reader, service: dict[str, Any], output: dict[str, Any]) -> float:
    """Return the longest pause before an output's last retry. It doubles with each retry, up to a cap (src/flb_scheduler.c)."""
    base_s, cap_s = reader.seconds(service.get("scheduler.base"), 5.0), reader.seconds(service.get("scheduler.cap"), 2000.0)
    if reader.value(output.get("retry_limit"), "tuning").lower() in ("no_limits", "false", "off"):
        return cap_s
    return min(cap_s, base_s * math.pow(2, min(reader.number(output.get("retry_limit"), 1.0), 32)))


def _load(reader: Reader, path: str) -> tuple[Setting, list[tuple[str, dict[str, Any]]]]:
    """Return a tree with the merged `service` and the `inputs`, `filters` and `outputs` of all files, and the sections in their order."""
    root, found = Setting(Syntax(reader, lambda key: [snake_case(key)]), path), []
    for kind, setting in list(_include(root.syntax, path, posixpath.dirname(path))):
        found += [(kind, section(setting.plain())), *(("filter", step) for step in sections(setting["processors"]["logs"].plain()))]
        if kind == "service" and setting.exists:
            root.children.setdefault(kind, setting).children.update(setting.children)
        elif kind in _KINDS:
            group = root.below(f"{kind}s").children
            group[len(group)] = setting
    return root, found


def snake_case(key: str) -> str:
    """Return the usual spelling of a key. Fluent Bit accepts any letter case, and camel case in place of underscores."""
    return re.sub(r"(?<=[a-z])(?=[A-Z])", "_", key).lower()


def _include(syntax: Syntax, name: Any, folder: str) -> Iterator[Section]:
    for file in syntax.reader.open(name, folder):
        yield from _yaml_sections(syntax, file) if file.path.endswith((".yaml", ".yml")) else _classic_sections(syntax, file, folder)


def _classic_sections(syntax: Syntax, file: TextFile, folder: str) -> list[Section]:
    """Return the sections of a file and of its includes, with the paths that they would have in YAML."""
    found: list[Section] = []
    for line in file.lines():
        key, value = [*line.split(None, 1), ""][:2]
        if key.upper() == "@INCLUDE":
            found += _include(syntax, Text(value, line.where), folder)
        elif key.upper() == "@SET":
            name, _, content = value.partition("=")
            syntax.reader.defined[name.strip()] = Text(content.strip(), line.where)
        elif header := re.fullmatch(r"\s*\[(\w+)\](\s*#.*)?", line):
            kind = header[1].lower()
            index = sum(other == kind and one.file == file.path for other, one in found)
            path = ("pipeline", f"{kind}s", index) if kind in _KINDS else (kind,)
            found.append((kind, Setting(syntax, file.path).load({}, file.path, path)))
        elif not found or not line[0].isspace():
            raise mistake(line, "this line is neither a [SECTION] nor a setting that is indented below one", "indent it, or correct it")
        elif not value:
            raise mistake(line, "this setting has no value", "write the key and the value on one line, with a space between them")
        else:
            holder, text = found[-1][1], Text(value, line.where)
            setting, is_repeatable = holder.below(Text(key, line.where)), key.lower() in (*_FILE_KEYS, "header", "rule", "regex", "exclude")
            setting.load([*listed(setting.value), text] if is_repeatable else text, holder.file, (*holder.path, key))
    check_indentation(file)
    return found


def _yaml_sections(syntax: Syntax, file: TextFile) -> Iterator[Section]:
    tree = Setting(syntax, file.path).load(yaml_config(file), file.path)
    syntax.reader.defined.update(section(tree["env"].value))
    for name in tree["includes"]:
        yield from _include(syntax, name.value, posixpath.dirname(file.path))
    yield "service", tree["service"]
    yield from ((kind, one) for kind in _KINDS for one in tree["pipeline"][f"{kind}s"] if isinstance(one.value, dict))


def _input(reader: Reader, name: Text, settings: dict[str, Any]) -> None:
    if database := reader.value(settings.get("db"), "state"):
        for suffix in ("", "-wal", "-shm"):  # SQLite keeps the latest offsets in these files.
            reader.keeps_state(file=database + suffix)
    if name != "tail":
        reader.settings.other_inputs.append(name)
        return
    if "path" not in settings:
        raise mistake(name, "the input tail has no path", "add one, such as /var/log/containers/*.log")
    patterns, excluded = reader.values(settings["path"], "logs"), reader.values(settings.get("exclude_path"))
    reader.reads_files(patterns, excluded, reader.seconds(settings.get("refresh_interval"), 60.0))


def _filter(reader: Reader, settings: dict[str, Any], folder: str) -> None:
    name = reader.value(settings.get("name"))
    scripts = [file.text for file in reader.open(settings["script"], folder, parsed=False)] if "script" in settings else []
    code = "\n".join([*scripts, str(settings.get("code", ""))])
    for variable in re.findall(r"os\.getenv\(\s*[\"'](\w+)[\"']\s*\)(?!\s*or\b)", code):
        reader.variables.get(Text(variable, name.where), "", None)
    if name.lower() in _DROPPING_FILTERS or _LUA_DROP.search(code):
        samples = name.lower() not in ("grep", "throttle", "throttle_size")
        keeps = _grep(reader, settings) if name.lower() == "grep" else None
        reader.drops_lines(f"filter {name}", name, [settings, code], samples=samples, keeps=keeps)
    if name.lower() == "throttle":
        intervals = reader.number(settings.get("window"), 5.0)
        reader.limits_rate(reader.number(settings.get("rate"), 1.0) * intervals, reader.seconds(settings.get("interval"), 1.0) * intervals)


def _grep(reader: Reader, settings: dict[str, Any]) -> PodTest:
    """Return which pods a filter's `regex` and `exclude` keep. Without `logical_op`, rules after a `regex` make the result unknown."""
    keep, drop = (
        [field_matches(*[*reader.value(rule).split(None, 1), "", ""][:2]) for rule in listed(settings.get(key))]
        for key in ("regex", "exclude")
    )
    operator = reader.value(settings.get("logical_op")).lower()
    if operator in ("and", "or"):
        combine = all_of if operator == "and" else any_of
        return combine(keep) if keep else combine(drop).negated()
    keys = [key for key in settings if key in ("regex", "exclude")]
    if len(keep) > 1 or keys in ([], ["regex", "exclude"]):
        return PodTest(fields=all_of([*keep, *drop]).fields)
    return all_of([*keep, any_of(drop).negated()])


def _lines_by_route(reader: Reader, found: Sequence[tuple[str, dict[str, Any]]]) -> dict[str, list[str]]:
    """Return the tags of the files' lines that each route can get, or nothing if the config can give a line several tags."""
    plugins = [(reader.value(settings.get("name")).lower(), settings) for _, settings in found]
    tails = [settings for name, settings in plugins if name == "tail"]
    rules = [reader.value(rule) for name, settings in plugins if name == "rewrite_tag" for rule in listed(settings.get("rule"))]
    files = {(str(settings.get("path")), str(settings.get("exclude_path"))) for settings in tails}
    if len(files) < len(tails) or any(reader.flag("".join(rule.split()[-1:])) for rule in rules):
        return {}
    tags = ["*"] if rules else [re.sub(r"<\w+>", "*", reader.value(settings.get("tag"), default="tail.*")) for settings in tails]
    routes = {_route(reader, settings) for kind, settings in found if kind == "output"} - {""}
    return {route: [route] if any(patterns_overlap(route, tag) for tag in tags) else [] for route in routes}


def _output(reader: Reader, name: Text, settings: dict[str, Any], service: dict[str, Any]) -> None:
    if name == "kafka":
        _kafka(reader, name, settings)
        reader.pauses_between_retries(_retry_pause_s(reader, service, settings))
    elif name not in LOCAL_OUTPUTS:
        add_http_output(reader, name, settings, lambda: _http(reader, name, settings, service))


def _route(reader: Reader, settings: dict[str, Any]) -> str:
    """Return an output's route. It is unknown if the output has processors, which may drop lines that other outputs get."""
    return "" if "processors" in settings else str(reader.value(settings.get("match")))


def _http(reader: Reader, name: Text, settings: dict[str, Any], service: dict[str, Any]) -> HttpOutput | None:
    if name not in _HTTP_OUTPUTS:
        return None
    logins = {"AWS SigV4": reader.flag(settings.get("aws_auth")), "OAuth": reader.flag(settings.get("oauth2.enable"))}
    refuse_logins(name, logins | {"an Elastic Cloud ID": "cloud_id" in settings or "cloud_auth" in settings})
    refuse_proxy(reader, settings.get("proxy"))
    if "upstream" in settings:
        raise mistake(name, "its servers are in an upstream file, which the lab does not read", "for the test, set `host` and `port`")
    kind, port = _HTTP_OUTPUTS[name]
    for key in ("Suppress_Type_Name", "Replace_Dots") if kind == "opensearch" else ():
        if not reader.flag(settings.get(key.lower())):
            reader.settings.bulk_settings_off.append(Text(key, name.where))
    host = reader.value(settings.get("host"), "host", "127.0.0.1")
    address = Text(f"{host}:{reader.value(settings.get('port'), 'port') or port}", host.where or name.where)
    output = HttpOutput("otlp-grpc" if reader.flag(settings.get("grpc")) else kind, address, tls=reader.flag(settings.get("tls")))
    output.tls_files, output.server_name = tls_settings(settings, "tls.ca_file", "tls.crt_file", "tls.key_file"), settings.get("tls.vhost")
    if output.tls and "tls.ca_path" in settings and "tls.ca_file" not in settings and reader.flag(settings.get("tls.verify"), default=True):
        raise mistake(name, "the lab cannot add its CA to the folder in tls.ca_path", "for the test, add tls.ca_file with any path")
    output.user, output.password, output.headers = (
        settings.get("http_user"),
        settings.get("http_passwd"),
        header_lines(settings.get("header")),
    )
    output.token = next(((scheme, settings[key]) for key, scheme in _TOKEN_SCHEMES.items() if key in settings), output.token)
    output.route, output.retry_pause_s = _route(reader, settings), _retry_pause_s(reader, service, settings)
    return output


def _kafka(reader: Reader, name: Text, settings: dict[str, Any]) -> None:
    if reader.flag(settings.get("aws_msk_iam")) or "aws_msk_iam_cluster_arn" in settings:
        raise no_stand_in(name, "MSK IAM")
    topics = reader.values(settings.get("topics"), "topic") or [Text("fluent-bit")]
    if "topic_key" in settings and reader.flag(settings.get("dynamic_topic")):
        topics.append(Text("*"))
    output = KafkaOutput(name, settings.get("brokers"), topics, route=_route(reader, settings))
    options = {key.removeprefix("rdkafka."): value for key, value in settings.items() if key.startswith("rdkafka.")}
    apply_librdkafka_options(reader, output, {"security.protocol": "PLAINTEXT", **options})
    add_output(reader, output)


FLUENT_BIT = Format(
    name="fluent-bit",
    title="Fluent Bit",
    program_pattern=re.compile(r"fluent-?bit|td-agent-bit"),
    config_pattern=re.compile(r"(?m)^\s*\[(?i:SERVICE|INPUT|OUTPUT|FILTER)\]|^@(?:INCLUDE|SET) |^(?:pipeline|includes):"),
    variable_pattern=re.compile(r"\$\{(?P<name>[\w.-]+)(?::-(?P<default>[^}]*))?\}"),
    config_options=("-c", "--config"),
    default_config="/fluent-bit/etc/fluent-bit.conf",
    read=_read,
    output_example="an output with `name kafka`, `es`, `loki` or `http`",
    image_files=("/fluent-bit/etc/parsers*.conf", "/fluent-bit/etc/plugins.conf"),
    working_folder_options=("-w", "--workdir"),
)
