import subprocess
from dataclasses import replace

import pytest
from ruamel.yaml import YAML

from lab.core.errors import Refused
from lab.core.paths import project
from lab.deployments.deployment import (
    BrokerAddress,
    BrokerCertificate,
    Deployment,
    Login,
    ShipperWorkload,
)
from lab.deployments.destinations.kafka import listeners
from lab.deployments.destinations.routes import service_of
from lab.deployments.install import require_compatible
from lab.faults.partition_broker import BROKER_PORTS

SCRAM = Login("SCRAM-SHA-512", "agent", "first")


def deployment(name, *brokers, **fields):
    workload = ShipperWorkload("DaemonSet", name, name, "shipper", {})
    certificate = BrokerCertificate("CA", f"certificate of {name}", "KEY")
    return replace(
        Deployment(
            name,
            "config",
            "fluent-bit",
            (),
            workload,
            (),
            brokers,
            ("logs",),
            "0",
            certificate=certificate,
        ),
        **fields,
    )


def test_the_names_of_one_cluster_share_a_listener_that_advertises_the_first():
    brokers = [
        BrokerAddress(host, 9093, "SASL_SSL", SCRAM)
        for host in ("A.events.svc.", "b.events.svc", "10.0.0.7")
    ]
    plan = listeners.plan_brokers([deployment("one", *brokers)])
    assert [listener.advertised for listener in plan.listeners.values()] == ["a.events.svc:9093"]
    services = [service_of(route, 0)["spec"] for route in plan.routes]
    assert [spec.get("externalIPs") for spec in services] == [None, None, ["10.0.0.7"]]
    assert {(port["port"], port["targetPort"]) for spec in services for port in spec["ports"]} == {
        (9093, *plan.listeners)
    }


def test_deployments_use_the_same_name_and_port_with_their_own_security():
    plain, tls = BrokerAddress("kafka", 9092), BrokerAddress("kafka", 9092, "SSL")
    plan = listeners.plan_brokers(
        [deployment("a", plain), deployment("b", tls), deployment("c", tls), deployment("d", plain)]
    )
    reached = {route.deployment: plan.listeners[route.ports[9092]] for route in plan.routes}
    assert (reached["a"].protocol, reached["c"].certificate.certificate, len(plan.listeners)) == (
        "PLAINTEXT",
        "certificate of c",
        3,
    )


def test_the_secret_extends_the_lists_of_the_labs_own_config(tmp_path):
    plan = listeners.plan_brokers(
        [deployment("one", BrokerAddress("events", 9093, "SSL", client_certificate=True))]
    )
    files = listeners.secret_files(plan)
    config = YAML(typ="safe").load(project() / "manifests/core/kafka-config.yaml")["data"][
        "server.properties"
    ]
    text = subprocess.run(
        ["sed", files["append.sed"]],
        input=config,
        capture_output=True,
        text=True,
        check=True,
        cwd=tmp_path,
    ).stdout
    added = [
        new.removeprefix(old)
        for old, new in zip(config.splitlines(), text.splitlines(), strict=True)
        if old != new
    ]
    assert added == [",SHIPPER9100://:9100", ",SHIPPER9100://events:9093", ",SHIPPER9100:SSL"]
    assert "listener.name.shipper9100.ssl.client.auth=required\n" in files["listeners.properties"]


def test_a_password_cannot_end_its_string_or_its_property():
    login = Login("PLAIN", "me@team", 'a"\nlisteners=ä\\')
    plan = listeners.plan_brokers(
        [deployment("one", BrokerAddress("events", 9092, "SASL_PLAINTEXT", login))]
    )
    _, _, jaas = listeners.secret_files(plan)["listeners.properties"].splitlines()
    assert (
        jaas.encode("ascii")
        .decode("unicode_escape")
        .endswith(r'required "user_me@team"="a\"\nlisteners=ä\\";')
    )


def test_a_partition_cuts_all_listeners():
    assert f"{listeners.LISTENER_PORTS[0]}:{listeners.LISTENER_PORTS[-1]}" in BROKER_PORTS


@pytest.mark.parametrize(
    ("deployments", "cause"),
    [
        ([deployment("a", BrokerAddress("127.0.0.1", 9092))], "do not leave the pod"),
        ([deployment("a", BrokerAddress("[2001:db8::1]", 9092))], "only IPv4"),
        ([deployment("a", BrokerAddress("a|b", 9092))], "only letters"),
        (
            [
                deployment("a", BrokerAddress("10.0.0.7", 1)),
                deployment("b", BrokerAddress("10.0.0.7", 1, "SSL")),
            ],
            "different security",
        ),
        (
            [
                deployment(
                    "a",
                    *(
                        BrokerAddress(host, 1, "SASL_SSL", replace(SCRAM, password=host))
                        for host in "xy"
                    ),
                )
            ],
            "two different",
        ),
        (
            [deployment(name, state_paths=("/var/lib/state",)) for name in "ab"],
            "both have the state path /var/lib/state",
        ),
        ([deployment("a"), deployment("a")], "both have the name a"),
    ],
)
def test_what_cannot_be_installed_is_refused_without_a_cluster(deployments, cause):
    with pytest.raises(Refused, match=cause):
        require_compatible(deployments)
