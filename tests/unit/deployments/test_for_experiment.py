import json
import math

import pytest

from lab.core.errors import Refused
from lab.deployments import for_experiment
from lab.experiments.load import load_experiment
from lab.logs.containers import shipper_containers
from lab.logs.pod_specs import pod_specs
from lab.logs.table import LINE_AGE_S_BY_CONFIG, SHIPPERS
from tests.support.fakes import FakeProgress
from tests.support.shipper_inputs import fluent_bit, manifests, write

CONFIG = """pipeline:
  inputs:
    - {name: tail, path: "${LOG_FILE}", db: "${STATE_DIR}/tail.db"}
  outputs:
    - {name: kafka, match: "*", brokers: "${KAFKA}", topics: "${KAFKA_TOPIC}"}
"""
LOGIN = '"rdkafka.security.protocol": SASL_PLAINTEXT, "rdkafka.sasl.mechanism": PLAIN, "rdkafka.sasl.username": me, "rdkafka.sasl.password"'


@pytest.fixture
def config(tmp_path):
    (tmp_path / "mine.yaml").write_text(CONFIG)
    return tmp_path / "mine.yaml"


def prepared(experiment):
    return for_experiment.prepare(experiment, FakeProgress(), dry_run=True)


def with_config(path, shipper="fluent-bit"):
    return load_experiment(
        "log-loss", [f"workload.shipper={shipper}", f"workload.shipper_config={path}"]
    )


def test_the_probes_find_a_deployments_container_as_the_own_shipper(config):
    experiment = load_experiment("cascade", [f"workload.deployment={config}"])
    (spec,) = pod_specs(for_experiment.deployment_of(experiment).objects)
    status = {
        "containerStatuses": [
            {"name": container["name"], "state": {}} for container in spec["containers"]
        ]
    }
    found = shipper_containers([{"metadata": {"name": "pod"}, "spec": spec, "status": status}])
    assert [container.shipper for container in found] == [
        shipper.name for shipper in experiment.workload.shippers
    ]


def test_an_experiment_serves_only_kafka(config):
    def deployment():
        return for_experiment.deployment_of(
            load_experiment("cascade", [f"workload.deployment={config}"])
        )

    config.write_text(fluent_bit() + "    - {name: loki, host: store.example}\n")
    assert [output.kind for output in deployment().outputs] == ["kafka"]
    assert "loki to store.example" in deployment().warnings[0]
    config.write_text(fluent_bit("host: store.example").replace("name: kafka", "name: loki"))
    with pytest.raises(Refused, match=r"loki to store\.example.*no destination but Kafka"):
        deployment()
    write(
        config.parent,
        {
            config.name: manifests(
                "url: http://store.example/loki/api/v1/push", container={"image": "alloy:1"}
            )
        },
    )
    with pytest.raises(Refused, match="an experiment needs a config with a Kafka output"):
        deployment()


def test_no_password_is_stored_with_a_run(config):
    config.write_text(CONFIG.replace("name: kafka,", f"name: kafka, {LOGIN}: planted-password,"))
    facts = json.dumps(
        prepared(load_experiment("cascade", [f"workload.deployment={config}"])).deployment.facts()
    )
    assert "accepts the user and the password" in facts
    assert "planted" not in facts

    config.write_text(CONFIG.replace("name: kafka,", f'name: kafka, {LOGIN}: "${{LOGIN}}",'))
    experiment = load_experiment(
        "cascade",
        [
            f"workload.deployment={config}",
            "workload.deployment.set_values=[LOGIN=planted-password]",
        ],
    )
    with pytest.raises(Refused, match="its value is a secret") as refusal:
        for_experiment.deployment_of(experiment)
    assert "planted" not in str(refusal.value)


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ("${KAFKA}", "kafka-0.events.svc:9092", r"does not connect to \$KAFKA"),
        ("${KAFKA_TOPIC}", "shop.logs", r"does not write to \$KAFKA_TOPIC"),
        (
            "pipeline:",
            "includes: [more.yaml]\npipeline:",
            "more.yaml, but only the file itself is copied",
        ),
        ("  outputs:", " outputs:", "line"),
    ],
)
def test_a_config_that_cannot_deliver_is_refused(config, old, new, cause):
    config.with_name("more.yaml").write_text("service: {flush: 1}\n")
    config.write_text(CONFIG.replace(old, new))
    with pytest.raises(Refused, match=cause):
        for_experiment.config_warnings(with_config(config))


def test_the_plan_names_the_config_and_state_that_a_restart_deletes(config):
    assert for_experiment.config_warnings(with_config(config)) == []
    config.write_text(CONFIG.replace("${STATE_DIR}", "/state"))
    named, *warnings = prepared(with_config(config)).plan_lines
    assert str(config) in named
    assert "/state/tail.db is outside $STATE_DIR" in warnings[0]


@pytest.mark.parametrize("form", ["", "-daemonset"])
@pytest.mark.parametrize("name", ["filebeat", "fluent-bit", "otel-collector", "syslog-ng"])
def test_a_copy_of_a_stock_config_is_accepted(name, form):
    for variant in (name, f"{name}-lossless"):
        stock = load_experiment("cascade", [f"workload.shipper={variant}"]).workload.shippers[0]
        assert for_experiment.config_warnings(with_config(stock.config, name + form)) == []


@pytest.mark.parametrize(
    "stock", [one for one in SHIPPERS.values() if one.config], ids=lambda one: one.name
)
def test_the_table_has_the_age_at_which_a_stock_config_drops_a_line(stock):
    parsed_s = prepared(with_config(stock.config, stock.name)).line_age_s_max
    assert LINE_AGE_S_BY_CONFIG.get(stock.config, math.inf) == parsed_s


def test_a_path_for_another_namespace_gets_advice_that_an_experiment_can_follow(tmp_path):
    config = tmp_path / "syslog-ng.conf"
    config.write_text(
        "@version: 3.38\n"
        'log { source { wildcard-file(base-dir("/var/log/containers") filename-pattern("app-*_shop_*.log")); };\n'
        'destination { kafka-c(bootstrap-servers("kafka:9092") topic("logs")); }; };\n'
    )
    with pytest.raises(Refused, match="--writer-namespace shop; otherwise let it read /var/log"):
        prepared(load_experiment("cascade", [f"workload.deployment={config}"]))
