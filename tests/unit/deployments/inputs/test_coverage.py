"""Tests what the lab reads from a config to count its lines truly, and what it says is not tested."""

import math
from types import SimpleNamespace

import pytest

from lab.adapters.kube import NotFound
from lab.core.errors import Refused
from lab.deployments.deployment import Output
from lab.deployments.load import load_deployment
from lab.deployments.topics import merge_kafka_outputs
from lab.deployments.writer_pods import WriterPods
from lab.experiments.shipper import ShipperInput
from lab.faults.line_writers import LineWriters
from lab.logs.filtering import RateLimit
from lab.shippers.testbed import Testbed
from tests.support.fakes import FakeClock
from tests.support.shipper_inputs import files_of, write

SHOP = WriterPods("shop", {"team": "shop"}, {"co.elastic.logs/enabled": "true"})


def section(kind, name, *settings):
    return "".join(
        f"{line}\n"
        for line in (f"[{kind}]", *(f"    {setting}" for setting in (f"Name {name}", *settings)))
    )


def tail(path="*.log", *settings):
    return section("INPUT", "tail", f"Path /var/log/containers/{path}", *settings)


def kafka(topic="logs", match="*", *settings):
    return section(
        "OUTPUT", "kafka", "Brokers b.example", f"Topics {topic}", f"Match {match}", *settings
    )


def fluentd(output="", buffer="<buffer>\n</buffer>"):
    source = "<source>\n@type tail\npath /var/log/containers/*.log\n</source>\n"
    return f"{source}<match **>\n{output or '@type kafka2'}\nbrokers b.example\ndefault_topic logs\n{buffer}\n</match>\n"


def stores(kind):
    return fluentd(
        f"@type {kind}\n"
        + "".join(
            f"<store>\n@type kafka2\nbrokers b.example\ntopic {name}\n</store>\n" for name in "ab"
        )
    )


def collector(exporter="", rest=""):
    pipelines = "service: {pipelines: {logs: {receivers: [filelog], exporters: [kafka, kafka/b]}}}"
    exporters = f"exporters:\n  kafka: {{brokers: [b.example], topic: a, {exporter}}}\n  kafka/b: {{brokers: [b.example], topic: b, {exporter}}}"
    return f"receivers: {{filelog: {{include: [/var/log/pods/*/*/*.log]}}}}\n{exporters}\n{pipelines}\n{rest}"


def filebeat(
    output="", rest="filebeat.inputs: [{type: filestream, paths: [/var/log/pods/*/*/*.log]}]"
):
    return f"output.kafka: {{hosts: [b.example], topic: logs, {output}}}\n{rest}\n"


def vector(source="", rest=""):
    sink = "{type: kafka, inputs: [pods], bootstrap_servers: b.example, topic: logs}"
    return f"sources:\n  pods: {{type: kubernetes_logs, {source}}}\nsinks:\n  out: {sink}\n{rest}"


@pytest.fixture
def load(tmp_path):
    def load(text, writers=None):
        name = "agent.conf" if text.startswith(("[", "<")) else "agent.yaml"
        write(tmp_path, {name: text})
        return load_deployment(
            ShipperInput(path=str(tmp_path / name)), writers=writers or WriterPods()
        )

    return load


def paths(deployment):
    return [text.partition(" (")[0].rpartition("/")[2] for text in deployment.tested]


def test_input_for_another_namespace_is_named_with_the_option_that_tests_it(load):
    config = (
        tail("*_shop_*.log")
        + tail("*.log", "Exclude_Path /var/log/containers/*_shop_*.log")
        + kafka()
    )
    default, shop = load(config), load(config, SHOP)
    assert (paths(default), paths(shop)) == (["*.log"], ["*_shop_*.log"])
    assert [
        "*_shop_*.log" in text and "--writer-namespace shop" in text for text in default.untested
    ] == [True]
    assert ["/*.log" in text for text in shop.untested] == [True]


def test_exclusion_applies_only_to_its_own_input(load):
    assert paths(
        load(
            tail("*.log", "Exclude_Path /var/log/containers/*_app-*.log")
            + tail("*_app-*.log")
            + kafka()
        )
    ) == ["*_app-*.log"]


def test_vectors_paths_are_replaced_unless_the_writers_match_them(load):
    config = vector('include_paths_glob_patterns: ["/var/log/pods/shop_*/**"]')
    default, shop = load(config), load(config, SHOP)
    assert ["shop_*" in "".join(files_of(one).values()) for one in (default, shop)] == [False, True]
    assert "--writer-namespace shop" in "".join(default.substitutions)


@pytest.mark.parametrize("pattern", ["**/*", "**/*.log", "**/pods/lab_*/**", "**/lab_*/app/*.log"])
def test_vectors_relative_paths_are_kept(load, pattern):
    assert len(load(vector(f'include_paths_glob_patterns: ["{pattern}"]')).tested) == 1


@pytest.mark.parametrize(
    ("rule", "selects_pods"),
    [("$kubernetes['namespace_name'] ^(shop|billing)$", True), ("log error", False)],
)
def test_filter_that_selects_pods_is_named(load, rule, selects_pods):
    assert (
        "--writer-namespace"
        in "".join(load(tail() + section("FILTER", "grep", f"Regex {rule}") + kafka()).warnings)
    ) is selects_pods


def test_filebeat_that_needs_an_annotation_gets_it(load):
    hints = "{enabled: true, default_config: {enabled: false, type: filestream, paths: [/var/log/pods/*/*/*.log]}}"
    config = filebeat(
        rest=f"filebeat.autodiscover.providers: [{{type: kubernetes, hints: {hints}}}]"
    )
    with pytest.raises(Refused, match=r"--writer-annotation co\.elastic\.logs/enabled=true"):
        load(config)
    assert paths(load(config, SHOP)) == ["*.log"]


@pytest.mark.parametrize(
    "name", ["fluent-bit", "otel-collector-lossless", "filebeat-lossless", "syslog-ng"]
)
def test_stock_config_reads_writers_in_any_namespace(name):
    assert (
        load_deployment(ShipperInput(path=name), writers=SHOP).tested
        == load_deployment(ShipperInput(path=name)).tested
        != ()
    )


@pytest.mark.parametrize(
    ("config", "titles", "same_lines"),
    [
        (tail() + kafka("a") + kafka("b"), ["a", "b"], True),
        (tail() + kafka("a", "shop.*") + kafka("b", "rest.*"), ["a", "b"], False),
        (stores("copy"), ["a", "b"], True),
        (stores("roundrobin"), ["a, b"], False),
        (collector(), ["a", "b"], True),
        (collector(rest="connectors: {failover: {}}"), ["a, b"], True),
    ],
)
def test_outputs_are_counted_apart_unless_they_take_turns(load, config, titles, same_lines):
    outputs = load(config).outputs
    routes = {output.route for output in outputs}
    assert ([output.title for output in outputs], len(routes) == 1 and routes != {""}) == (
        titles,
        same_lines,
    )


def test_two_clusters_with_one_topic_name_are_named_as_not_tested(load):
    deployment = load(tail() + kafka() + kafka().replace("b.example", "c.example"))
    assert (len(deployment.outputs), "one hides the other's loss" in deployment.untested[0]) == (
        1,
        True,
    )


@pytest.mark.parametrize(
    ("topics", "titles"),
    [
        ("a.* b.*", ["a.*", "b.*"]),
        ("a.* *.b", ["a.*, *.b"]),
        ("*.a *.b", ["*.a", "*.b"]),
        ("a b *", ["a, b, *"]),
        ("a.* b", ["a.*", "b"]),
    ],
)
def test_outputs_whose_topics_can_be_equal_are_merged(topics, titles):
    assert [
        output.title
        for output in merge_kafka_outputs([Output((topic,)) for topic in topics.split()])
    ] == titles


@pytest.mark.parametrize(
    ("config", "samples", "limit"),
    [
        (tail() + section("FILTER", "grep", "Exclude log debug") + kafka(), False, None),
        (
            tail() + section("FILTER", "lua", "code function f() return -1 end") + kafka(),
            True,
            None,
        ),
        (
            tail() + section("FILTER", "throttle", "Rate 100", "Window 3", "Interval 2s") + kafka(),
            False,
            RateLimit(50, 6),
        ),
        (tail() + section("FILTER", "throttle", "Rate 100", "Window 0") + kafka(), False, None),
        (filebeat() + "processors: [{rate_limit: {limit: 600/m}}]", False, RateLimit(10, 60)),
        (
            vector(rest="transforms: {t: {type: throttle, threshold: 90, window_secs: 3}}"),
            False,
            RateLimit(30, 3),
        ),
        (vector(rest="transforms: {t: {type: sample, rate: 10}}"), True, None),
        (fluentd() + "<filter **>\n@type throttle\n</filter>", False, RateLimit(100, 60)),
    ],
)
def test_kind_of_filter_is_recognised(load, config, samples, limit):
    deployment = load(config)
    assert (len(deployment.filters), deployment.samples, deployment.rate_limit) == (
        1,
        samples,
        limit,
    )


@pytest.mark.parametrize(
    ("argument", "options", "flush_s"),
    [
        ("time", "timekey 5m\ntimekey_wait 1m", 360),
        ("tag, time", "timekey 1d", 87_000),
        ("time", "timekey 5m\nflush_interval 5s", 5),
        ("time", "timekey 5m\nflush_mode interval", 60),
        ("time", "timekey 5m\nflush_mode lazy\nflush_interval 5s", 900),
        ("tag", "timekey 5m", 60),
    ],
)
def test_fluentd_holds_a_chunk_by_time_until_after_its_period(load, argument, options, flush_s):
    assert load(fluentd(buffer=f"<buffer {argument}>\n{options}\n</buffer>")).flush_s == flush_s


@pytest.mark.parametrize(
    ("config", "pause_s"),
    [
        (tail() + kafka(), 10),
        (tail() + kafka("logs", "*", "Retry_Limit 5"), 160),
        (tail() + kafka("logs", "*", "Retry_Limit False"), 2000),
        (
            "[SERVICE]\n    scheduler.cap 20\n"
            + tail()
            + kafka("logs", "*", "Retry_Limit no_limits"),
            20,
        ),
        (tail() + kafka("logs", "*", "rdkafka.reconnect.backoff.max.ms 300000"), 300),
        (collector("retry_on_failure: {max_interval: 2m}"), 180),
        (filebeat("backoff.max: 5m"), 300),
        (fluentd(), math.inf),
        (fluentd(buffer="<buffer>\nretry_max_interval 30\n</buffer>"), 30),
    ],
)
def test_longest_pause_between_retries_is_read(load, config, pause_s):
    assert load(config).retry_pause_s == pause_s


@pytest.mark.parametrize(
    ("config", "acks"),
    [
        (tail() + kafka(), None),
        (tail() + kafka("logs", "*", "rdkafka.request.required.acks 1"), "1"),
        (tail() + kafka("logs", "*", "rdkafka.acks all"), None),
        (collector(), "1"),
        (collector("producer: {required_acks: -1}"), None),
        (filebeat(), "1"),
        (fluentd("@type kafka2\nrequired_acks 0"), "0"),
    ],
)
def test_output_that_does_not_wait_for_all_replicas_gets_a_warning(load, config, acks):
    assert {
        text.partition("acks=")[2][:1] for text in load(config).untested if "disk cost" not in text
    } == ({acks} if acks else set())


class RecordingKube:
    """Records requests, and has the namespace's service account only at the third look."""

    def __init__(self):
        self.requests = []

    def get(self, path):
        self.requests.append(("get", path, None))
        if len(self.requests) < 4:
            raise NotFound("get", "404")

    def create(self, path, item):
        self.requests.append(("create", path, item))
        return {"metadata": {"uid": f"uid of {item['kind']} {item['metadata']['name']}"}}

    def delete(self, path):
        self.requests.append(("delete", path, None))


def test_writers_are_created_found_and_removed_in_their_namespace(load):
    kube, scripts = RecordingKube(), []
    nodes = SimpleNamespace(
        delete_counters=lambda: None, shell=lambda _, script, **__: scripts.append(script) or ""
    )
    cluster = SimpleNamespace(clock=FakeClock(), nodes=nodes, control="control", app_nodes=())
    testbed = Testbed(cluster, kube, [], [load(tail() + kafka())], SHOP)
    testbed.install_writer_script()
    testbed.create_writer("one", "app-x")
    testbed.log_files("one", "app-x")
    testbed.delete_writer("app-x")
    LineWriters(fault="line-writers", namespace=testbed.writers.namespace).heal(cluster)
    assert [
        (verb, path.removeprefix("/api/v1/namespaces/shop/")) for verb, path, _ in kube.requests
    ] == [
        ("create", "configmaps"),
        *[("get", "serviceaccounts/default")] * 3,
        ("create", "pods"),
        ("delete", "pods/app-x"),
    ]
    metadata = kube.requests[-2][2]["metadata"]
    usual = {"app": "line-writer", "app.kubernetes.io/name": "line-writer"}
    assert metadata["labels"] == {**usual, "team": "shop", "cascade-lab/role": "line-writer"}
    (owner,) = metadata[
        "ownerReferences"
    ]  # Kubernetes deletes a pod unless its owner exists with this kind, name and uid.
    assert (owner["uid"], owner["controller"]) == (f"uid of {owner['kind']} {owner['name']}", True)
    assert "--selector cascade-lab/role=line-writer" in scripts[1]
    assert metadata["annotations"] == SHOP.annotations
    assert (
        "/var/log/pods/shop_app-x_" in scripts[0],
        scripts[1].rpartition("--namespace ")[2].split()[0],
    ) == (True, "shop")


def test_writers_for_opensearch_have_no_label_that_could_block_its_index(load):
    kube = RecordingKube()
    deployments = [
        load(tail() + kafka()),
        load(tail() + section("OUTPUT", "es", "Host search.example")),
    ]
    Testbed(None, kube, [], deployments, SHOP).create_writer("one", "app-x")
    assert kube.requests[0][2]["metadata"]["labels"] == {
        "team": "shop",
        "cascade-lab/role": "line-writer",
    }


def vector_sinks(first, second):
    sink = "{{type: http, uri: 'http://store.example', inputs: [{}]}}".format
    sources = "{pods: {type: kubernetes_logs}, node: {type: journald}, audit: {type: file, include: [/var/log/audit/*.log]}}"
    return f"sources: {sources}\ntransforms: {{parsed: {{type: remap, inputs: [pod*]}}}}\nsinks: {{a: {sink(first)}, b: {sink(second)}}}"


def collector_pipelines(second):
    pipelines = f"{{logs: {{receivers: [filelog], exporters: [kafka]}}, logs/b: {{receivers: [{second}], exporters: [kafka/b]}}}}"
    receivers = "receivers: {filelog: {include: [/var/log/pods/*/*/*.log]}, k8s_events: {}}"
    return f"{receivers}\nexporters: {{kafka: &k {{brokers: [b.example], topic: a}}, kafka/b: *k}}\nservice: {{pipelines: {pipelines}}}"


TAGGED = tail("*.log", "Tag kube.*")


@pytest.mark.parametrize(
    ("config", "can_hide"),
    [
        (TAGGED + kafka(match="kube.a*") + kafka(match="kube.b*"), False),
        (TAGGED + kafka(match="*") + kafka(match="node.*"), False),
        (TAGGED + kafka(match="*") + kafka(match="kube.b*"), True),
        (
            TAGGED + tail("*.log", "Tag copy.*") + kafka(match="kube.*") + kafka(match="copy.*"),
            True,
        ),
        (
            TAGGED
            + section("FILTER", "rewrite_tag", "Rule $log . new true")
            + kafka(match="kube.*")
            + kafka(match="new"),
            True,
        ),
        (
            TAGGED
            + section("FILTER", "rewrite_tag", "Rule $log . new false")
            + kafka(match="kube.*")
            + kafka(match="new"),
            False,
        ),
        (vector_sinks("parsed", "node"), False),
        (vector_sinks("parsed", "audit"), False),
        (vector_sinks("parsed", "node, pods"), True),
        (collector_pipelines("k8s_events"), False),
        (collector_pipelines("filelog"), True),
        (fluentd() + fluentd().partition("</source>\n")[2], False),
        (stores("copy").replace("topic b", "topic a"), True),
    ],
)
def test_only_outputs_that_can_get_the_same_lines_are_said_to_hide_a_loss(load, config, can_hide):
    assert ("hides the other's loss" in "".join(load(config).untested)) is can_hide


def test_unset_variable_in_the_retries_of_the_elasticsearch_exporter_is_asked_for(load):
    config = """
receivers: {filelog: {include: [/var/log/pods/*/*/*.log]}}
exporters:
  elasticsearch:
    endpoint: http://es.example:9200
    retry_on_failure: {max_interval: "${env:PAUSE_ID}"}
service: {pipelines: {logs: {receivers: [filelog], exporters: [elasticsearch]}}}
"""
    with pytest.raises(Refused, match="PAUSE_ID is not set, and its value may decide"):
        load(config)


@pytest.mark.parametrize(
    "transform",
    [
        "{type: filter, inputs: [pods], source: .kubernetes.pod_namespace}",
        "{type: remap, inputs: [pods], drop_on_error: true, condition: .kubernetes.pod_namespace}",
    ],
)
def test_both_the_source_and_the_condition_of_a_transform_can_select_pods(load, transform):
    deployment = load(vector(rest=f"transforms: {{some: {transform}}}"))
    assert "selects pods" in str(deployment.untested)


def test_limit_of_drop_event_is_no_rate_limit(load):
    assert load(filebeat() + "processors: [{drop_event: {limit: 600/m}}]").rate_limit is None
