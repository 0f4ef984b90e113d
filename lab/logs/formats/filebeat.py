"""Reads the configs of Filebeat."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from lab.logs import writer_pods
from lab.logs.formats.format import Format
from lab.logs.formats.http import HttpOutput, add_http_output, header_pairs, in_base64, record_secrets, refuse_logins, refuse_proxy
from lab.logs.formats.kafka import KafkaOutput, add_output, no_stand_in, topic_with_wildcards, warn_of_old_protocol
from lab.logs.formats.pod_rules import beats_condition
from lab.logs.formats.reader import Reader
from lab.logs.formats.settings import InputFilters
from lab.logs.formats.text import Text, listed, located, mistake, section, sections, where, yaml_config, yaml_tree
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.tree import Setting, Syntax

OVERRIDE, DATA_OPTIONS = "-E", ("--path.data", "-path.data")
INPUTS = "enabled inputs"
_HOME = "/usr/share/filebeat"
FILE_INPUTS = ("filestream", "log", "container")
_DROPPING_PROCESSORS = ("drop_event", "rate_limit")
DEFAULT_HINTS_INPUT = {
    "type": "filestream",
    "id": "kubernetes-container-logs-${data.kubernetes.container.id}",
    "paths": ["/var/log/containers/*-${data.kubernetes.container.id}.log"],
    "parsers": [{"container": {"stream": "all"}}],
    "prospector.scanner.symlinks": True,
}
"""Filebeat 9 starts this input for each container, unless `hints.default_config` has other settings than `enabled`."""
_OLD_IMAGE = re.compile(r":[678]\.[0-9]+\.[^:/]*(?:@.*)?$")
_FLUSH_S_BY_PRESET = {"balanced": 10.0, "throughput": 5.0, "scale": 20.0, "latency": 1.0}
"""A preset of the Elasticsearch output overrides the queue's flush time-out."""
_KEY_DOTS_MAX = 5
"""The lab reads no setting that is deeper than `output.elasticsearch.queue.mem.flush.timeout`."""


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    """Return the merged config. Its entry `INPUTS` lists the inputs that are turned on, wherever the config has them."""
    root = Setting(Syntax(reader, lambda key: key.split(".", _KEY_DOTS_MAX), has_dotted_keys=True), paths[0])
    for file in (file for path in paths for file in reader.open(path)):
        root.load(yaml_config(file), file.path)
    for key, _, value in (option.partition("=") for option in reader.options(OVERRIDE)):
        root.below(Text(key, OVERRIDE)).load(Text(value, OVERRIDE), OVERRIDE, (key,))
    tree = section(root.plain())
    for name, settings in section(tree, "output").items():
        if name == "kafka" and _enabled(reader, section(settings)):
            _kafka(reader, name, section(settings))
        elif _enabled(reader, section(settings)):
            place = Text(name, where(name))
            add_http_output(reader, place, section(settings), partial(_http, reader, place, section(settings), section(tree, "cloud")))
    if "id" in section(tree, "cloud") and not section(tree, "output"):
        place = Text("elasticsearch", where(tree["cloud"]))
        add_http_output(reader, place, {}, partial(_http, reader, place, {}, section(tree, "cloud")))
    inputs = _inputs(reader, root["filebeat"], [*reader.options("--path.config", "-path.config"), _HOME][0])
    enabled = [(one, namespace) for one, namespace in inputs if one.children and one["enabled"].flag(default=True)]
    root.below(INPUTS).children = dict(enumerate(one for one, _ in enabled))
    for one, namespace in enabled:
        _input(reader, section(one.plain()), namespace)
    _processors(reader, tree.get("processors"))
    data = [*reversed(reader.options(*DATA_OPTIONS)), section(tree, "path").get("data"), f"{_HOME}/data"]
    reader.keeps_state(folder=_with_paths(next(filter(None, data)), _HOME))
    for own in (section(tree, "queue", "disk").get("path"), section(tree, "filebeat", "registry").get("path")):
        reader.keeps_state(folder=own if isinstance(own, str) and own.startswith("/") else None)
    reader.holds_lines(reader.seconds(section(tree, "queue", "mem", "flush").get("timeout"), 10.0))
    if _enabled(reader, section(tree, "http"), default=False):
        reader.settings.metrics_port = reader.port(section(tree, "http").get("port"), 5066)
    return root


def _enabled(reader: Reader, settings: dict[str, Any], *, default: bool = True) -> bool:
    return reader.flag(settings.get("enabled"), default=default)


def _with_paths(raw: Any, config_folder: str) -> Text:
    """Expand Filebeat's own variables: its folders, and the fields of a discovered container, which can have any value."""
    text = str(raw).replace("${path.config}", config_folder).replace("${path.home}", _HOME)
    return Text(re.sub(r"\$\{(?:data|kubernetes)\.[^}]*\}", "*", text), where(raw))


def _inputs(reader: Reader, filebeat: Setting, folder: str) -> Iterator[tuple[Setting, str]]:
    """Yield each input with the namespace to which autodiscover confines it, or with an empty text."""
    yield from ((one, "") for one in (filebeat["inputs"] if isinstance(filebeat["inputs"].value, list) else [filebeat["inputs"]]))
    external = filebeat["config"]["inputs"]
    if external["path"].exists and external["enabled"].flag(default=True):
        for file in reader.open(_with_paths(external["path"].value, folder), folder):
            yield from ((one, "") for one in Setting(filebeat.syntax, file.path).load(listed(yaml_tree(file)), file.path))
    for provider in filebeat["autodiscover"]["providers"]:
        reader.settings.components.add(f"providers.{provider['type'].text()}")
        yield from ((one, reader.value(provider["namespace"].value)) for one in _discovered_inputs(reader, provider))
    reader.settings.other_inputs += [reader.value(module["module"].value) for module in filebeat["modules"]]


def _discovered_inputs(reader: Reader, provider: Setting) -> Iterator[Setting]:
    """Yield the inputs that autodiscover starts for a pod, and warn if it may start none for the lab's pods."""
    templates, hints = sections(provider["templates"].plain()), provider["hints"]
    yield from (one for template in provider["templates"] for one in template["config"])
    if hints["enabled"].flag():
        default = hints["default_config"]
        is_on, own = default["enabled"].flag(default=True), {key: one for key, one in default.children.items() if key != "enabled"}
        if is_on or not templates:  # A pod's annotation turns this input on, even if it is off by default.
            built_in = Setting(default.syntax, default.file, is_written=False)
            built_in.load(located(DEFAULT_HINTS_INPUT, where(hints.plain())), default.file, default.path)
            yield replace(default, children={"type": built_in["type"], "paths": built_in["paths"], **own}) if own else built_in
        if is_on:
            return
        if not templates:
            reader.settings.needed_annotation = Text("co.elastic.logs/enabled", where(default.plain()))
    if templates and all("condition" in template for template in templates):
        reader.settings.warnings.append(
            f"Each autodiscover template has a condition ({where(templates)}). "
            f"If none matches the lab's pods, no line arrives; a shipper test adapts them with {writer_pods.OPTIONS}."
        )


def _input(reader: Reader, settings: dict[str, Any], namespace: str) -> None:
    kind = reader.value(settings.get("type"), default="log")
    reader.settings.components.add(f"inputs.{kind}")
    if kind not in FILE_INPUTS:
        reader.settings.other_inputs.append(kind)
        return
    if kind != "filestream" and not _OLD_IMAGE.search(reader.image) and not reader.flag(settings.get("allow_deprecated_use")):
        reader.settings.warnings.append(
            f"Filebeat 9 may refuse the deprecated input {kind} ({where(settings)}). If it does, give your own version with --image."
        )
    scanner = section(settings, "prospector", "scanner")
    discovery_s = reader.seconds(scanner.get("check_interval") or settings.get("scan_frequency"), 10.0)
    filters = InputFilters(
        pod_fields=f"metadata.namespace={namespace}" if namespace else "",
        included_files=tuple(map(reader.value, listed(scanner.get("include_files")))),
        excluded_files=tuple(map(reader.value, listed((scanner if kind == "filestream" else settings).get("exclude_files")))),
        follows_links=reader.flag(scanner.get("symlinks", settings.get("symlinks")), default=kind == "container"),
    )
    reader.reads_files([_with_paths(path, _HOME) for path in listed(settings.get("paths"))], (), discovery_s, filters)
    for key in (key for key in settings if key in ("include_lines", "exclude_lines")):
        reader.drops_lines(f"setting {key}", key)
    _processors(reader, settings.get("processors"))


def _processors(reader: Reader, processors: Any, *, is_unconditional: bool = True) -> None:
    for name, settings in (entry for processor in sections(processors) for entry in processor.items()):
        if name not in ("if", "then", "else"):
            reader.settings.components.add(f"processors.{name}")
        if name in _DROPPING_PROCESSORS:
            keeps = beats_condition(section(settings).get("when")).negated() if name == "drop_event" and is_unconditional else None
            reader.drops_lines(f"processor {name}", name, settings, keeps=keeps)
            lines, _, unit = reader.value(section(settings).get("limit"), "tuning").partition("/")
            reader.limits_rate(reader.number(lines, 0.0), reader.seconds(f"1{unit.strip()}", 0.0))
        elif name in ("then", "else"):
            _processors(reader, settings, is_unconditional=False)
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
        record_secrets(reader, key, key.partition(":")[2])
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
