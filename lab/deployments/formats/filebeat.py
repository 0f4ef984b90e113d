"""Reads the configs of Filebeat.

A config is YAML in which a key with dots, such as `output.kafka`, stands for nested keys. Inputs
can be in the config, in external files, or in *autodiscover*, which starts an input for each
container: either from a template, or from the *hints* in the pod's annotations.

A `Setting` knows its file and path, so that `lab shipper fix` can edit it. That is needed to find
the inputs; all else reads plain dicts, called `options`. The fallback values are Filebeat's.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Literal, NamedTuple

from lab.deployments.formats import http, kafka
from lab.deployments.formats.filebeat_conditions import parse_condition
from lab.deployments.formats.format import Format
from lab.deployments.formats.pod_rules import ALWAYS, PodCondition, any_of
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.settings import InputFilters
from lab.deployments.formats.text import Text, listed, located, mistake, section, sections, where
from lab.deployments.formats.tls import tls_settings
from lab.deployments.formats.tree import Setting, Syntax
from lab.deployments.formats.yaml_files import yaml_config, yaml_tree

OVERRIDE = "-E"
DATA_OPTIONS = ("--path.data", "-path.data")
INPUTS = "enabled inputs"
"""Under this extra key of the tree, `lab shipper fix` finds the enabled inputs of all sources."""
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
_CONFIG_FOLDER_OPTIONS = ("--path.config", "-path.config")
_EVENT_FIELD = r"%\{[^}]*\}"  # A topic may contain a field such as %{[kubernetes.namespace]}.
_TLS_KEYS = ("certificate_authorities", "certificate", "key")
_IMAGE_BEFORE_9 = re.compile(r":[678]\.[0-9]+\.[^:/]*(?:@.*)?$")  # An example is filebeat:8.17.0.
_FLUSH_S_BY_PRESET = {"balanced": 10.0, "throughput": 5.0, "scale": 20.0, "latency": 1.0}
_BACKOFF_S_BY_PRESET = {"scale": 300.0}
"""A preset of the Elasticsearch output overrides the queue's flush time-out, and the back-off."""
_KEY_DOTS_MAX = 5
"""The lab reads no setting that is deeper than `output.elasticsearch.queue.mem.flush.timeout`."""


class _Input(NamedTuple):
    """Holds an input, and the namespace and the condition to which autodiscover confines it."""

    setting: Setting
    namespace: str = ""  # This stands for all namespaces.
    condition: PodCondition = ALWAYS


def _read(reader: Reader, paths: Sequence[str]) -> Setting:
    root = _load_tree(reader, paths)
    tree = section(root.plain())
    _read_outputs(reader, tree)

    inputs = list(filter(_is_enabled_input, _find_inputs(reader, root["filebeat"])))
    _record_providers_and_modules(reader, root["filebeat"])
    editable_inputs = root.ensure_child(INPUTS)
    for source in inputs:
        editable_inputs.append(source.setting)
        _read_input(reader, source)
    _read_processors(reader, tree.get("processors"))

    _read_state_folders(reader, tree)
    flush_timeout = section(tree, "queue", "mem", "flush").get("timeout")
    reader.settings.note_flush_delay(reader.seconds(flush_timeout, default=10.0))
    if _is_enabled(reader, section(tree, "http"), default=False):
        reader.settings.metrics_port = reader.port(section(tree, "http").get("port"), default=5066)
    return root


def _load_tree(reader: Reader, paths: Sequence[str]) -> Setting:
    """Merge the files, and then the `-E KEY=VALUE` arguments."""
    syntax = Syntax(reader, lambda key: key.split(".", _KEY_DOTS_MAX), has_dotted_keys=True)
    root = Setting(syntax, paths[0])
    for path in paths:
        for file in reader.open(path):
            root.merge(yaml_config(file), file.path)

    for option in reader.argument_values(OVERRIDE):
        key, _, value = option.partition("=")
        root.ensure_child(Text(key, OVERRIDE)).merge(Text(value, OVERRIDE), OVERRIDE, (key,))
    return root


def _is_enabled(reader: Reader, options: Options, *, default: bool = True) -> bool:
    return reader.flag(options.get("enabled"), default=default)


def _expand_builtins(raw: RawValue, config_folder: str = _HOME) -> Text:
    """Expand Filebeat's own variables. A field such as ${data.kubernetes.pod.uid} becomes `*`."""
    text = str(raw).replace("${path.config}", config_folder).replace("${path.home}", _HOME)
    return Text(re.sub(r"\$\{(?:data|kubernetes)\.[^}]*\}", "*", text), where(raw))


def _read_state_folders(reader: Reader, tree: Options) -> None:
    # Filebeat obeys the last --path.data.
    data_folder = section(tree, "path").get("data") or f"{_HOME}/data"
    for option in reader.argument_values(*DATA_OPTIONS):
        data_folder = option or data_folder
    reader.record_state(folder=_expand_builtins(data_folder))

    for store in (section(tree, "queue", "disk"), section(tree, "filebeat", "registry")):
        path = store.get("path")
        if isinstance(path, str) and path.startswith("/"):
            reader.record_state(folder=path)


def _is_enabled_input(candidate: _Input) -> bool:
    setting = candidate.setting
    return bool(setting.children) and setting["enabled"].flag(default=True)


def _find_inputs(reader: Reader, filebeat: Setting) -> Iterator[_Input]:
    """Yield the inline, external and discovered inputs, also those that are turned off."""
    inline = filebeat["inputs"]
    yield from map(_Input, inline if isinstance(inline.value, list) else [inline])

    external = filebeat["config"]["inputs"]
    if external["path"].exists and external["enabled"].flag(default=True):
        # A relative path starts in Filebeat's home, and not next to the file of -c.
        folder, *_ = reader.argument_values(*_CONFIG_FOLDER_OPTIONS) or [_HOME]
        for file in reader.open(_expand_builtins(external["path"].value, folder), folder):
            entries = Setting(filebeat.syntax, file.path).merge(listed(yaml_tree(file)), file.path)
            yield from map(_Input, entries)

    for provider in filebeat["autodiscover"]["providers"]:
        yield from _discovered_inputs(provider, reader.value(provider["namespace"].value))


def condition_of_input(root: Setting, setting: Setting) -> PodCondition:
    """Return the condition for the pods whose logs one of the config's inputs reads."""
    for provider in root["filebeat"]["autodiscover"]["providers"]:
        for source in _discovered_inputs(provider):
            if (source.setting.file, source.setting.path) == (setting.file, setting.path):
                return source.condition
    return ALWAYS


def _discovered_inputs(provider: Setting, namespace: str = "") -> Iterator[_Input]:
    conditions = []
    for template in provider["templates"]:
        written = template["condition"]
        condition = parse_condition(written.plain()) if written.exists else ALWAYS
        conditions.append(condition)
        for setting in template["config"]:
            yield _Input(setting, namespace, condition)

    if _pods_read_by_hints(provider) != "none":
        yield _Input(_input_for_hints(provider["hints"]), namespace, _none_holds(conditions))


def _none_holds(conditions: Sequence[PodCondition]) -> PodCondition:
    """Return the condition for the hints, which apply to the pods that no template selects.

    A template whose result is unknown is taken to be for another program, such as nginx.
    """
    is_selected = any_of(conditions)
    return replace(is_selected, holds=lambda writers: not is_selected.holds(writers))


def _pods_read_by_hints(provider: Setting) -> Literal["all", "annotated", "none"]:
    hints = provider["hints"]
    if not hints["enabled"].flag():
        return "none"
    if hints["default_config"]["enabled"].flag(default=True):
        return "all"
    # A pod's annotation can turn the input on. The lab relies on that only without templates.
    return "none" if sections(provider["templates"].plain()) else "annotated"


def _input_for_hints(hints: Setting) -> Setting:
    """Return the config's input for hints, completed by Filebeat's defaults."""
    configured = hints["default_config"]
    built_in = Setting(configured.syntax, configured.file, is_written=False)  # No file has it.
    defaults = located(DEFAULT_HINTS_INPUT, where(hints.plain()))
    built_in.merge(defaults, configured.file, configured.path)

    overrides = {key: child for key, child in configured.children.items() if key != "enabled"}
    if not overrides:
        return built_in
    required: dict[str | int, Setting] = {"type": built_in["type"], "paths": built_in["paths"]}
    return replace(configured, children={**required, **overrides})


def _record_providers_and_modules(reader: Reader, filebeat: Setting) -> None:
    """Record what autodiscover needs, and the modules as inputs that get no line."""
    for provider in filebeat["autodiscover"]["providers"]:
        reader.settings.components.add(f"providers.{provider['type'].text()}")
        if _pods_read_by_hints(provider) == "annotated":
            place = where(provider["hints"]["default_config"].plain())
            reader.settings.needed_annotation = Text("co.elastic.logs/enabled", place)

    for module in filebeat["modules"]:
        reader.settings.other_inputs.append(reader.value(module["module"].value))


def _read_input(reader: Reader, source: _Input) -> None:
    options = section(source.setting.plain())
    kind = reader.value(options.get("type"), default="log")
    reader.settings.components.add(f"inputs.{kind}")
    if kind not in FILE_INPUTS:
        reader.settings.other_inputs.append(kind)
        return

    is_deprecated = kind != "filestream" and not _IMAGE_BEFORE_9.search(reader.image)
    if is_deprecated and not reader.flag(options.get("allow_deprecated_use")):
        reader.settings.warnings.append(
            f"Filebeat 9 may refuse the deprecated input {kind} ({where(options)}). "
            "If it does, give your own version with --image."
        )

    _record_files(reader, kind, options, source)
    for key in options:
        if key in ("include_lines", "exclude_lines"):
            reader.settings.add_filter(f"setting {key}", place=key)
    _read_processors(reader, options.get("processors"))


def _record_files(reader: Reader, kind: str, options: Options, source: _Input) -> None:
    # The input filestream has these settings in its scanner, and the older inputs at the top.
    scanner = section(options, "prospector", "scanner")
    interval = scanner.get("check_interval") or options.get("scan_frequency")
    excluded = (scanner if kind == "filestream" else options).get("exclude_files")
    symlinks = scanner.get("symlinks", options.get("symlinks"))

    discovery_s = reader.seconds(interval, default=10.0)
    filters = InputFilters(
        pod_fields=f"metadata.namespace={source.namespace}" if source.namespace else "",
        condition=source.condition,
        included_files=tuple(map(reader.value, listed(scanner.get("include_files")))),
        excluded_files=tuple(map(reader.value, listed(excluded))),
        follows_links=reader.flag(symlinks, default=kind == "container"),
    )
    patterns = [_expand_builtins(path) for path in listed(options.get("paths"))]
    reader.record_file_input(patterns, discovery_s=discovery_s, filters=filters)


def _read_processors(reader: Reader, processors: RawValue, *, is_conditional: bool = False) -> None:
    """Read a list of processors. `is_conditional` says that it is a branch of an `if`."""
    for processor in sections(processors):
        for name, raw in processor.items():
            if name in ("then", "else"):
                _read_processors(reader, raw, is_conditional=True)
            elif name != "if":
                _read_processor(reader, name, raw, is_conditional=is_conditional)


def _read_processor(reader: Reader, name: str, raw: RawValue, *, is_conditional: bool) -> None:
    reader.settings.components.add(f"processors.{name}")
    options = section(raw)
    if name == "drop_event":
        keeps = None if is_conditional else parse_condition(options.get("when")).negated()
        reader.settings.add_filter("processor drop_event", place=name, rule=raw, keeps=keeps)
    elif name == "rate_limit":
        reader.settings.add_filter("processor rate_limit", place=name, rule=raw)
        lines, _, unit = reader.value(options.get("limit"), role="tuning").partition("/")  # 1000/m
        window_s = reader.seconds(f"1{unit.strip()}", default=0.0)
        reader.settings.add_rate_limit(reader.number(lines, default=0.0), window_s)
    elif name == "script":
        for file in listed(options.get("file")) + listed(options.get("files")):
            reader.open_verbatim(_expand_builtins(file), _HOME)  # This refuses a missing file.


def _read_outputs(reader: Reader, tree: Options) -> None:
    outputs = section(tree, "output")
    cloud = section(tree, "cloud")
    if "id" in cloud and not outputs:  # A Cloud ID alone implies the output to Elasticsearch.
        outputs = {Text("elasticsearch", where(cloud)): {}}

    for key in outputs:
        name = Text(key, where(key))
        options = section(outputs, name)
        if not _is_enabled(reader, options):
            continue
        if name == "kafka":
            _read_kafka_output(reader, name, options)
        else:
            build = partial(_http_output, reader, name, options, cloud)
            http.add_http_output(reader, name, options, build)


def _http_output(
    reader: Reader, name: Text, options: Options, cloud: Options
) -> http.HttpOutput | None:
    if name != "elasticsearch":
        return None
    _refuse_unsupported(reader, name, options, cloud)

    uses_tls = reader.value(options.get("protocol"), role="tuning") == "https"
    ssl = section(options, "ssl")
    tls_files = tls_settings(ssl, *_TLS_KEYS) if _is_enabled(reader, ssl) else {}
    token = _read_api_key(reader, options)
    preset = reader.value(options.get("preset"), role="tuning")
    flush_s = reader.seconds(section(options, "queue", "mem", "flush").get("timeout"), default=0.0)
    return http.HttpOutput(
        kind="opensearch",
        urls=options.get("hosts"),
        port=9200,
        tls=uses_tls,
        tls_files=tls_files,
        user=options.get("username"),
        password=options.get("password"),
        headers=http.header_pairs(options.get("headers")),
        token=token,
        flush_s=_FLUSH_S_BY_PRESET.get(preset, flush_s),
        retry_pause_s=_BACKOFF_S_BY_PRESET.get(preset) or _backoff_s(reader, options),
    )


def _read_api_key(reader: Reader, options: Options) -> http.Token | None:
    api_key = reader.value(options.get("api_key"), role="password")
    _, colon, key = api_key.partition(":")
    http.record_secrets(reader, api_key, key)
    # Filebeat documents only ID:KEY, so the header for another value is unknown.
    return http.Token("ApiKey", http.in_base64(api_key)) if colon else None


def _refuse_unsupported(reader: Reader, name: Text, options: Options, cloud: Options) -> None:
    cloud_id = reader.value(cloud.get("id"))
    kerberos = section(options, "kerberos")
    uses_kerberos = bool(kerberos) and _is_enabled(reader, kerberos)
    if cloud_id:
        raise http.unsupported_login(name, "an Elastic Cloud ID")
    if uses_kerberos:
        raise http.unsupported_login(name, "Kerberos")

    http.refuse_proxy(reader, options.get("proxy_url"))
    if "ca_sha256" in section(options, "ssl"):
        cause = "it pins its CA with ssl.ca_sha256, so it cannot trust the lab's"
        raise mistake(name, cause, "for the test, leave that setting out")


def _backoff_s(reader: Reader, options: Options) -> float:
    return reader.seconds(section(options, "backoff").get("max"), default=60.0)


def _read_kafka_output(reader: Reader, name: str, options: Options) -> None:
    if "kerberos" in options and _is_enabled(reader, section(options, "kerberos")):
        raise kafka.unsupported_login(options["kerberos"], "Kerberos")

    rule_topics = [rule.get("topic") for rule in sections(options.get("topics"))]
    raw_topics = listed(options.get("topic")) + rule_topics
    if not raw_topics:
        raw_topics = [Text("", where(name))]  # `add_output` refuses an empty topic.
    output = kafka.KafkaOutput(
        place=name,
        brokers=options.get("hosts"),
        topics=[kafka.topic_with_wildcards(reader, raw, _EVENT_FIELD) for raw in raw_topics],
        user=options.get("username"),
        password=options.get("password"),
        acks=options.get("required_acks", "1"),
    )
    reader.settings.note_retry_pause(_backoff_s(reader, options))
    _apply_kafka_security(reader, output, options)
    kafka.add_output(reader, output)

    default_version = "1.0.0" if _IMAGE_BEFORE_9.search(reader.image) else ""
    version = reader.value(options.get("version"), role="tuning", default=default_version)
    place = version.where or where(name)
    kafka.warn_of_old_protocol(reader, Text(version, place), setting="version")


def _apply_kafka_security(reader: Reader, output: kafka.KafkaOutput, options: Options) -> None:
    mechanism = section(options, "sasl").get("mechanism")
    if output.user:
        output.mechanism = mechanism or "PLAIN"
    elif reader.value(mechanism, role="mechanism").upper().startswith(("OAUTH", "AWS")):
        output.mechanism = mechanism  # These mechanisms need no user.

    ssl = section(options, "ssl")
    if ssl and _is_enabled(reader, ssl):
        output.tls = True
        output.tls_files = tls_settings(ssl, *_TLS_KEYS)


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
    parse=_read,
    output_example="`output.kafka` or `output.elasticsearch`",
    base_folder_options=(*_CONFIG_FOLDER_OPTIONS, "--path.home", "-path.home"),
)
