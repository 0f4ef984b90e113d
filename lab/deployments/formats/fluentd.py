"""Reads the configs of Fluentd.

A config is a tree of *directives* (see `fluentd_syntax.py`). Each `<source>` is an input, each
`<match>` or `<store>` an output, and the setting `@type` names the plugin. The stores of one `copy`
output get the same lines, so they share a *route*, which is that output's file and line.
The default values in this module are those of Fluentd and its plugins.
A `role=` tells the reader what kind of value to invent for a variable that is unset.
"""

import math
import re
from collections.abc import Sequence

from lab.deployments.formats import http
from lab.deployments.formats.fluentd_outputs import http_output, read_kafka_output
from lab.deployments.formats.fluentd_syntax import Directive, parse_config
from lab.deployments.formats.format import Format
from lab.deployments.formats.pod_rules import PodCondition, all_of, any_of, field_matches
from lab.deployments.formats.reader import Options, RawValue, Reader
from lab.deployments.formats.text import Text, where

_KAFKA_OUTPUTS = ("kafka", "kafka2", "kafka_buffered", "rdkafka", "rdkafka2")
_LOCAL_OUTPUTS = (
    "stdout",
    "null",
    "file",
    "copy",
    "relabel",
    "route",
    "roundrobin",
    "rewrite_tag_filter",
    "detect_exceptions",
    "prometheus",
)
_DROPPING_FILTERS = ("grep", "throttle", "sampling", "sampling_filter", "suppress")
_NO_COPY = ""  # This is the route of all outputs outside of a copy.

_RUBY_CODE = re.compile(r"#\{[^}]*\}")
_RUBY_FILE_JOIN = re.compile(r"""#\{File\.join\(['"](?P<folder>[^'"]*)[^}]*\}""")
_VARIABLE = re.compile(
    r"""
    \#\{ENV (?:\[|\.fetch\() ['"](?P<name>\w+)['"] [\])]?  # ENV['HOST'] or ENV.fetch('HOST'
    (?:
        \s* (?:\|\||,) \s*                 # A default follows || or a comma.
        (?:nil|use_nil|use_default|['"]?)  # These three words give an empty default.
        (?P<default>[^'"})]*) ['"]? \)?
    )? \}
    """,
    re.VERBOSE,
)


def _read(reader: Reader, paths: Sequence[str]) -> None:
    root = parse_config(reader, paths[-1])  # The last --config wins.
    directives = list(root.descendants())
    routes = _routes_of_stores(directives)

    # An unset variable gets its value at its first use, and an output knows best what fits.
    sources_last = sorted(directives, key=lambda directive: directive.name == "source")
    for directive in sources_last:
        plugin = reader.value(directive.plugin)
        if directive.name in ("match", "store"):
            _read_output(reader, plugin, directive, routes.get(directive, _NO_COPY))
        elif directive.name == "source":
            _read_source(reader, plugin, directive.options)
        elif directive.name == "filter" and plugin in _DROPPING_FILTERS:
            _read_filter(reader, plugin, directive)
        elif directive.name in ("buffer", "storage") and (path := directive.options.get("path")):
            _record_buffer_path(reader, path)

    reader.settings.lines_by_route = _lines_by_route(directives)
    reader.record_state(folder=root.child("system").options.get("root_dir"))


def _routes_of_stores(directives: Sequence[Directive]) -> dict[Directive, str]:
    """Give each <store> of a copy a route that is unique to that copy: "fluent.conf, line 7"."""
    routes: dict[Directive, str] = {}
    for directive in directives:
        if directive.options.get("@type") == "copy":
            routes |= dict.fromkeys(directive.children, directive.name.where)
    return routes


def _read_source(reader: Reader, plugin: Text, options: Options) -> None:
    if plugin == "tail":
        patterns = reader.values(options.get("path"), role="logs")
        excluded = reader.values(options.get("exclude_path"))
        discovery_s = reader.seconds(options.get("refresh_interval"), default=60.0)
        reader.record_file_input(patterns, excluded, discovery_s)
        reader.record_state(file=_state_path(reader, options.get("pos_file")))
    elif plugin == "prometheus":
        reader.settings.metrics_port = reader.port(options.get("port"), default=24231)
    else:
        reader.settings.other_inputs.append(plugin)


def _read_filter(reader: Reader, plugin: Text, directive: Directive) -> None:
    reader.settings.add_filter(
        f"filter {plugin}",
        place=plugin,
        rule=[rule.options for rule in directive.descendants()],
        samples=plugin.startswith("sampling"),
        keeps=_grep_keeps(directive) if plugin == "grep" else None,
    )

    if plugin == "throttle":
        lines = reader.number(directive.options.get("group_bucket_limit"), default=6000.0)
        window_s = reader.seconds(directive.options.get("group_bucket_period_s"), default=60.0)
        reader.settings.add_rate_limit(lines, window_s)


def _grep_keeps(grep: Directive) -> PodCondition:
    """Return the condition that a pod passes each <regexp>, <exclude>, <and> and <or>."""
    conditions = []
    for part in grep.children:
        rules = part.children if part.name in ("and", "or") else [part]
        combine = any_of if part.name == "or" else all_of
        matches = combine([_rule_matches(rule) for rule in rules])

        # A group has either only <regexp> or only <exclude> rules.
        excludes = any(rule.name == "exclude" for rule in rules)
        conditions.append(matches.negated() if excludes else matches)
    return all_of(conditions)


def _rule_matches(rule: Directive) -> PodCondition:
    pattern = str(rule.options.get("pattern", ""))
    if ruby_literal := re.fullmatch(r"/(.*)/(i?)", pattern):  # An example is /^shop$/i.
        body, ignores_case = ruby_literal.groups()
        pattern = f"(?i){body}" if ignores_case else body
    return field_matches(rule.options.get("key", ""), pattern)


def _lines_by_route(directives: Sequence[Directive]) -> dict[str, list[str]]:
    """Give each route labels for its lines. Two routes share lines only if they share a label.

    Only the first matching `<match>` gets a line. So each copy has lines of its own, for which its
    route serves as the label, and an output outside of a copy shares its lines with no other.
    """
    tails = [directive.options for directive in directives if directive.plugin == "tail"]
    distinct_files = {(tail.get("path"), tail.get("exclude_path")) for tail in tails}
    reads_file_twice = len(distinct_files) < len(tails)
    if reads_file_twice or any(map(_sends_copy_on, directives)):
        return {}  # Without labels, any route can get any line.

    labels_by_route: dict[str, list[str]] = {_NO_COPY: []}
    for directive in directives:
        if directive.plugin == "copy":
            route = directive.name.where
            labels_by_route[route] = [route]
    return labels_by_route


def _sends_copy_on(directive: Directive) -> bool:
    if directive.plugin in ("route", "label_router"):
        return True
    return directive.name == "store" and directive.plugin in ("relabel", "rewrite_tag_filter")


def _record_buffer_path(reader: Reader, raw: Text) -> None:
    path = _state_path(reader, raw)
    # A path with a star is the pattern of a buffer's files. A plugin's storage may be one file.
    if "*" in path or path.endswith(".json"):
        reader.record_state(file=path)
    else:
        reader.record_state(folder=path)


def _state_path(reader: Reader, raw: RawValue) -> Text:
    """Return a path with `*` for each part that Ruby code computes.

    "/buffers/#{worker_id}" and "#{File.join('/buffers', name)}" both become "/buffers/*".
    """
    path = _RUBY_FILE_JOIN.sub(r"\g<folder>/*", reader.value(raw, role="state"))
    return Text(_RUBY_CODE.sub("*", path), where(raw))


def _read_output(reader: Reader, plugin: Text, directive: Directive, route: str) -> None:
    if plugin == "roundrobin":
        reader.settings.outputs_share_lines = True
    if not plugin or plugin in _LOCAL_OUTPUTS:
        return

    if plugin in _KAFKA_OUTPUTS:
        read_kafka_output(reader, plugin, directive, route)
        _read_buffer(reader, directive)
        return

    # A message names the output's host, which `forward` has in a <server>.
    address_options = directive.child("server").options | directive.options
    is_served = http.add_http_output(
        reader, plugin, address_options, build=lambda: http_output(reader, plugin, directive, route)
    )
    if not is_served:
        return

    if plugin != "http" and reader.image == FLUENTD.image:
        reader.settings.warnings.append(
            f"The image may lack the plugin {plugin} ({plugin.where}). "
            "If so, give your own with --image."
        )
    _read_buffer(reader, directive)


def _read_buffer(reader: Reader, output: Directive) -> None:
    # Older configs have the buffer's options in the output itself.
    buffer = output.child("buffer")
    options = output.options | buffer.options
    if path := output.options.get("buffer_path"):
        _record_buffer_path(reader, path)

    chunk_keys = re.split(r"[\s,]+", buffer.argument)
    delay_s = _flush_delay_s(reader, options, chunks_by_time="time" in chunk_keys)
    reader.settings.note_flush_delay(delay_s)

    if options.get("retry_type") == "periodic":
        reader.settings.note_retry_pause(reader.seconds(options.get("retry_wait"), default=1.0))
    else:
        longest_pause = options.get("retry_max_interval") or options.get("max_retry_wait")
        reader.settings.note_retry_pause(reader.seconds(longest_pause, default=math.inf))


def _flush_delay_s(reader: Reader, options: Options, *, chunks_by_time: bool) -> float:
    mode = reader.value(options.get("flush_mode"), role="tuning", default="default")
    if mode == "immediate":
        return 0.0

    # Chunks by time wait for the end of their period, unless the config asks for an interval.
    is_lazy = mode == "lazy" or (mode == "default" and "flush_interval" not in options)
    if chunks_by_time and is_lazy:
        period_s = reader.seconds(options.get("timekey"), default=0.0)
        return period_s + reader.seconds(options.get("timekey_wait"), default=600.0)
    return reader.seconds(options.get("flush_interval"), default=60.0)


FLUENTD = Format(
    name="fluentd",
    title="Fluentd",
    program_pattern=re.compile(r"fluentd|td-agent(?!-bit)"),
    config_pattern=re.compile(
        r"(?m)^\s*<(?:source|match|label|system)\b[^>\n]*>|^@include +[^\s\"]"
    ),
    variable_pattern=_VARIABLE,
    config_options=("-c", "--config"),
    default_config="/fluentd/etc/fluent.conf",
    parse=_read,
    output_example="a <match> with `@type kafka2`, `elasticsearch` or `http`",
    image="fluent/fluentd-kubernetes-daemonset:v1.19.3-debian-kafka2-1.1",
    config_variables=("FLUENTD_CONF", "FLUENT_CONF"),
    image_files=tuple(
        f"/fluentd/etc/{name}.conf"
        for name in ("kubernetes", "systemd", "prometheus", "disable", "tail_container_parse")
    ),
)
