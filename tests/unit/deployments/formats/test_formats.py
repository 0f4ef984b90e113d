"""Each program's config gives its brokers, security, topics and state, or an error with the line of the mistake."""

import contextlib
import json

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from lab.core.errors import Refused
from lab.deployments.formats.table import FORMATS
from lab.deployments.plan import plan_lines
from tests.support.shipper_inputs import (
    PASSWORD,
    files_of,
    fluent_bit,
    host_mounts_of,
    load,
    refusal,
    sasl,
)

CONFIGS = {
    "fluent-bit": (
        "main.conf",
        f"""
@SET team=shop
[SERVICE]
    Flush         7
    HTTP_Server   On
    storage.path  /buffers
[INPUT]
    Name  tail
    Path  /var/log/containers/*.log
[FILTER]
    Name     grep
    Exclude  log healthz
[OUTPUT]
    Name  es
[OUTPUT]
    NAME     Kafka
    Brokers  one.example:9094, two.example:9094
    Topics   ${{team}}.logs
    rdkafka.security.protocol  sasl_ssl
    rdkafka.sasl.mechanisms    SCRAM-SHA-512
    rdkafka.sasl.username      writer
    rdkafka.sasl.password      {PASSWORD}
    rdkafka.ssl.ca.location    /tls/root.pem
""",
    ),
    "otel-collector": (
        "main.yaml",
        f"""
extensions: {{file_storage/a: {{directory: /buffers}}}}
receivers: {{filelog/pods: {{include: [/var/log/pods/*/*/*.log]}}, otlp: }}
processors: {{batch: {{timeout: 7s}}, filter/noise: {{}}, probabilistic_sampler: }}
exporters:
  elasticsearch: {{}}
  kafka/logs:
    brokers: [one.example:9094, two.example:9094]
    topic: ${{env:TEAM:-shop}}.logs
    auth:
      tls: {{ca_file: /tls/root.pem}}
      sasl: {{mechanism: SCRAM-SHA-512, username: writer, password: {PASSWORD}}}
service:
  extensions: [file_storage/a]
  telemetry: {{metrics: {{readers: [pull: {{exporter: {{prometheus: {{host: 0.0.0.0, port: 2020}}}}}}]}}}}
  pipelines:
    logs/all: {{receivers: [filelog/pods, otlp], processors: [filter/noise, batch], exporters: [elasticsearch, kafka/logs]}}
""",
    ),
    "filebeat": (
        "main.yml",
        f"""
filebeat:
  inputs:
    - {{type: filestream, paths: [/var/log/pods/*/*/*.log], exclude_lines: [healthz]}}
    - {{type: tcp, enabled: false}}
queue.mem: {{flush.timeout: 7s}}
queue.disk.path: /buffers
http: {{enabled: true, port: 2020}}
output.logstash.hosts: [elsewhere]
output.kafka:
  hosts: [one.example:9094, two.example:9094]
  topic: ${{TEAM:shop}}.logs
  username: writer
  password: {PASSWORD}
  sasl.mechanism: SCRAM-SHA-512
output.kafka.ssl.certificate_authorities: [/tls/root.pem]
""",
    ),
    "vector": (
        "main.toml",
        f"""
data_dir = "/buffers"
[sources.files]
type = "file"
include = ["/var/log/pods/**/*.log"]
[transforms.quiet]
type = "remap"
source = "if .debug {{ abort }}"
[sinks.own]
type = "prometheus_exporter"
address = "0.0.0.0:2020"
[sinks.archive]
type = "aws_s3"
[sinks.out]
type = "kafka"
bootstrap_servers = "one.example:9094,two.example:9094"
topic = "${{TEAM:-shop}}.logs"
batch.timeout_secs = ${{WAIT:-7}}
tls = {{ enabled = true, ca_file = "/tls/root.pem" }}
sasl = {{ enabled = true, mechanism = "SCRAM-SHA-512", username = "writer", password = "{PASSWORD}" }}
""",
    ),
    "fluentd": (
        "main.conf",
        f"""
<source>
  @type tail
  path /var/log/containers/*.log  # all pods
  exclude_path [
    "/var/log/containers/fluentd*"
  ]
  pos_file "#{{File.join('/buffers', ENV.fetch('SUB', ''), 'pods.pos')}}"
</source>
<source>
  @type prometheus
  port 2020
</source>
<filter **>
  @type grep
</filter>
<match **>
  @type copy
  <store>
    @type s3
  </store>
  <store>
    @type kafka2
    brokers one.example:9094,two.example:9094
    default_topic "#{{ENV['TEAM'] || 'shop'}}.logs"
    username writer
    password '{PASSWORD}'
    scram_mechanism sha512
    ssl_ca_cert /tls/root.pem
    <buffer>
      flush_interval 7s
    </buffer>
  </store>
</match>
""",
    ),
    "syslog-ng": (
        "main.conf",
        f"""@version: 4.8
@include "scl.conf"
@define team "shop"
source s_pods {{ wildcard_file(base_dir("/var/log/pods") filename_pattern("*.log") recursive(yes)); internal(); }};
destination d_remote {{ network("elsewhere"); }};
destination d_kafka {{
  kafka-c(bootstrap-servers("one.example:9094,two.example:9094") topic("`team`.logs") batch-timeout(7000)  # It's a comment.
    disk-buffer(dir("/buffers"))
    config("security.protocol" => "SASL_SSL", "sasl.mechanism" => "SCRAM-SHA-512" sasl.username("writer")
           "sasl.password" => "{PASSWORD}" "ssl.ca.location" => '/tls/root.pem'));
}};
log {{ source(s_pods); filter {{ not message("healthz"); }}; destination(d_kafka); }};
""",
    ),
    "rsyslog": (
        "main.conf",
        f"""
module(load="imfile")
global(workDirectory="/buffers")
input(type="imfile" File="/var/log/containers/*.log" tag="pods")
# action(type="omkafka" broker="old.example" topic="old")
action(type="omfwd" target="elsewhere")
action(type="omkafka" broker=["one.example:9094", "two.example:9094"] topic="shop.logs"
       confParam=["security.protocol=sasl_ssl", "sasl.mechanism=SCRAM-SHA-512", "sasl.username=writer", "linger.ms=7000",
                  "sasl.password={PASSWORD}", "ssl.ca.location=/tls/root.pem"])
""",
    ),
}
"""All of these say the same, each in its program's own way."""


@pytest.mark.parametrize("program", FORMATS)
def test_program_is_recognised_and_its_settings_are_found(tmp_path, program):
    deployment = load(tmp_path, dict([CONFIGS[program]]))
    assert deployment.program == program
    assert [(broker.host, broker.port, broker.protocol) for broker in deployment.brokers] == [
        ("one.example", 9094, "SASL_SSL"),
        ("two.example", 9094, "SASL_SSL"),
    ]
    login = deployment.brokers[0].login
    assert (login.mechanism, login.user, login.password) == ("SCRAM-SHA-512", "writer", PASSWORD)
    assert deployment.topic_names == ("shop.logs",)
    assert deployment.flush_s == 7
    assert deployment.metrics_port == (None if "syslog" in program else 2020)
    assert len(deployment.filters) == (program != "rsyslog")
    assert ["reaches nothing in the lab" in warning for warning in deployment.warnings] == [True]
    assert files_of(deployment)["/tls/root.pem"] == deployment.certificate.ca
    assert host_mounts_of(deployment)["/buffers"] in deployment.state_paths
    assert PASSWORD in deployment.secrets
    assert PASSWORD not in repr(deployment) + "".join(plan_lines(deployment))


@pytest.mark.parametrize("program", FORMATS)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_windows_file_gives_the_same_deployment(tmp_path, program, encoding):
    name, text = CONFIGS[program]
    assert load(tmp_path, {name: text.replace("\n", "\r\n").encode(encoding)}) == load(
        tmp_path, {name: text}
    )


@pytest.mark.parametrize(
    ("program", "old", "new", "topics"),
    [
        ("filebeat", "${TEAM:shop}.logs", '"logs.%{[kubernetes.namespace]}"', (r"logs\..*",)),
        ("vector", "${TEAM:-shop}.logs", "{{ team }}-%Y", (r"(?!__).*\-.*",)),
        ("syslog-ng", "`team`.logs", "pods.${HOST}", (r"pods\..*",)),
        (
            "fluent-bit",
            "    NAME ",
            "    Topic_Key team\n    Dynamic_Topic On\n    NAME ",
            (r"shop\.logs", "(?!__).*"),
        ),
        ("fluentd", "<buffer>", "<buffer topic>", (r"shop\.logs", "(?!__).*")),
        (
            "otel-collector",
            "    auth:",
            "    topic_from_attribute: team\n    auth:",
            (r"shop\.logs", "(?!__).*"),
        ),
    ],
)
def test_computed_topics_become_patterns(tmp_path, program, old, new, topics):
    name, text = CONFIGS[program]
    assert load(tmp_path, {name: text.replace(old, new)}).topics == topics


@pytest.mark.parametrize(
    ("program", "old", "new", "message"),
    [
        ("fluent-bit", "    NAME ", "    aws_msk_iam true\n    NAME ", "MSK IAM"),
        (
            "fluent-bit",
            "SCRAM-SHA-512",
            "OAUTHBEARER",
            "line 20\n  cause: the Kafka output logs in with OAuth",
        ),
        ("fluent-bit", "    rdkafka.sasl.mechanisms    SCRAM-SHA-512\n", "", "Kerberos"),
        ("fluent-bit", "    Flush         7", "Flush 7", "line 4\n  cause: this line is neither"),
        (
            "fluent-bit",
            f"password      {PASSWORD}",
            f"password={PASSWORD}",
            "line 22\n  cause: this setting has no value",
        ),
        ("fluent-bit", "Name  tail", "Name  forward", "reads no files; its only input is forward"),
        (
            "fluent-bit",
            "Kafka",
            "s3",
            "no output that the lab can serve, only es (main.conf, line 14): its server 127.0.0.1",
        ),
        (
            "fluent-bit",
            "one.example:9094,",
            "one.example:port,",
            "line 17\n  cause: a broker's address",
        ),
        ("fluent-bit", "one.example", "localhost", "in the shipper's own pod"),
        (
            "fluent-bit",
            "@SET team=shop",
            "@INCLUDE more.conf",
            "line 2\n  cause: it refers to more.conf, which does not exist",
        ),
        ("fluent-bit", "@SET team=shop", "@INCLUDE main.conf", "includes itself"),
        ("fluent-bit", "Flush         7", "Flush ${EVERY}", "--set EVERY=VALUE"),
        ("otel-collector", "SCRAM-SHA-512", "AWS_MSK_IAM_OAUTHBEARER", "MSK IAM"),
        ("otel-collector", "      sasl:", "      kerberos:", "Kerberos"),
        (
            "otel-collector",
            ", kafka/logs]",
            "]",
            "line 7\n  cause: no logs pipeline uses the exporter kafka/logs",
        ),
        (
            "otel-collector",
            "filter/noise, batch]",
            "bach]",
            "line 17\n  cause: it uses bach, which is not defined",
        ),
        (
            "otel-collector",
            "[filelog/pods, otlp]",
            "[otlp]",
            "write only to the container runtime's log files",
        ),
        ("filebeat", "  username: writer", "  kerberos.realm: EXAMPLE", "Kerberos"),
        (
            "filebeat",
            "  username: writer",
            " username: writer",
            "line 13\n  cause: the indentation",
        ),
        (
            "filebeat",
            "  username: writer",
            "\tusername: writer",
            "line 13\n  cause: the line is indented with a tab",
        ),
        (
            "filebeat",
            f"password: {PASSWORD}",
            f"password: *{PASSWORD}",
            "line 14\n  cause: it is not valid YAML",
        ),
        (
            "filebeat",
            "username: writer",
            "username: {{ user }}",
            "line 13\n  cause: it is a template",
        ),
        ("vector", f'"{PASSWORD}"', PASSWORD, "line 20\n  cause: it is not valid TOML"),
        (
            "filebeat",
            "  username: writer",
            "  username:\u00a0writer",
            "line 13\n  cause: it has a non-breaking space",
        ),
        ("vector", "data_dir", "```toml\ndata_dir", "line 2\n  cause: it is a code fence"),
        ("vector", PASSWORD, "SECRET[vault.kafka]", "secret backends"),
        ("vector", "${TEAM:-shop}.logs", "shop logs", "line 14\n  cause: a topic's name"),
        ("fluentd", "    </buffer>\n", "", "line 32\n  cause: the tag store does not match"),
        ("fluentd", "</match>", "", "line 17\n  cause: <match> is not closed"),
        ("fluentd", "username writer", "principal writer", "Kerberos"),
        (
            "syslog-ng",
            'dir("/buffers"))',
            'dir("/buffers")',
            "line 11\n  cause: the } does not match",
        ),
        ("syslog-ng", '"healthz"', '"healthz', "line 12\n  cause: a quote is not closed"),
    ],
)
def test_mistake_is_named_with_its_line_and_without_the_password(
    tmp_path, program, old, new, message
):
    name, text = CONFIGS[program]
    assert old in text
    error = refusal(tmp_path, {name: text.replace(old, new)})
    assert message in error
    assert PASSWORD not in error


def test_plugins_are_listed_for_the_check_of_the_lab_s_smaller_builds(tmp_path):
    assert {"receivers.filelog", "processors.probabilistic_sampler"} < set(
        load(tmp_path, dict([CONFIGS["otel-collector"]])).components
    )
    name, text = CONFIGS["filebeat"]
    text += "processors: [{if.equals.a: b, then: [add_cloud_metadata: ~]}]\nfilebeat.autodiscover.providers: [type: kubernetes]\n"
    assert load(tmp_path, {name: text}).components == (
        "inputs.filestream",
        "processors.add_cloud_metadata",
        "providers.kubernetes",
    )


def test_ambiguous_config_needs_the_program(tmp_path):
    files = {"main.yaml": fluent_bit() + "sinks: {}\n"}
    assert "Fluent Bit or Vector" in refusal(tmp_path, files)
    assert load(tmp_path, files, program="Fluent Bit").program == "fluent-bit"
    assert "use one of fluent-bit, " in refusal(tmp_path, files, program="nxlog")


def test_login_is_ignored_without_a_sasl_protocol(tmp_path):
    [broker] = load(tmp_path, {"main.yaml": fluent_bit(sasl("writer", PASSWORD, "SSL"))}).brokers
    assert (broker.protocol, broker.login) == ("SSL", None)


AUTODISCOVER = "output.kafka: {hosts: [b], topic: t}\nfilebeat.autodiscover.providers:\n  - type: kubernetes\n    "


@pytest.mark.parametrize(
    ("provider", "warning"),
    [
        ("hints.enabled: true", ""),
        ("hints: {enabled: true, default_config: {type: container}}", "Filebeat 9 may refuse"),
        ("hints: {enabled: true, default_config: {type: filestream}}", "skips links"),
        (
            "templates: [{condition.equals.a: b, config: [{type: filestream, paths: [/var/log/pods/*/*/*.log]}]}]",
            "has a condition",
        ),
    ],
)
def test_filebeat_input_that_may_read_nothing_gets_a_warning(tmp_path, provider, warning):
    assert [
        warning in text for text in load(tmp_path, {"main.yml": AUTODISCOVER + provider}).warnings
    ] == [True] * bool(warning)


def test_filebeat_that_reads_only_annotated_pods_is_refused(tmp_path):
    assert "annotation" in refusal(
        tmp_path,
        {"main.yml": AUTODISCOVER + "hints: {enabled: true, default_config.enabled: false}"},
    )


def test_old_filebeat_gets_a_warning_about_kafka_4(tmp_path):
    name, text = CONFIGS["filebeat"]
    assert "needs 2.1.0" in load(tmp_path, {name: text}, image="elastic/filebeat:8.5.1").warnings[0]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("pipeline: " + "[" * 100_000, "nested more than 100 levels"),
        ("pipeline: &a [*a]", "aliases"),
        (
            "pipeline:\n  a0: &a0 [x]\n"
            + "".join(f"  a{n + 1}: &a{n + 1} [{f'*a{n}, ' * 9}]\n" for n in range(9)),
            "aliases",
        ),
        ("pipeline:\n" + "# padding\n" * 900_000, "more than 8,000,000 bytes"),
    ],
    ids=["deep", "circular", "exploding", "large"],
)
def test_oversized_yaml_is_refused(tmp_path, text, message):
    assert message in refusal(tmp_path, {"main.yaml": text})


PIECES = st.sampled_from(
    [
        *"\n\t \"'{}[]()<>:;,=#@$*&!`\\/",
        "${",
        "${X}",
        "null",
        "[]",
        "{}",
        "é",
        "\0",
        "..",
        "0",
        "- ",
        ": ",
    ]
)


@pytest.mark.slow
@pytest.mark.parametrize("program", FORMATS)
@settings(
    max_examples=30, derandomize=True, suppress_health_check=[HealthCheck.function_scoped_fixture]
)
@given(
    edits=st.lists(
        st.tuples(st.integers(0, 1200), st.integers(0, 25), PIECES), min_size=1, max_size=3
    )
)
def test_parser_never_crashes_on_a_damaged_config(tmp_path, program, edits):
    name, text = CONFIGS[program]
    for start, length, piece in edits:
        text = text[: start % len(text)] + piece + text[start % len(text) + length :]
    with contextlib.suppress(Refused):
        deployment = load(tmp_path, {name: text}, program=program)
        assert deployment.brokers
        assert json.dumps(deployment.objects)
