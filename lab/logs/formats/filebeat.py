"""Reads the configs of Filebeat."""

import re
from collections.abc import Iterator, Sequence
from functools import partial, reduce
from typing import Any

from lab.logs import writer_pods
from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_pairs, hide, in_base64, refuse_logins, refuse_proxy
from lab.logs.formats.kafka import KafkaOutput, add_output, no_stand_in, topic_with_wildcards, warn_of_old_protocol
from lab.logs.formats.reader import Reader
from lab.logs.formats.text import Text, TextFile, listed, merge, mistake, section, sections, where, yaml_config, yaml_tree
from lab.logs.formats.tls import tls_settings

_HOME = "/usr/share/filebeat"
_FILE_INPUTS = ("filestream", "log", "container")
_DROPPING_PROCESSORS = ("drop_event", "rate_limit")
_CONTAINER_LOGS = "/var/log/containers/*.log"
_OLD_IMAGE = re.compile(r":[678]\.[0-9]+\.[^:/]*(?:@.*)?$")
_FLUSH_S_BY_PRESET = {"balanced": 10.0, "throughput": 5.0, "scale": 20.0, "latency": 1.0}
"""A preset of the Elasticsearch output overrides the queue's flush time-out."""
_KEY_DOTS_MAX = 4
"""The lab reads no setting that is deeper than `queue.mem.flush.timeout` or `filebeat.config.inputs.path`."""


def _read(reader: Reader, paths: Sequence[str]) -> None:
    overrides = [{Text(key, "-E"): Text(value, "-E")} for key, _, value in (option.partition("=") for option in reader.options("-E"))]
    files = [file for path in paths for file in reader.open(path)]
    tree: dict[str, Any] = reduce(merge, map(_nested, [*map(yaml_config, files), *overrides]), {})
    for name, settings in section(tree, "output").items():
        if name == "kafka" and _enabled(reader, section(settings)):
            _kafka(reader, name, section(settings))
        elif _enabled(reader, section(settings)):
            place = Text(name, where(name))
            add_http_output(reader, place, section(settings), partial(_http, reader, place, section(settings), section(tree, "cloud")))
    if "id" in section(tree, "cloud") and not section(tree, "output"):
        place = Text("elasticsearch", where(tree["cloud"]))
        add_http_output(reader, place, {}, partial(_http, reader, place, {}, section(tree, "cloud")))
    for settings in _inputs(reader, section(tree, "filebeat"), [*reader.options("--path.config", "-path.config"), _HOME][0]):
        if _enabled(reader, settings):
            _input(reader, settings)
    _processors(reader, tree.get("processors"))
    data = [*reversed(reader.options("--path.data", "-path.data")), section(tree, "path").get("data"), f"{_HOME}/data"]
    reader.keeps_state(folder=_with_paths(next(filter(None, data)), _HOME))
    for own in (section(tree, "queue", "disk").get("path"), section(tree, "filebeat", "registry").get("path")):
        reader.keeps_state(folder=own if isinstance(own, str) and own.startswith("/") else None)
    reader.holds_lines(reader.seconds(section(tree, "queue", "mem", "flush").get("timeout"), 10.0))
    if _enabled(reader, section(tree, "http"), default=False):
        reader.settings.metrics_port = reader.port(section(tree, "http").get("port"), 5066)


def _nested(tree: Any) -> Any:
    """Expand keys with dots, which Filebeat treats like nested keys."""
    if isinstance(tree, list):
        return [_nested(item) for item in tree]
    if not isinstance(tree, dict):
        return tree
    result: dict[str, Any] = {}
    for key, value in tree.items():
        entry = _nested(value)
        for part in reversed(key.split(".", _KEY_DOTS_MAX)):
            entry = {Text(part, where(key)): entry}
        result.update(merge({name: result[name] for name in entry if name in result}, entry))
    return result


def _enabled(reader: Reader, settings: dict[str, Any], *, default: bool = True) -> bool:
    return reader.flag(settings.get("enabled"), default=default)


def _with_paths(raw: Any, config_folder: str) -> Text:
    """Expand Filebeat's own variables: its folders, and the fields of a discovered container, which can have any value."""
    text = str(raw).replace("${path.config}", config_folder).replace("${path.home}", _HOME)
    return Text(re.sub(r"\$\{(?:data|kubernetes)\.[^}]*\}", "*", text), where(raw))


def _inputs(reader: Reader, filebeat: dict[str, Any], folder: str) -> Iterator[dict[str, Any]]:
    yield from sections(filebeat.get("inputs"))
    external = section(filebeat, "config", "inputs")
    if "path" in external and _enabled(reader, external):
        files: list[TextFile] = reader.open(_with_paths(external["path"], folder), folder)
        yield from (settings for file in files for settings in sections(_nested(yaml_tree(file))))
    for provider in sections(section(filebeat, "autodiscover").get("providers")):
        reader.settings.components.add(f"providers.{reader.value(provider.get('type'))}")
        yield from _discovered_inputs(reader, provider)
    reader.settings.other_inputs += [reader.value(module.get("module")) for module in sections(filebeat.get("modules"))]


def _discovered_inputs(reader: Reader, provider: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield the inputs that autodiscover starts for a pod, and warn if it may start none for the lab's pods."""
    templates, hints = sections(provider.get("templates")), section(provider, "hints")
    yield from (settings for template in templates for settings in sections(template.get("config")))
    if _enabled(reader, hints, default=False):
        place = where(hints)
        default = {"type": Text("filestream", place), "paths": Text(_CONTAINER_LOGS, place)} | section(hints, "default_config")
        if _enabled(reader, default):
            yield default if "default_config" in hints else default | {"symlinks": "true"}
            return
        if not templates:
            reader.settings.needed_annotation = Text("co.elastic.logs/enabled", where(hints["default_config"]))
            yield default | {"enabled": "true"}
    if templates and all("condition" in template for template in templates):
        reader.settings.warnings.append(
            f"Each autodiscover template has a condition ({where(templates)}). "
            f"If none matches the lab's pods, no line arrives; a shipper test adapts them with {writer_pods.OPTIONS}."
        )


def _input(reader: Reader, settings: dict[str, Any]) -> None:
    kind = reader.value(settings.get("type"), default="log")
    reader.settings.components.add(f"inputs.{kind}")
    if kind not in _FILE_INPUTS:
        reader.settings.other_inputs.append(kind)
        return
    if kind != "filestream" and not _OLD_IMAGE.search(reader.image) and not reader.flag(settings.get("allow_deprecated_use")):
        reader.settings.warnings.append(
            f"Filebeat 9 may refuse the deprecated input {kind} ({where(settings)}). If it does, give your own version with --image."
        )
    scanner = section(settings, "prospector", "scanner")
    discovery_s = reader.seconds(scanner.get("check_interval") or settings.get("scan_frequency"), 10.0)
    reader.reads_files([_with_paths(path, _HOME) for path in listed(settings.get("paths"))], (), discovery_s)
    reader.settings.follows_links = reader.flag(scanner.get("symlinks", settings.get("symlinks")), default=kind == "container")
    for key in (key for key in settings if key in ("include_lines", "exclude_lines")):
        reader.drops_lines(f"setting {key}", key)
    _processors(reader, settings.get("processors"))


def _processors(reader: Reader, processors: Any) -> None:
    for name, settings in (entry for processor in sections(processors) for entry in processor.items()):
        if name not in ("if", "then", "else"):
            reader.settings.components.add(f"processors.{name}")
        if name in _DROPPING_PROCESSORS:
            reader.drops_lines(f"processor {name}", name, settings)
            lines, _, unit = reader.value(section(settings).get("limit"), "tuning").partition("/")
            reader.limits_rate(reader.number(lines, 0.0), reader.seconds(f"1{unit.strip()}", 0.0))
        elif name in ("then", "else"):
            _processors(reader, settings)
        elif name == "script":
            for file in [*listed(section(settings).get("file")), *listed(section(settings).get("files"))]:
                reader.open(_with_paths(file, _HOME), _HOME, parsed=False)


def _http(reader: Reader, name: Text, settings: dict[str, Any], cloud: dict[str, Any]) -> HttpOutput | None:
    if name != "elasticsearch":
        return None
    kerberos, tls = section(settings, "kerberos"), section(settings, "ssl")
    refuse_logins(name, {"an Elastic Cloud ID": reader.value(cloud.get("id")), "Kerberos": kerberos and _enabled(reader, kerberos)})
    refuse_proxy(reader, settings.get("proxy_url"))
    if "ca_sha256" in tls:
        raise mistake(name, "it pins its CA with ssl.ca_sha256, so it cannot trust the lab's", "for the test, leave that setting out")
    output = HttpOutput("opensearch", settings.get("hosts"), port=9200, tls=reader.value(settings.get("protocol"), "tuning") == "https")
    output.tls_files = tls_settings(tls, "certificate_authorities", "certificate", "key") if _enabled(reader, tls) else {}
    output.user, output.password, output.headers = settings.get("username"), settings.get("password"), header_pairs(settings.get("headers"))
    if key := reader.value(settings.get("api_key"), "password"):
        hide(reader, key, key.partition(":")[2])
        if ":" in key:  # Filebeat documents only ID:KEY, so the header for another value is unknown.
            output.token = "ApiKey", in_base64(key)
    preset = reader.value(settings.get("preset"), "tuning")
    output.flush_s = _FLUSH_S_BY_PRESET.get(preset, reader.seconds(section(settings, "queue", "mem", "flush").get("timeout"), 0.0))
    output.retry_pause_s = 300.0 if preset == "scale" else reader.seconds(section(settings, "backoff").get("max"), 60.0)
    return output


def _kafka(reader: Reader, name: str, settings: dict[str, Any]) -> None:
    if "kerberos" in settings and _enabled(reader, section(settings, "kerberos")):
        raise no_stand_in(settings["kerberos"], "Kerberos")
    raw_topics = [*listed(settings.get("topic")), *(rule.get("topic") for rule in sections(settings.get("topics")))]
    topics = [topic_with_wildcards(reader, topic, r"%\{[^}]*\}") for topic in raw_topics or [Text("", where(name))]]
    output = KafkaOutput(name, settings.get("hosts"), topics, user=settings.get("username"), password=settings.get("password"))
    output.acks = settings.get("required_acks", "1")
    reader.pauses_between_retries(reader.seconds(section(settings, "backoff").get("max"), 60.0))
    mechanism = section(settings, "sasl").get("mechanism")
    if output.user or reader.value(mechanism, "mechanism").upper().startswith(("OAUTH", "AWS")):
        output.mechanism = mechanism or "PLAIN"
    if (tls := section(settings, "ssl")) and _enabled(reader, tls):
        output.tls = True
        output.tls_files = tls_settings(tls, "certificate_authorities", "certificate", "key")
    add_output(reader, output)
    old_default = "1.0.0" if _OLD_IMAGE.search(reader.image) else ""
    version = reader.value(settings.get("version"), "tuning", old_default)
    warn_of_old_protocol(reader, Text(version, version.where or where(name)), "version")


FILEBEAT = Format(
    name="filebeat",
    title="Filebeat",
    program_pattern=re.compile(r"filebeat"),
    config_pattern=re.compile(r"(?m)^\s{0,2}\"?(?:filebeat(?:\.[\w.]+)?|output\.(?:kafka|elasticsearch|logstash)[\w.]*)\"?:"),
    variable_pattern=re.compile(r"\$\{(?P<name>[A-Za-z_]\w*)(?::\?[^}]*|:(?P<default>[^}]*))?\}"),
    config_options=("-c", "--c"),
    default_config=f"{_HOME}/filebeat.yml",
    read=_read,
    output_example="`output.kafka` or `output.elasticsearch`",
    base_options=("--path.config", "-path.config", "--path.home", "-path.home"),
)
