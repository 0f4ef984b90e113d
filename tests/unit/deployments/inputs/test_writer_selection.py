"""Tests that the plan applies a config's rules about pods to the writers, and that the options which it advises work."""

import json
import shlex

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.deployments.formats.pod_expressions import parse_expression
from lab.deployments.formats.relabeling import relabeling_routes
from lab.deployments.formats.text import TextFile
from lab.deployments.formats.vrl_aborts import script_keeps
from lab.deployments.inputs.coverage.writer_selection import describe_route_coverage
from lab.deployments.load import load_deployment
from lab.deployments.writer_pods import WriterPods, parse_pairs
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import load, manifests, refusal, write

POD = "__meta_kubernetes_pod"


def writers_with(options):
    words = shlex.split(" ".join(options))

    def values(option):
        return [
            value
            for name, value in zip(words[::2], words[1::2], strict=True)
            if name == f"--writer-{option}"
        ]

    pairs = (
        parse_pairs("", values(option)) for option in ("label", "annotation", "namespace-label")
    )
    return WriterPods([*values("namespace"), "lab"][0], *pairs)


def rule(action, sources, regex=None, **rest):
    return {
        "action": action,
        "source_labels": sources.split(),
        **({} if regex is None else {"regex": regex}),
        **rest,
    }


def alloy(*jobs, discovery=""):
    text = f'// Finds "pods" {{\ndiscovery.kubernetes "all" {{\n  role = "pod"\n{discovery}\n}}\n'
    for number, rules in enumerate(jobs):
        blocks = "".join(
            "rule {\n"
            + "".join(f"{key} = {json.dumps(value)}\n" for key, value in one.items())
            + "}\n"
            for one in rules
        )
        text += f'discovery.relabel "job{number}" {{\ntargets = discovery.kubernetes.all.targets\n{blocks}}}\n'
    targets = "".join(f"discovery.relabel.job{number}.output,\n" for number in range(len(jobs)))
    return f'{text}loki.source.kubernetes "logs" {{ targets = array.concat(\n{targets}) }}\n'


def promtail(*jobs):
    return "scrape_configs: " + json.dumps(
        [{"kubernetes_sd_configs": [{"role": "pod"}], "relabel_configs": rules} for rules in jobs]
    )


def selected(text, writers=None):
    return describe_route_coverage(
        relabeling_routes([TextFile("/config", "config", text)]), writers or WriterPods()
    )


def by_service(source):
    return [rule("replace", source, target_label="__service__"), rule("drop", "__service__", "")]


@pytest.mark.parametrize("program", [alloy, promtail])
@pytest.mark.parametrize(
    ("jobs", "options"),
    [
        ([by_service(f"{POD}_label_name"), by_service(f"{POD}_label_app")], ""),
        ([by_service(f"{POD}_controller_name")], ""),
        ([by_service(f"{POD}_label_app_kubernetes_io_name")], ""),
        ([[rule("keep", f"{POD}_node_name", "one")]], ""),
        ([[rule("keep", f"{POD}_label_team", "(")]], ""),
        ([by_service(f"{POD}_label_name")], "--writer-label name=test"),
        (
            [[rule("keep", f"{POD}_annotation_example_com_logs", "true")]],
            "--writer-annotation example_com_logs=true",
        ),
        ([[rule("keep", f"{POD}_labelpresent_team", "true")]], "--writer-label team=true"),
        ([[rule("keep", "__meta_kubernetes_namespace", "team-.+")]], "--writer-namespace team-a"),
        (
            [[rule("keep", f"{POD}_label_a {POD}_label_b", "x;(y|z)")]],
            "--writer-label a=x --writer-label b=y",
        ),
        (
            [[rule("labelmap", "", f"{POD}_label_(.+)"), rule("keep", "tier", "web")]],
            "--writer-label tier=web",
        ),
        (
            [[rule("keep", f"{POD}_label_app_kubernetes_io_name", "shop")]],
            "--writer-namespace writers --writer-label app.kubernetes.io/name=shop",
        ),
    ],
)
def test_relabeling_keeps_the_writers_or_the_advised_options_make_it(program, jobs, options):
    selection = selected(program(*jobs))
    assert (" ".join(selection.options), bool(selection.warnings)) == (options, bool(options))
    assert not selected(program(*jobs), writers_with(selection.options)).warnings


def test_limits_of_the_discovery_count():
    discovery = 'namespaces { names = ["shop"] }\nselectors {\nrole = "pod"\nlabel = "example.com/logs=on"\n}'
    assert selected(alloy([], discovery=discovery)).options == [
        "--writer-namespace shop",
        "--writer-label example.com/logs=on",
    ]


def test_rule_that_no_option_satisfies_is_named_with_its_line():
    (warning,) = selected(alloy([rule("keep", f"{POD}_controller_kind", "ReplicaSet")])).warnings
    assert ("config, line 8" in warning, "No option changes that" in warning) == (True, True)


def test_rule_for_metrics_is_ignored():
    metrics = alloy([rule("keep", f"{POD}_annotation_scrape", "true")]).replace(
        "loki.source.kubernetes", "prometheus.scrape"
    )
    assert not selected(
        metrics + 'loki.source.kubernetes "logs" { targets = discovery.kubernetes.all.targets }'
    ).warnings


def vector(condition):
    sink = {"type": "kafka", "inputs": ["some"], "bootstrap_servers": "b.example", "topic": "logs"}
    transform = {"type": "filter", "inputs": ["pods"], "condition": condition}
    return f"sources: {{pods: {{type: kubernetes_logs}}}}\ntransforms: {json.dumps({'some': transform})}\nsinks: {json.dumps({'out': sink})}"


def remap(script, **settings):
    config = vector("CONDITION").replace('"filter"', '"remap"')
    return config.replace(
        '"condition": "CONDITION"', json.dumps({"source": script, **settings})[1:-1]
    )


def lua(code):
    return fluent_bit(
        "call keep", f"code function keep(tag, time, record) {code} return 0, 0, 0 end"
    ).replace("Name grep", "Name lua")


def fluent_bit(*rules):
    grep = "[FILTER]\n  Name grep\n" + "".join(f"  {one}\n" for one in rules)
    return f"[INPUT]\n  Name tail\n  Path /var/log/containers/*.log\n{grep}[OUTPUT]\n  Name kafka\n  Brokers b.example\n"


def fluentd(kind, key, pattern):
    grep = (
        f"<filter **>\n@type grep\n<{kind}>\nkey {key}\npattern {pattern}\n</{kind}>\n</filter>\n"
    )
    output = "<match **>\n@type kafka2\nbrokers b.example\ndefault_topic logs\n</match>\n"
    return f"<source>\n@type tail\npath /var/log/containers/*.log\n</source>\n{grep}{output}"


def filebeat(dropped):
    inputs = "filebeat.inputs: [{type: filestream, paths: [/var/log/pods/*/*/*.log]}]"
    return f"{inputs}\nprocessors: [{{drop_event: {dropped}}}]\noutput.kafka: {{hosts: [b.example], topic: logs}}"


def collector(dropped):
    parts = "receivers: {filelog: {include: [/var/log/pods/*/*/*.log]}}\nexporters: {kafka: {brokers: [b.example]}}"
    pipelines = "service: {pipelines: {logs: {receivers: [filelog], processors: [filter], exporters: [kafka]}}}"
    return f"{parts}\nprocessors: {json.dumps({'filter': {'logs': {'log_record': [dropped]}}})}\n{pipelines}"


KEEPS, UNKNOWN = "It keeps the writers", "cannot tell"


@pytest.mark.parametrize(
    ("config", "result"),
    [
        (
            vector('.kubernetes.pod_labels."example.com/logs" == "on"'),
            "--writer-label example.com/logs=on",
        ),
        (
            vector('includes(["shop", "bank"], .kubernetes.pod_namespace) && .level != "debug"'),
            "--writer-namespace shop",
        ),
        (
            vector({"type": "vrl", "source": "exists(.kubernetes.pod_annotations.logs)"}),
            "--writer-annotation logs=test",
        ),
        (vector("!match(string!(.kubernetes.pod_namespace), r'^kube-')"), KEEPS),
        (vector('.kubernetes.pod_labels.logs != "off"'), KEEPS),
        (vector('.kubernetes.pod_namespace == "shop" || .level == "error"'), UNKNOWN),
        (vector('name = .kubernetes.pod_namespace\nname == "shop"'), UNKNOWN),
        (remap('if .kubernetes.pod_namespace != "shop" { abort }'), "--writer-namespace shop"),
        (
            remap(
                'if .kubernetes.pod_labels."a/b" == "on" {\n  .x = {"a": 1}\n}\nelse {\n  abort\n}'
            ),
            "--writer-label a/b=on",
        ),
        (remap('if .kubernetes.container_name == "istio-proxy" { abort }'), KEEPS),
        (
            remap('if .kubernetes.pod_namespace == "lab" { if .level == "debug" { abort } }'),
            UNKNOWN,
        ),
        (
            remap(
                'if .level == "error" { return . }\nif .kubernetes.pod_namespace != "shop" { abort }'
            ),
            UNKNOWN,
        ),
        (
            remap(
                '.kubernetes.pod_namespace = .team\nif .kubernetes.pod_namespace != "shop" { abort }'
            ),
            UNKNOWN,
        ),
        (
            remap('n = .kubernetes.pod_namespace\nif .a { n = "shop" }\nif n != "shop" { abort }'),
            UNKNOWN,
        ),
        (
            fluent_bit("Regex $kubernetes['labels']['logs'] ^enabled$"),
            "--writer-label logs=enabled",
        ),
        (fluent_bit("Regex $kubernetes['labels']['app'] .+"), KEEPS),
        (
            fluent_bit("Exclude $kubernetes['namespace_name'] ^lab$", "Exclude log debug"),
            "--writer-namespace test",
        ),
        (
            fluent_bit(
                "Logical_Op or", "Regex $kubernetes['namespace_name'] shop", "Regex log error"
            ),
            UNKNOWN,
        ),
        (
            fluentd("regexp", "$.kubernetes.namespace_labels.logs", "/^on$/"),
            "--writer-namespace writers --writer-namespace-label logs=on",
        ),
        (fluentd("exclude", "$.kubernetes.namespace_name", "/^kube-/"), KEEPS),
        (filebeat("{when.not.equals.kubernetes.labels.team: shop}"), "--writer-label team=shop"),
        (
            filebeat(
                "{when: {or: [{equals: {kubernetes.namespace: a}}, {has_fields: [kubernetes.labels.skip]}]}}"
            ),
            KEEPS,
        ),
        (
            collector('resource.attributes["k8s.namespace.name"] != "shop"'),
            "--writer-namespace shop",
        ),
        (collector('IsMatch(resource.attributes["k8s.namespace.name"], "kube-.*")'), KEEPS),
    ],
    ids=lambda value: value[-30:] if "\n" not in value else value[:8],
)
def test_filter_keeps_the_writers_or_the_advised_options_make_it(tmp_path, config, result):
    name = "agent.conf" if config.startswith(("[", "<")) else "agent.yaml"
    write(tmp_path, {name: config})
    source = ShipperInput(path=str(tmp_path / name))
    deployment = load_deployment(source)
    if result in (KEEPS, UNKNOWN):
        assert (deployment.needed_options, result in "".join(deployment.untested)) == ((), True)
    else:
        assert (
            " ".join(deployment.needed_options),
            "drops the writers" in deployment.warnings[0],
        ) == (result, True)
        assert "drops the writers" not in "".join(
            load_deployment(source, writers=writers_with(deployment.needed_options)).warnings
        )


CONTAINER = ".kubernetes.container_name"


def planned(folder, config):
    name = "agent.conf" if config.startswith(("[", "<")) else "agent.yaml"
    write(folder, {name: config})
    deployment = load_deployment(ShipperInput(path=str(folder / name)))
    return [
        sentence
        for sentence in (*deployment.warnings, *deployment.untested)
        if " by the " in sentence and "container" in sentence
    ]


@pytest.mark.parametrize(
    "config",
    [
        remap(f'if {CONTAINER} != "checkout" {{\n  abort\n}}'),
        remap(
            f'if .kubernetes.pod_namespace != "shop" ||\n  {CONTAINER} != "checkout" {{ abort }}'
        ),
        remap(
            f'if .kubernetes.pod_namespace != "shop" {{ abort }}; if {CONTAINER} != "checkout" {{ abort "not {{ours}}" }}'
        ),
        remap(
            f'# abort\nname = string!({CONTAINER})\nif name == "a" {{ .a=1 }} else if starts_with(name, "b") {{ .b = 1 }} else {{ abort }}'
        ),
        vector(f'.kubernetes.pod_namespace == "shop" && {CONTAINER} == "checkout"'),
    ],
)
def test_rule_that_drops_the_writers_container_gets_no_advice_that_cannot_help(tmp_path, config):
    (sentence,) = planned(tmp_path, config)
    assert "drops the writers by the" in sentence
    assert "No option changes" in sentence
    assert "--writer" not in sentence


@pytest.mark.parametrize(
    "config",
    [
        remap(f'if downcase!({CONTAINER}) != "checkout" {{ abort }}'),
        lua('if record["kubernetes"]["container_name"] ~= "checkout" then return -1, 0, 0 end'),
    ],
)
def test_script_that_the_lab_cannot_interpret_is_said_to_select_by_the_container(tmp_path, config):
    (sentence,) = planned(tmp_path, config)
    assert "selects pods by the container. The lab cannot tell" in sentence
    assert "No option changes the container" in sentence


@pytest.mark.parametrize(
    "config",
    [
        remap(f'.service = {CONTAINER}\nif .level == "debug" {{ abort }}'),
        remap(f'if {CONTAINER} != "checkout" {{ abort }}', drop_on_abort=False),
    ],
)
def test_script_that_drops_no_container_is_not_said_to(tmp_path, config):
    assert planned(tmp_path, config) == []


WORDS = (
    *("if", "else", "abort", "name", ";"),
    *'{}[](),=!"\n',
    "&&",
    "==",
    "rule",
    "targets",
    "regex",
    '"a"',
    "1",
    "loki.source.file",
    "a.b.c",
    ".kubernetes.pod_namespace",
    "match",
)


@settings(max_examples=100, derandomize=True, deadline=None)
@given(st.lists(st.sampled_from(WORDS), max_size=20).map(" ".join))
def test_parsers_never_crash_on_random_input(text):
    selected(alloy(by_service(f"{POD}_label_a")).replace("rule {", f"rule {{ {text}", 1))
    assert parse_expression(text).holds(WriterPods()) in (True, False, None)
    assert script_keeps(text).holds(WriterPods()) in (True, False, None)


def with_include(name):
    pipeline = "{inputs: [{name: tail, path: /var/log/containers/*.log}], outputs: [{name: kafka, brokers: b}]}"
    config = f"includes: ['{name}']\npipeline: {pipeline}"
    objects = manifests(
        config,
        mounts=[{"name": "more", "mountPath": "/more"}],
        volumes=[{"name": "more", "secret": {"secretName": "own"}}],
    )
    return {"agent.yaml": objects}


def test_include_from_a_missing_secret_names_it(tmp_path):
    assert "lacks the Secret own" in refusal(tmp_path, with_include("/more/a.yaml"))
    assert "lacks the Secret own" in "".join(load(tmp_path, with_include("/more/*.yaml")).warnings)


def test_vectors_docker_source_is_refused_with_its_replacement(tmp_path):
    assert "`kubernetes_logs`" in refusal(
        tmp_path, {"vector.yaml": vector("true").replace("kubernetes_logs", "docker_logs")}
    )
