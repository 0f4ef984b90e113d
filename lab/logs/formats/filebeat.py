"""Reads the configs of Filebeat.

A config is YAML in which a key with dots, such as `output.kafka`, stands for nested keys. All files
and the `-E KEY=VALUE` options are merged into one tree. Inputs can be in that tree, in external
files, or in *autodiscover*, which starts an input for each container: either from a template, or
from the *hints* in the pod's annotations. The fallback values below are Filebeat's defaults.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple

from lab.logs import writer_pods
from lab.logs.formats import http, kafka
from lab.logs.formats.filebeat_conditions import condition_test
from lab.logs.formats.format import Format
from lab.logs.formats.reader import Reader
from lab.logs.formats.settings import InputFilters
from lab.logs.formats.text import Text, listed, located, mistake, section, sections, where
from lab.logs.formats.tls import tls_settings
from lab.logs.formats.tree import Setting, Syntax
from lab.logs.formats.yaml_files import yaml_config, yaml_tree

OVERRIDE = "-E"
DATA_OPTIONS = ("--path.data", "-path.data")
INPUTS = "enabled inputs"
"""The lab adds this key to the tree. It lists the enabled inputs, wherever the config has them."""
FILE_INPUTS = ("filestream", "log", "container")
DEFAULT_HINTS_INPUT = {
    "type": "filestream",
    "id": "kubernetes-container-logs-${data.kubernetes.container.id}",
    "paths": ["/var/log/containers/*-${data.kubernetes.container.id}.log"],
    "parsers": [{"container": {"stream": "all"}}],
    "prospector.scanner.symlinks": True,
}
"""Filebeat 9 starts this input, unless `hints.default_config` has more than `enabled`."""

_HOME = "/usr/share/filebeat"
_DROPPING_PROCESSORS = ("drop_event", "rate_limit")
_EVENT_FIELD = r"%\{[^}]*\}"  # A topic may contain a field such as %{[kubernetes.namespace]}.
_TLS_KEYS = ("certificate_authorities", "certificate", "key")
_IMAGE_BEFORE_9 = re.compile(r":[678]\.[0-9]+\.[^:/]*(?:@.*)?$")  # An example is filebeat:8.17.0.
_FLUSH_S_BY_PRESET = {"balanced": 10.0, "throughput": 5.0, "scale": 20.0, "latency": 1.0}
"""A preset of the Elasticsearch output overrides the queue's flush time-out."""
_KEY_DOTS_MAX = 5
"""The lab reads no setting that is deeper than `output.elasticsearch.queue.mem.flush.timeout`."""


class _Input(NamedTuple):
    """Holds an input and the namespace to which autodiscover confines it, or "" for all."""

    setting: Setting
    namespace: str = ""


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    root = _load(reader, paths)
    tree = section(root.plain())
    _read_outputs(reader, tree)

    inputs = list(filter(_is_enabled_input, _load_inputs(reader, root["filebeat"])))
    root.below(INPUTS).children = dict(enumerate(setting for setting, _ in inputs))
    for setting, namespace in inputs:
        _read_input(reader, section(setting.plain()), namespace)
    _read_processors(reader, tree.get("processors"))

    _read_state_folders(reader, tree)
    flush_timeout = section(tree, "queue", "mem", "flush").get("timeout")
    reader.settings.add_flush_delay(reader.seconds(flush_timeout, default=10.0))
    if _is_enabled(reader, section(tree, "http"), default=False):
        reader.settings.metrics_port = reader.port(section(tree, "http").get("port"), default=5066)
    return root


def _load(reader: Reader, paths: Sequence[str]) -> Setting:
    syntax = Syntax(reader, lambda key: key.split(".", _KEY_DOTS_MAX), has_dotted_keys=True)
    root = Setting(syntax, paths[0])
    for path in paths:
        for file in reader.open(path):
            root.load(yaml_config(file), file.path)

    for option in reader.options(OVERRIDE):
        key, _, value = option.partition("=")
        root.below(Text(key, OVERRIDE)).load(Text(value, OVERRIDE), OVERRIDE, (key,))
    return root


def _is_enabled(reader: Reader, settings: dict[str, Any], *, default: bool = True) -> bool:
    return reader.flag(settings.get("enabled"), default=default)


def _expand_builtins(raw: Any, config_folder: str = _HOME) -> Text:
    """Expand Filebeat's own variables. A field such as ${data.kubernetes.pod.uid} becomes `*`."""
    text = str(raw).replace("${path.config}", config_folder).replace("${path.home}", _HOME)
    return Text(re.sub(r"\$\{(?:data|kubernetes)\.[^}]*\}", "*", text), where(raw))


def _read_state_folders(reader: Reader, tree: dict[str, Any]) -> None:
    # Filebeat obeys the last --path.data.
    data_folder = section(tree, "path").get("data") or f"{_HOME}/data"
    for option in reader.options(*DATA_OPTIONS):
        data_folder = option or data_folder
    reader.record_state(folder=_expand_builtins(data_folder))

    for store in (section(tree, "queue", "disk"), section(tree, "filebeat", "registry")):
        path = store.get("path")
        if isinstance(path, str) and path.startswith("/"):
            reader.record_state(folder=path)


def _is_enabled_input(candidate: _Input) -> bool:
    setting = candidate.setting
    return bool(setting.children) and setting["enabled"].flag(default=True)


def _load_inputs(reader: Reader, filebeat: Setting) -> Iterator[_Input]:
    """Yield all inputs, also those that are turned off. Record the providers and modules."""
    inline = filebeat["inputs"]
    yield from map(_Input, inline if isinstance(inline.value, list) else [inline])

    external = filebeat["config"]["inputs"]
    if external["path"].exists and external["enabled"].flag(default=True):
        # A relative path starts in Filebeat's home, and not next to the file of -c.
        folder, *_ = reader.options("--path.config", "-path.config") or [_HOME]
        for file in reader.open(_expand_builtins(external["path"].value, folder), folder):
            entries = Setting(filebeat.syntax, file.path).load(listed(yaml_tree(file)), file.path)
            yield from map(_Input, entries)

    for provider in filebeat["autodiscover"]["providers"]:
        reader.settings.components.add(f"providers.{provider['type'].text()}")
        for setting in _discovered_inputs(reader, provider):
            yield _Input(setting, reader.value(provider["namespace"].value))

    for module in filebeat["modules"]:
        reader.settings.other_inputs.append(reader.value(module["module"].value))


def _discovered_inputs(reader: Reader, provider: Setting) -> Iterator[Setting]:
    """Yield the inputs that autodiscover starts, and warn if the lab's pods may get none."""
    templates = sections(provider["templates"].plain())
    for template in provider["templates"]:
        yield from template["config"]

    hints = provider["hints"]
    if hints["enabled"].flag():
        if hints["default_config"]["enabled"].flag(default=True):
            yield _input_for_hints(hints)
            return  # Every pod gets this input, so the templates' conditions do not matter.
        if not templates:
            # The input is off by default, but a pod's annotation turns it on.
            yield _input_for_hints(hints)
            place = where(hints["default_config"].plain())
            reader.settings.needed_annotation = Text("co.elastic.logs/enabled", place)

    if templates and all("condition" in template for template in templates):
        reader.settings.warnings.append(
            f"Each autodiscover template has a condition ({where(templates)}). If none matches the "
            f"lab's pods, no line arrives; a shipper test adapts them with {writer_pods.OPTIONS}."
        )


def _input_for_hints(hints: Setting) -> Setting:
    """Return the config's input for hints, completed by Filebeat's defaults."""
    configured = hints["default_config"]
    built_in = Setting(configured.syntax, configured.file, is_written=False)
    defaults = located(DEFAULT_HINTS_INPUT, where(hints.plain()))
    built_in.load(defaults, configured.file, configured.path)

    settings = {key: child for key, child in configured.children.items() if key != "enabled"}
    if not settings:
        return built_in
    children = {"type": built_in["type"], "paths": built_in["paths"], **settings}
    return replace(configured, children=children)


def _read_input(reader: Reader, settings: dict[str, Any], namespace: str) -> None:
    kind = reader.value(settings.get("type"), default="log")
    reader.settings.components.add(f"inputs.{kind}")
    if kind not in FILE_INPUTS:
        reader.settings.other_inputs.append(kind)
        return

    is_deprecated = kind != "filestream" and not _IMAGE_BEFORE_9.search(reader.image)
    if is_deprecated and not reader.flag(settings.get("allow_deprecated_use")):
        reader.settings.warnings.append(
            f"Filebeat 9 may refuse the deprecated input {kind} ({where(settings)}). "
            "If it does, give your own version with --image."
        )

    # The input filestream has these settings in its scanner, and the older inputs at the top.
    scanner = section(settings, "prospector", "scanner")
    interval = scanner.get("check_interval") or settings.get("scan_frequency")
    excluded = (scanner if kind == "filestream" else settings).get("exclude_files")
    symlinks = scanner.get("symlinks", settings.get("symlinks"))

    discovery_s = reader.seconds(interval, default=10.0)
    filters = InputFilters(
        pod_fields=f"metadata.namespace={namespace}" if namespace else "",
        included_files=tuple(map(reader.value, listed(scanner.get("include_files")))),
        excluded_files=tuple(map(reader.value, listed(excluded))),
        follows_links=reader.flag(symlinks, default=kind == "container"),
    )
    patterns = [_expand_builtins(path) for path in listed(settings.get("paths"))]
    reader.record_file_input(patterns, discovery_s=discovery_s, filters=filters)

    for key in settings:
        if key in ("include_lines", "exclude_lines"):
            reader.settings.add_filter(f"setting {key}", key)
    _read_processors(reader, settings.get("processors"))


def _read_processors(reader: Reader, processors: Any, *, is_conditional: bool = False) -> None:
    """Read a list of processors. `is_conditional` says that it is a branch of an `if`."""
    for processor in sections(processors):
        for name, settings in processor.items():
            if name in ("then", "else"):
                _read_processors(reader, settings, is_conditional=True)
            elif name != "if":
                reader.settings.components.add(f"processors.{name}")
                if name in _DROPPING_PROCESSORS:
                    _read_dropping_processor(reader, name, settings, is_conditional=is_conditional)
                elif name == "script":
                    _require_script_files(reader, section(settings))


def _read_dropping_processor(reader: Reader, name: str, raw: Any, *, is_conditional: bool) -> None:
    settings = section(raw)
    keeps = None
    if name == "drop_event" and not is_conditional:
        keeps = condition_test(settings.get("when")).negated()
    reader.settings.add_filter(f"processor {name}", name, raw, keeps=keeps)

    # A limit looks like "1000/m".
    lines, _, unit = reader.value(settings.get("limit"), role="tuning").partition("/")
    window_s = reader.seconds(f"1{unit.strip()}", default=0.0)
    reader.settings.add_rate_limit(reader.number(lines, default=0.0), window_s)


def _require_script_files(reader: Reader, settings: dict[str, Any]) -> None:
    for file in listed(settings.get("file")) + listed(settings.get("files")):
        reader.open_verbatim(_expand_builtins(file), _HOME)


def _read_outputs(reader: Reader, tree: dict[str, Any]) -> None:
    outputs = section(tree, "output")
    cloud = section(tree, "cloud")
    if "id" in cloud and not outputs:  # A Cloud ID alone implies the output to Elasticsearch.
        outputs = {Text("elasticsearch", where(cloud)): {}}

    for key in outputs:
        name = Text(key, where(key))
        settings = section(outputs, name)
        if not _is_enabled(reader, settings):
            continue
        if name == "kafka":
            _read_kafka_output(reader, name, settings)
        else:
            read = partial(_http_output, reader, name, settings, cloud)
            http.add_http_output(reader, name, settings, read)


def _http_output(
    reader: Reader, name: Text, settings: dict[str, Any], cloud: dict[str, Any]
) -> http.HttpOutput | None:
    if name != "elasticsearch":
        return None
    _refuse_unsupported(reader, name, settings, cloud)

    output = http.HttpOutput(
        kind="opensearch",
        urls=settings.get("hosts"),
        port=9200,
        tls=reader.value(settings.get("protocol"), role="tuning") == "https",
        user=settings.get("username"),
        password=settings.get("password"),
        headers=http.header_pairs(settings.get("headers")),
    )
    tls = section(settings, "ssl")
    if _is_enabled(reader, tls):
        output.tls_files = tls_settings(tls, *_TLS_KEYS)

    if api_key := reader.value(settings.get("api_key"), role="password"):
        http.record_secrets(reader, api_key, api_key.partition(":")[2])
        # Filebeat documents only ID:KEY, so the header for another value is unknown.
        if ":" in api_key:
            output.token = ("ApiKey", http.in_base64(api_key))

    preset = reader.value(settings.get("preset"), role="tuning")
    flush_s = reader.seconds(section(settings, "queue", "mem", "flush").get("timeout"), default=0.0)
    output.flush_s = _FLUSH_S_BY_PRESET.get(preset, flush_s)
    output.retry_pause_s = 300.0 if preset == "scale" else _backoff_s(reader, settings)
    return output


def _refuse_unsupported(
    reader: Reader, name: Text, settings: dict[str, Any], cloud: dict[str, Any]
) -> None:
    cloud_id = reader.value(cloud.get("id"))
    kerberos = section(settings, "kerberos")
    uses_kerberos = bool(kerberos) and _is_enabled(reader, kerberos)
    if cloud_id:
        raise http.unsupported_login(name, "an Elastic Cloud ID")
    if uses_kerberos:
        raise http.unsupported_login(name, "Kerberos")

    http.refuse_proxy(reader, settings.get("proxy_url"))
    if "ca_sha256" in section(settings, "ssl"):
        cause = "it pins its CA with ssl.ca_sha256, so it cannot trust the lab's"
        raise mistake(name, cause, "for the test, leave that setting out")


def _backoff_s(reader: Reader, settings: dict[str, Any]) -> float:
    return reader.seconds(section(settings, "backoff").get("max"), default=60.0)


def _read_kafka_output(reader: Reader, name: str, settings: dict[str, Any]) -> None:
    if "kerberos" in settings and _is_enabled(reader, section(settings, "kerberos")):
        raise kafka.unsupported_login(settings["kerberos"], "Kerberos")

    rule_topics = [rule.get("topic") for rule in sections(settings.get("topics"))]
    raw_topics = listed(settings.get("topic")) + rule_topics
    if not raw_topics:
        raw_topics = [Text("", where(name))]  # `add_output` refuses an empty topic.
    output = kafka.KafkaOutput(
        place=name,
        brokers=settings.get("hosts"),
        topics=[kafka.topic_with_wildcards(reader, raw, _EVENT_FIELD) for raw in raw_topics],
        user=settings.get("username"),
        password=settings.get("password"),
        acks=settings.get("required_acks", "1"),
    )
    reader.settings.add_retry_pause(_backoff_s(reader, settings))

    mechanism = section(settings, "sasl").get("mechanism")
    if output.user or _needs_no_user(reader.value(mechanism, role="mechanism")):
        output.mechanism = mechanism or "PLAIN"
    tls = section(settings, "ssl")
    if tls and _is_enabled(reader, tls):
        output.tls = True
        output.tls_files = tls_settings(tls, *_TLS_KEYS)
    kafka.add_output(reader, output)

    default_version = "1.0.0" if _IMAGE_BEFORE_9.search(reader.image) else ""
    version = reader.value(settings.get("version"), role="tuning", default=default_version)
    kafka.warn_of_old_protocol(reader, Text(version, version.where or where(name)), "version")


def _needs_no_user(mechanism: str) -> bool:
    return mechanism.upper().startswith(("OAUTH", "AWS"))


FILEBEAT = Format(
    name="filebeat",
    title="Filebeat",
    program_pattern=re.compile(r"filebeat"),
    # A config has a top-level key such as `filebeat.inputs:` or `output.kafka:`.
    config_pattern=re.compile(
        r"(?m)^\s{0,2}\"?(?:filebeat(?:\.[\w.]+)?"
        r"|output\.(?:kafka|elasticsearch|logstash)[\w.]*)\"?:"
    ),
    # A variable is ${NAME}, ${NAME:default} or ${NAME:?error}.
    variable_pattern=re.compile(r"\$\{(?P<name>[A-Za-z_]\w*)(?::\?[^}]*|:(?P<default>[^}]*))?\}"),
    config_options=("-c", "--c"),
    default_config=f"{_HOME}/filebeat.yml",
    read=_read,
    output_example="`output.kafka` or `output.elasticsearch`",
    base_folder_options=("--path.config", "-path.config", "--path.home", "-path.home"),
)
