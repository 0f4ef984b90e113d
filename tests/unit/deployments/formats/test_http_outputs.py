"""An HTTP or gRPC output gives its address, its TLS settings and the header with which it logs in."""

import base64
import contextlib

import numpy as np
import pytest

from lab.core import paths
from lab.core.errors import Refused
from lab.deployments.deployment import HttpAddress
from lab.deployments.inputs.sources.by_path import stock_configs
from lab.deployments.load import load_deployment
from lab.deployments.plan import plan_lines
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import (
    PASSWORD,
    files_of,
    find,
    fluent_bit,
    kubernetes_object,
    load,
    manifests,
    refusal,
    variables_of,
)
from tests.unit.deployments.inputs.test_certificates import handshake

HOST, LOGS = "store.example", "/var/log/pods/*/*/*.log"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def basic(user="me", password=PASSWORD):
    return "Authorization", f"Basic {encoded(f'{user}:{password}')}"


def token(scheme, value=PASSWORD):
    return "Authorization", f"{scheme} {value}"


def bit(*outputs):
    """Return a classic config of Fluent Bit. Semicolons separate the lines of an output."""
    return f"[INPUT]\n Name tail\n Path {LOGS}\n" + "".join(
        "[OUTPUT]\n Name " + text.replace(";", "\n") + "\n" for text in outputs
    )


def otel(name, settings, extensions="{}"):
    pipelines = f"{{logs: {{receivers: [filelog], exporters: [{name}]}}, traces: {{exporters: [otlp/traces, kafka]}}}}"
    exporters = f"{{{name}: {{{settings}}}, otlp/traces: {{endpoint: 'tempo:4317'}}, kafka: {{brokers: [queue]}}}}"
    parts = {
        "receivers": f"{{filelog: {{include: [{LOGS}]}}}}",
        "exporters": exporters,
        "extensions": extensions,
    }
    return (
        "".join(f"{key}: {text}\n" for key, text in parts.items())
        + f"service: {{pipelines: {pipelines}}}\n"
    )


def beat(settings):
    return f"filebeat.inputs: [{{type: filestream, paths: [{LOGS}]}}]\noutput.elasticsearch: {{{settings}}}\n"


def vector(settings):
    return f"sources: {{pods: {{type: kubernetes_logs}}}}\nsinks: {{out: {{inputs: [pods], type: {settings}}}}}\n"


def fluentd(settings):
    return (
        f"<source>\n@type tail\npath {LOGS}\n</source>\n<match **>\n@type "
        + settings.replace(";", "\n")
        + "\n</match>\n"
    )


def syslog_ng(driver):
    return f'@version: 4.8\nlog {{ source {{ file("{LOGS}"); }}; destination {{ {driver}; }}; }};\n'


def rsyslog(parameters):
    return f'module(load="imfile")\ninput(type="imfile" file="{LOGS}")\naction({parameters})\n'


BEARER_EXTENSION = f"{{bearertokenauth: {{token: {PASSWORD}}}}}"
BASIC_EXTENSION = f"{{basicauth/a: {{client_auth: {{username: me, password: {PASSWORD}}}}}}}"
OUTPUTS = [
    (
        bit(f"es; Host Store.Example.; tls On; HTTP_User me; HTTP_Passwd {PASSWORD}"),
        "opensearch",
        9200,
        True,
        basic(),
    ),
    (bit(f"es; Host {HOST}; HTTP_API_Key {PASSWORD}"), "opensearch", 9200, False, token("ApiKey")),
    (
        bit(f"loki; Host {HOST}; Bearer_Token {PASSWORD}; Header X-Scope-OrgID shop"),
        "loki",
        3100,
        False,
        token("Bearer"),
    ),
    (
        bit(f"splunk; Host {HOST}; Splunk_Token {PASSWORD}; tls on"),
        "splunk",
        8088,
        True,
        token("Splunk"),
    ),
    (
        bit(f"http; Host {HOST}; Header X-API-Key {PASSWORD}; Header Team shop"),
        "json",
        80,
        False,
        ("X-API-Key", PASSWORD),
    ),
    (bit(f"opentelemetry; Host {HOST}; Port 4318"), "otlp-http", 4318, False, None),
    (bit(f"opentelemetry; Host {HOST}; Port 4317; grpc on"), "otlp-grpc", 4317, False, None),
    (
        otel("otlp", f"endpoint: '{HOST}:4317', headers: {{api-key: {PASSWORD}}}"),
        "otlp-grpc",
        4317,
        True,
        ("api-key", PASSWORD),
    ),
    (
        otel("otlp_grpc/a", f"endpoint: 'dns:///{HOST}:4317', tls: {{insecure: true}}"),
        "otlp-grpc",
        4317,
        False,
        None,
    ),
    (
        otel(
            "otlp_http",
            f"endpoint: 'https://{HOST}', auth: {{authenticator: bearertokenauth}}",
            BEARER_EXTENSION,
        ),
        "otlp-http",
        443,
        True,
        token("Bearer"),
    ),
    (
        otel("otlphttp", f"endpoint: 'http://other', logs_endpoint: 'http://{HOST}/v1/logs'"),
        "otlp-http",
        80,
        False,
        None,
    ),
    (
        otel("elasticsearch", f"endpoints: ['https://{HOST}:9243'], api_key: {PASSWORD}"),
        "opensearch",
        9243,
        True,
        token("ApiKey"),
    ),
    (
        otel(
            "opensearch",
            f"http: {{endpoint: 'http://{HOST}:9200', auth: {{authenticator: basicauth/a}}}}",
            BASIC_EXTENSION,
        ),
        "opensearch",
        9200,
        False,
        basic(),
    ),
    (
        otel(
            "splunk_hec", f"endpoint: 'https://{HOST}:8088/services/collector', token: {PASSWORD}"
        ),
        "splunk",
        8088,
        True,
        token("Splunk"),
    ),
    (
        otel("loki", f"endpoint: 'http://me:{PASSWORD}@{HOST}/loki/api/v1/push'"),
        "loki",
        80,
        False,
        basic(),
    ),
    (
        beat(f"hosts: [{HOST}], protocol: https, username: me, password: {PASSWORD}"),
        "opensearch",
        9200,
        True,
        basic(),
    ),
    (
        beat(f"hosts: ['http://{HOST}'], api_key: 'id:{PASSWORD}'"),
        "opensearch",
        9200,
        False,
        token("ApiKey", encoded(f"id:{PASSWORD}")),
    ),
    (
        vector(
            f"loki, endpoint: 'https://{HOST}', auth: {{strategy: basic, user: me, password: {PASSWORD}}}"
        ),
        "loki",
        443,
        True,
        basic(),
    ),
    (beat(f"hosts: [{HOST}], api_key: {PASSWORD}"), "opensearch", 9200, False, None),
    (vector(f"elasticsearch, endpoints: ['http://{HOST}:9200']"), "opensearch", 9200, False, None),
    (
        vector(
            f"http, uri: 'http://{HOST}/insert/jsonline?f=a,b', auth: {{strategy: bearer, token: {PASSWORD}}}"
        ),
        "json",
        80,
        False,
        token("Bearer"),
    ),
    (
        vector(f"splunk_hec_logs, endpoint: 'https://{HOST}:8088', default_token: {PASSWORD}"),
        "splunk",
        8088,
        True,
        token("Splunk"),
    ),
    (
        vector(f"opentelemetry, protocol: {{type: http, uri: 'http://{HOST}:4318/v1/logs'}}"),
        "otlp-http",
        4318,
        False,
        None,
    ),
    (
        fluentd(f"opensearch; host {HOST}; scheme https; user me; password {PASSWORD}"),
        "opensearch",
        9200,
        True,
        basic(),
    ),
    (fluentd(f"loki; url http://{HOST}:3100"), "loki", 3100, False, None),
    (
        fluentd(f"splunk_hec; hec_host {HOST}; hec_token {PASSWORD}"),
        "splunk",
        8088,
        True,
        token("Splunk"),
    ),
    (
        fluentd(
            f"http; endpoint http://{HOST}/in; <auth>; username me; password {PASSWORD}; </auth>"
        ),
        "json",
        80,
        False,
        basic(),
    ),
    (
        syslog_ng(
            f'http(url("https://{HOST}/in") headers("A: b", "Authorization: Bearer {PASSWORD}"))'
        ),
        "json",
        443,
        True,
        token("Bearer"),
    ),
    (
        syslog_ng(f'http(url("http://{HOST}:9200/_bulk") user("me") password("{PASSWORD}"))'),
        "opensearch",
        9200,
        False,
        basic(),
    ),
    (syslog_ng(f'opentelemetry(url("{HOST}:4317") auth(tls()))'), "otlp-grpc", 4317, True, None),
    (
        rsyslog(f'type="omelasticsearch" server="{HOST}" usehttps="on" uid="me" pwd="{PASSWORD}"'),
        "opensearch",
        9200,
        True,
        basic(),
    ),
    (
        rsyslog(
            f'type="omhttp" server="{HOST}" serverport="3100" usehttps="off" restpath="loki/api/v1/push"'
        ),
        "loki",
        3100,
        False,
        None,
    ),
]


@pytest.mark.parametrize(
    ("config", "kind", "port", "tls", "login"), OUTPUTS, ids=range(len(OUTPUTS))
)
def test_output_gives_its_address_and_login(tmp_path, config, kind, port, tls, login):
    deployment = load(tmp_path, {"main": config})
    assert [(output.kind, output.addresses) for output in deployment.outputs] == [
        (kind, (HttpAddress(HOST, port, tls, False, login),))
    ]
    assert (deployment.brokers, deployment.topics, bool(deployment.certificate)) == ((), (), tls)
    plan = "\n".join(plan_lines(deployment, coverage=True))
    assert (f"{HOST}:{port} (" in plan, "Kafka" in plan, PASSWORD in plan + repr(deployment)) == (
        True,
        False,
        False,
    )
    if login:
        assert (login[1] in deployment.secrets, deployment.redact(PASSWORD)) == (True, "***")
    if tls:
        assert handshake(
            tmp_path,
            deployment.certificate,
            HOST,
            files_of(deployment)[variables_of(deployment)["SSL_CERT_FILE"]],
        )
        assert handshake(
            tmp_path,
            deployment.certificate,
            HOST,
            files_of(deployment)["/etc/ssl/certs/ca-bundle.crt"],
        )


@pytest.mark.parametrize(
    ("config", "flush_s", "retry_pause_s"),
    [
        (bit(f"loki; Host {HOST}"), 1, 10),
        (bit(f"es; Host {HOST}; Retry_Limit False"), 1, 2000),
        (
            otel("otlp", f"endpoint: '{HOST}:1', sending_queue: {{batch: {{flush_timeout: 7s}}}}"),
            7,
            45,
        ),
        (otel("elasticsearch", f"endpoint: 'http://{HOST}'"), 30, 0.4),
        (beat(f"hosts: [{HOST}], backoff.max: 5s"), 10, 5),
        (beat(f"hosts: [{HOST}], preset: scale"), 20, 300),
        (vector(f"loki, endpoint: 'http://{HOST}', batch: {{timeout_secs: 9}}"), 9, 30),
        (
            fluentd(
                f"loki; url http://{HOST}; <buffer>; flush_interval 3s; retry_max_interval 20; </buffer>"
            ),
            3,
            20,
        ),
        (syslog_ng(f'http(url("http://{HOST}") batch-timeout(2000))'), 2, 60),
    ],
    ids=range(9),
)
def test_flush_and_retries_follow_the_output(tmp_path, config, flush_s, retry_pause_s):
    deployment = load(tmp_path, {"main": config})
    assert (deployment.flush_s, deployment.retry_pause_s) == (flush_s, retry_pause_s)


@pytest.mark.parametrize(
    "secret",
    [{}, {"user": "real-user", "pw": PASSWORD, "host": "hidden.example"}],
    ids=["missing", "given"],
)
def test_login_and_host_from_a_secret_are_those_that_the_pod_gets(tmp_path, secret):
    env = [
        {"name": key.upper(), "valueFrom": {"secretKeyRef": {"name": "login", "key": key}}}
        for key in ("user", "pw", "host")
    ]
    env.append({"name": "URL", "value": "https://$(USER):$(PW)@$(HOST):9243"})
    objects = manifests(
        vector("elasticsearch, endpoint: '${URL}'"), container={"image": "vector:1", "env": env}
    )
    deployment = load(
        tmp_path, {"all.yaml": [*objects, kubernetes_object("Secret", "login", stringData=secret)]}
    )
    given = variables_of(deployment)
    assert deployment.outputs[0].addresses == (
        HttpAddress(given["HOST"], 9243, True, False, basic(given["USER"], given["PW"])),
    )
    assert not {*given.values()} & {*secret.values()}


def test_missing_variables_get_an_address_and_a_token(tmp_path):
    deployment = load(
        tmp_path, {"main": bit("http; Host ${A}; Port ${B}; Header Authorization Bearer ${C}")}
    )
    given = variables_of(deployment)
    assert deployment.outputs[0].addresses == (
        HttpAddress(given["A"], int(given["B"]), login=token("Bearer", given["C"])),
    )


def test_login_that_is_known_only_at_run_time_is_not_demanded(tmp_path):
    env = [{"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    objects = manifests(
        vector(f"loki, endpoint: {HOST}, auth: {{user: '${{POD}}', password: {PASSWORD}}}"),
        container={"image": "vector:1", "env": env},
    )
    deployment = load(tmp_path, {"all.yaml": objects})
    assert (deployment.outputs[0].addresses[0].login, PASSWORD in deployment.secrets) == (
        None,
        True,
    )


def test_client_certificate_and_server_name_work(tmp_path):
    output = "es; Host 10.1.2.3; tls on; tls.vhost front.example; tls.ca_file /t/a; tls.crt_file /t/b; tls.key_file /t/c"
    deployment = load(tmp_path, {"main": bit(output)})
    files = files_of(deployment)
    assert deployment.outputs[0].addresses[0].client_certificate
    for name in ("10.1.2.3", "front.example"):
        assert handshake(
            tmp_path, deployment.certificate, name, files["/t/a"], files["/t/b"] + files["/t/c"]
        )


def test_outputs_that_share_an_address_are_merged(tmp_path):
    outputs = (
        f"es; Host {HOST}; Match a; HTTP_API_Key {PASSWORD}",
        "loki; Host other; Match a",
        f"opensearch; Host {HOST}; Match *",
    )
    deployment = load(tmp_path, {"main": bit(*outputs)})
    assert [(output.title, output.route) for output in deployment.outputs] == [
        ("other:3100", "a"),
        (f"{HOST}:9200", "*"),
    ]
    assert deployment.outputs[1].addresses[0].login is None
    assert [
        f"{HOST}:9200, so they are counted together" in text for text in deployment.untested
    ] == [True]


@pytest.mark.parametrize(
    ("config", "message"),
    [
        (
            bit(f"es; Host {HOST}", f"es; Host {HOST}; tls on"),
            f"both opensearch with no TLS and opensearch with TLS at {HOST}:9200",
        ),
        (bit(f"es; Host {HOST}", f"loki; Host {HOST}; Port 9200"), "and loki with no TLS"),
        (bit(f"es; Host {HOST}", f"kafka; Brokers {HOST}:9200"), "both kafka and opensearch"),
        (bit("es"), "in the shipper's own pod"),
        (bit("es; Host 127.0.0.2"), "in the shipper's own pod"),
        (bit("es; Host two_words"), "not a URL or HOST:PORT"),
        (
            bit(f"es; Host {HOST}; AWS_Auth On"),
            f"es to {HOST} (main, line 5): it logs in with AWS SigV4",
        ),
        (bit(f"es; Cloud_ID a:b; Cloud_Auth me:{PASSWORD}"), "Elastic Cloud ID"),
        (bit(f"http; Host {HOST}; Proxy http://me:{PASSWORD}@proxy"), "through a proxy"),
        (
            otel("otlp", f"endpoint: '{HOST}:1', auth: {{authenticator: oauth2client}}").replace(
                "kafka", "nop"
            ),
            "OAuth",
        ),
        (beat("") + "cloud.id: a:b\n", "Elastic Cloud ID"),
        (vector(f"elasticsearch, endpoint: {HOST}, auth: {{strategy: aws}}"), "AWS SigV4"),
        (fluentd(f"opensearch; <endpoint>; url https://{HOST}; </endpoint>"), "AWS SigV4"),
    ],
    ids=range(13),
)
def test_output_that_cannot_be_served_is_refused(tmp_path, config, message):
    error = refusal(tmp_path, {"main": config})
    assert (message in error, PASSWORD in error) == (True, False), error


def test_unserved_output_next_to_a_served_one_is_a_warning(tmp_path):
    deployment = load(
        tmp_path,
        {
            "main": bit(
                f"loki; Host {HOST}",
                "forward; Host hub.example",
                "es; Host aws.example; AWS_Auth On",
            )
        },
    )
    assert [output.kind for output in deployment.outputs] == ["loki"]
    assert [text.split()[4] for text in deployment.warnings] == ["hub.example", "aws.example"]


def with_service(output, image):
    config = fluent_bit().partition("    - name: kafka")[0] + f"    - {{name: {output}}}\n"
    template = {
        "metadata": {"labels": {"app": "hub"}},
        "spec": {"containers": [{"name": "main", "image": image}]},
    }
    workload = kubernetes_object(
        "StatefulSet", "hub", apiVersion="apps/v1", spec={"selector": {}, "template": template}
    )
    return {
        "all.yaml": [
            *manifests(config),
            workload,
            kubernetes_object("Service", "hub", spec={"selector": {"app": "hub"}}),
        ]
    }


@pytest.mark.parametrize(
    "output",
    [
        "http, host: hub",
        "forward, host: hub.logging",
        "http, host: hub-0.hub.logging.svc.cluster.local",
    ],
)
def test_chain_is_named(tmp_path, output):
    assert "leads to an aggregator, Vector in the StatefulSet hub" in refusal(
        tmp_path, with_service(output, "timberio/vector:1")
    )


def test_lab_stands_in_for_a_store_of_the_input(tmp_path):
    deployment = load(tmp_path, with_service("loki, host: hub.logging.svc", "grafana/loki:3"))
    assert [item["kind"] for item in deployment.objects if item["metadata"]["name"] == "hub"] == []
    assert (
        "The Service hub is left out, because a server of the lab stands in for it."
        in deployment.left_out
    )
    assert find(
        load(tmp_path, with_service("loki, host: hub.elsewhere", "timberio/vector:1")), "Service"
    )


@pytest.mark.parametrize("name", stock_configs())
def test_other_servers_change_nothing_for_a_kafka_shipper(name):
    deployment = load_deployment(ShipperInput(path=name))
    assert deployment == load_deployment(ShipperInput(path=name), kafka_only=True)
    assert [output.kind for output in deployment.outputs] == ["kafka"]


def test_example_for_filebeat_loads():
    deployment = load_deployment(
        ShipperInput(
            path=str(paths.project() / "manifests/shippers/filebeat/filebeat-elasticsearch.yaml")
        )
    )
    assert [output.title for output in deployment.outputs] == ["elasticsearch.example.com:9200"]


@pytest.mark.slow
def test_damaged_output_is_loaded_or_refused(tmp_path):
    chance, pieces = (
        np.random.default_rng(87),
        [*"\n \"'{}[]():;,=#@$*/", "${X}", "null", "[]", "{}", "é", "99999"],
    )
    for config in [entry[0] for entry in OUTPUTS] * 6:
        start = chance.integers(config.index(LOGS) if LOGS in config else 0, len(config))
        with contextlib.suppress(Refused):
            plan_lines(
                load(
                    tmp_path,
                    {
                        "main": config[:start]
                        + chance.choice(pieces)
                        + config[start + chance.integers(8) :]
                    },
                )
            )


@pytest.mark.parametrize(
    ("config", "advice"),
    [
        (otel("otlphttp", "endpoint: 'http://a.example/loki/api/v1/push'"), "/otlp"),
        (otel("otlphttp", "logs_endpoint: 'http://a.example/api/prom/push'"), "/otlp"),
        (otel("otlphttp", "endpoint: 'http://a.example/services/collector'"), "Correct the path"),
        (otel("otlphttp", "endpoint: 'http://a.example/v1/logs'"), "twice"),
        (bit("opentelemetry; Host a.example; Logs_Uri /loki/api/v1/push"), "/otlp"),
        (otel("otlphttp", "endpoint: 'http://a.example/otlp'"), None),
        (otel("otlphttp", "endpoint: 'http://a.example/insert/opentelemetry'"), None),
        (otel("otlphttp", "logs_endpoint: 'http://a.example/otlp/v1/logs'"), None),
        (bit("opentelemetry; Host a.example; Logs_Uri /otlp/v1/logs"), None),
    ],
)
def test_otlp_to_a_path_that_takes_none_gets_a_warning(tmp_path, config, advice):
    warnings = [text for text in load(tmp_path, {"main": config}).warnings if "OTLP" in text]
    assert [advice in text for text in warnings] == ([True] if advice else [])
