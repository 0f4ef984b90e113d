"""A shipper whose config the lab does not read runs as it is, with the destinations from its URLs or from --destination."""

import pytest

from lab.deployments.deployment import BrokerAddress, HttpAddress
from lab.deployments.plan import plan_lines
from lab.experiments.shipper import ShipperInput
from lab.live.masking import mask_secrets
from lab.shippers.planning.request import ShipperRequest
from tests.support.shipper_inputs import (
    PASSWORD,
    files_of,
    kubernetes_object,
    load,
    manifests,
    refusal,
    variables_of,
)
from tests.unit.deployments.formats.test_http_outputs import basic, bit
from tests.unit.deployments.inputs.test_certificates import REAL_PEM, handshake

URL = f"https://me:{PASSWORD}@store.example:3100/loki/api/v1/push"
ALLOY = f'loki.write "store" {{\n  // url = "http://old/loki/api/v1/push"\n  endpoint {{\n    url = "{URL}"\n  }}\n}}\n'
PROMTAIL = f"clients:\n  - url: {URL}\nscrape_configs: []\n"


def agent(config="nothing", *others, mounts=(), volumes=(), **container):
    return {
        "all.yaml": [
            *manifests(
                config,
                container={"image": "team/agent:1", **container},
                mounts=mounts,
                volumes=volumes,
            ),
            *others,
        ]
    }


@pytest.mark.parametrize(
    ("files", "title"),
    [
        (agent(ALLOY), "Alloy"),
        (agent(PROMTAIL), "Promtail"),
        (agent(image="grafana/promtail:3", args=[f"-client.url={URL}"]), "Promtail"),
        (agent(env=[{"name": "TARGET", "value": URL}]), "the program in team/agent:1"),
        (
            agent(
                "to: " + URL.replace("store.example", "${STORE}"),
                env=[{"name": "STORE", "value": "store.example"}],
            ),
            "the program in",
        ),
    ],
    ids=range(5),
)
def test_destination_is_found_by_its_url(tmp_path, files, title):
    deployment = load(tmp_path, files)
    assert [(one.kind, one.addresses) for one in deployment.outputs] == [
        ("loki", (HttpAddress("store.example", 3100, True, False, basic()),))
    ]
    assert files_of(deployment)["/config/main.yaml"] == files["all.yaml"][0]["data"]["main.yaml"]
    assert handshake(
        tmp_path,
        deployment.certificate,
        "store.example",
        files_of(deployment)[variables_of(deployment)["SSL_CERT_FILE"]],
    )
    plan = "\n".join(plan_lines(deployment))
    assert [
        text
        for text in (title, "has not read the config", "300 s between retries")
        if text not in plan
    ] == []
    assert (deployment.program, deployment.redact(PASSWORD), PASSWORD in plan) == (
        "other",
        "***",
        False,
    )


def test_first_of_two_protocols_at_one_address_is_served(tmp_path):
    deployment = load(
        tmp_path,
        agent(
            ALLOY
            + 'endpoint = "https://store.example:3100/otlp"\nendpoint = "tempo:4317"\ninsecure = true'
        ),
    )
    assert [(output.kind, output.addresses[0].tls) for output in deployment.outputs] == [
        ("loki", True),
        ("otlp-grpc", False),
    ]
    assert "only loki at store.example, and not also otlp-http" in deployment.warnings[0]


def test_sidecar_that_shares_the_config_is_not_the_shipper(tmp_path):
    files = agent(
        ALLOY,
        mounts=[{"name": "state", "mountPath": "/data"}],
        volumes=[{"name": "state", "hostPath": {"path": "/var/lib/a"}}],
    )
    reloader = {
        "name": "reloader",
        "image": "reloader:1",
        "volumeMounts": [{"name": "config", "mountPath": "/config"}],
    }
    files["all.yaml"][1]["spec"]["template"]["spec"]["containers"].insert(0, reloader)
    deployment = load(tmp_path, files)
    assert (deployment.workload.container, deployment.state_paths) == ("main", ("/var/lib/a",))


@pytest.mark.parametrize("roots", [{"bundle.pem": REAL_PEM}, {}], ids=["given", "missing"])
def test_mounted_ca_file_gets_the_ca_of_the_lab(tmp_path, roots):
    mounted = {
        "mounts": [{"name": "tls", "mountPath": "/tls"}],
        "volumes": [{"name": "tls", "configMap": {"name": "roots"}}],
    }
    deployment = load(
        tmp_path,
        agent(
            ALLOY + 'ca_file = "/tls/bundle.pem"',
            kubernetes_object("ConfigMap", "roots", data=roots),
            **mounted,
        ),
    )
    assert handshake(
        tmp_path, deployment.certificate, "store.example", files_of(deployment)["/tls/bundle.pem"]
    )


def test_login_that_the_lab_replaces_is_not_demanded(tmp_path):
    env = [{"name": "PW", "valueFrom": {"secretKeyRef": {"name": "login", "key": "password"}}}]
    files = agent(
        PROMTAIL.replace(PASSWORD, "${PW}"),
        kubernetes_object("Secret", "login", stringData={"password": PASSWORD}),
        env=env,
    )
    for options in ([], [URL]):
        assert load(tmp_path, files, destination=options).outputs[0].addresses[0].login is None


def test_known_program_can_run_without_its_config_being_read(tmp_path):
    files = agent(bit("es; Host store.example"), image="fluent/fluent-bit:5.1.1")
    deployment = load(
        tmp_path,
        files,
        program="other",
        destination=["http://Store.example:9200", "kafka=queue:9094/logs"],
    )
    assert (deployment.program, deployment.metrics_port, deployment.brokers) == (
        "other",
        None,
        (BrokerAddress("queue", 9094),),
    )
    assert [(output.kind, output.title) for output in deployment.outputs] == [
        ("kafka", "logs"),
        ("opensearch", "store.example:9200"),
    ]
    assert "finds no well-known URL" in refusal(tmp_path, files, program="other")
    assert "add --program other" in refusal(
        tmp_path, files, destination=["http://store.example:9200"]
    )


@pytest.mark.parametrize(
    ("option", "message"),
    [
        (f"https://me:{PASSWORD}@store.example/in", "write KIND=URL"),
        (f"syslog={URL}", "the kind before the equals sign is unknown"),
        (f"loki=http://me:{PASSWORD}@localhost", "own pod"),
        (f"loki=http://me:{PASSWORD}/@store.example", "not a URL"),
        ("otlp-grpc=hub:4317", "http:// or https://"),
        ("kafka=queue:9092", "kafka=HOST:PORT/TOPIC"),
    ],
    ids=range(6),
)
def test_mistake_in_the_option_is_named_without_its_login(tmp_path, option, message):
    error = refusal(tmp_path, agent(), destination=[option])
    assert (message in error, PASSWORD in error) == (True, False), error


@pytest.mark.parametrize(
    "option",
    [
        URL,
        f"loki={URL}",
        f"json=https://{PASSWORD}@store.example",
        f"json=http://store.example?t={PASSWORD}",
    ],
)
def test_login_in_the_option_reaches_no_command(option):
    source = ShipperInput(path="agent.yaml", destination=[option])
    for text in (
        ShipperRequest([source]).command(),
        *mask_secrets([f"--destination={option}"]),
    ):
        assert (
            "--destination" in text,
            "store.example" in text,
            PASSWORD in text + repr(source),
        ) == (True, True, False)


def test_config_alone_and_an_operator_are_refused(tmp_path):
    assert "does not know how to start Alloy" in refusal(tmp_path, {"config.alloy": ALLOY})
    resource = kubernetes_object("FluentBit", apiVersion="fluentbit.fluent.io/v1alpha2")
    assert "operators are not supported" in refusal(tmp_path, agent("nothing", resource))
