"""A config file runs in a DaemonSet with the files, variables and folders that it expects."""

import re

import pytest

from lab.core.errors import Refused
from lab.deployments.inputs.sources.by_path import stock_configs
from lab.deployments.inputs.sources.config import inspect_config
from lab.deployments.load import load_deployment
from lab.deployments.plan import plan_lines
from lab.experiments.shipper import ShipperInput
from tests.support.shipper_inputs import (
    PASSWORD,
    files_of,
    find,
    fluent_bit,
    host_mounts_of,
    load,
    pod_of,
    refusal,
    sasl,
    variables_of,
    write,
)

SPLIT = {
    "agent/main.conf": "[SERVICE]\n  Parsers_File /fluent-bit/etc/parsers.conf\n@INCLUDE parts/*.conf\n@INCLUDE ../common/out.conf\n",
    "agent/parts/in.conf": "[INPUT]\n  Name tail\n  Path /var/log/containers/*.log\n  DB /var/log/offsets.db\n",
    "agent/parts/lua.conf": "[FILTER]\n  Name lua\n  Script /scripts/tag.lua\n",
    "agent/scripts/tag.lua": 'function tag(t, s, r) if r.x == os.getenv("REGION") then return -1 end end\n',
    "agent/notes.txt": "This file is not a part of the config.\n",
    "common/out.conf": "[OUTPUT]\n  Name kafka\n  Brokers kafka.${STAGE}.example\n  Topics logs.${STAGE}\n",
}


def test_included_files_are_mounted_where_the_config_looks_for_them(tmp_path):
    deployment = load(tmp_path, SPLIT)
    assert files_of(deployment) == {
        "/fluent-bit/etc/fluent-bit.conf": SPLIT["agent/main.conf"],
        "/fluent-bit/etc/parts/in.conf": SPLIT["agent/parts/in.conf"],
        "/fluent-bit/etc/parts/lua.conf": SPLIT["agent/parts/lua.conf"],
        "/fluent-bit/common/out.conf": SPLIT["common/out.conf"],
        "/scripts/tag.lua": SPLIT["agent/scripts/tag.lua"],
    }
    assert {"REGION": "lab", "STAGE": "lab"}.items() <= variables_of(deployment).items()
    assert (deployment.brokers[0].host, deployment.topic_names) == (
        "kafka.lab.example",
        ("logs.lab",),
    )
    assert "filter lua" in deployment.filters[0]


def test_state_next_to_the_logs_is_kept_apart_from_the_node_s_own_folder(tmp_path):
    deployment = load(tmp_path, SPLIT)
    mounts = host_mounts_of(deployment)
    assert (mounts["/var/log"], mounts["/var/log/pods"]) == (
        "/var/lib/lab-shippers/main/var/log",
        "/var/log/pods",
    )
    assert all(path.startswith("/var/lib/lab-shippers/main/") for path in deployment.state_paths)


def test_digest_changes_only_with_the_files_that_the_config_uses(tmp_path):
    digest = load(tmp_path, SPLIT).digest
    assert load(tmp_path, SPLIT | {"agent/notes.txt": "edited"}).digest == digest
    assert load(tmp_path, SPLIT | {"agent/scripts/tag.lua": "-- edited"}).digest != digest
    assert load(tmp_path, SPLIT, set_values=["STAGE=prod"]).digest != digest


def test_set_gives_a_variable_its_value(tmp_path):
    deployment = load(tmp_path, SPLIT, set_values=["STAGE=prod"])
    assert (variables_of(deployment)["STAGE"], deployment.topic_names) == ("prod", ("logs.prod",))


def test_folder_stands_for_its_main_config(tmp_path):
    write(tmp_path, SPLIT)
    assert load_deployment(ShipperInput(path=str(tmp_path / "agent"))).topic_names == ("logs.lab",)


def test_missing_login_gets_the_values_that_the_broker_accepts(tmp_path):
    deployment = load(tmp_path, {"main.yaml": fluent_bit(sasl(), brokers="${BOOTSTRAP}")})
    [broker], variables = deployment.brokers, variables_of(deployment)
    assert (variables["LOGIN"], variables["PASSWORD"]) == (broker.login.user, broker.login.password)
    assert variables["BOOTSTRAP"] == f"{broker.host}:{broker.port}"
    assert broker.login.password not in str(pod_of(deployment)) + "".join(plan_lines(deployment))


def test_password_file_of_the_collector_is_never_read_from_disk(tmp_path):
    config = """
receivers: {filelog: {include: [/var/log/pods/*/*/*.log]}}
exporters: {kafka: {brokers: [b:1], auth: {sasl: {mechanism: PLAIN, username: u, password: "${file:/secrets/kafka}"}}}}
service: {pipelines: {logs: {receivers: [filelog], exporters: [kafka]}}}
"""
    deployment = load(tmp_path, {"main.yaml": config, "secrets/kafka": PASSWORD})
    assert (
        files_of(deployment)["/secrets/kafka"] == deployment.brokers[0].login.password != PASSWORD
    )


def test_misspelt_variable_of_the_lab_is_refused(tmp_path):
    error = refusal(
        tmp_path, {"main.yaml": fluent_bit(tail="path: ${LOG_FILE}", brokers="${KAFKA_BROKERS}")}
    )
    assert "main.yaml, line 7" in error
    assert "write KAFKA," in error


@pytest.mark.parametrize("name", [*stock_configs(), "filebeat-daemonset"])
def test_stock_shipper_gets_the_released_variables_and_a_topic_of_its_own(name):
    deployment = load_deployment(ShipperInput(path=name))
    variables = variables_of(deployment)
    assert {
        "KAFKA",
        "KAFKA_TOPIC",
        "LOG_FILE",
        "LOG_DIR",
        "LOG_PATTERN",
        "STATE_DIR",
        "POD_NAME",
        "NODE_NAME",
    } <= set(variables)
    assert deployment.topic_names == (variables["KAFKA_TOPIC"],) == (f"logs-{deployment.name}",)
    assert variables["CONFIG_FILE"] in files_of(deployment)
    assert host_mounts_of(deployment)[variables["STATE_DIR"]] in deployment.state_paths
    assert (
        find(deployment, "ClusterRoleBinding")["subjects"][0]["name"]
        == pod_of(deployment)["serviceAccountName"]
    )
    assert deployment.warnings == ()


@pytest.mark.parametrize(
    ("path", "folder"),
    [("/srv/logs/*.log", "/var/log/containers"), ("/srv/logs/*/*/*.log", "/var/log/pods")],
)
def test_other_folder_gets_the_pods_logs(tmp_path, path, folder):
    deployment = load(tmp_path, {"main.yaml": fluent_bit(tail=f"path: {path}")})
    assert host_mounts_of(deployment)["/srv/logs"] == folder
    assert any("is mounted at /srv/logs" in sentence for sentence in deployment.substitutions)


def test_path_that_selects_other_pods_is_replaced(tmp_path):
    deployment = load(
        tmp_path, {"main.yaml": fluent_bit(tail="path: /var/log/containers/*_shop_*.log")}
    )
    assert files_of(deployment)["/fluent-bit/etc/fluent-bit.yaml"] == fluent_bit(
        tail="path: /var/log/containers/app-*_*_app-*.log"
    )
    assert any("selects other pods" in sentence for sentence in deployment.substitutions)


@pytest.mark.parametrize(
    ("tail", "message"),
    [
        ("path: /var/log/nginx/access.log", "cannot put the logs of several pods"),
        ("path: /var/log/*.log", "cannot put the logs of several pods"),
        ("path: /var/lib/docker/containers/*/*.log", "nodes run containerd"),
        ("path: /var/log/containers/*.log\nexclude_path: '*_lab_*'", "it skips *_lab_*"),
        ("path: /var/log/containers/*.log\ndb: /tail.db", "directly in /, "),
    ],
)
def test_input_that_cannot_work_is_refused(tmp_path, tail, message):
    assert message in refusal(tmp_path, {"main.yaml": fluent_bit(tail=tail)})


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ("", "it is empty"),
        ("See the wiki.", "neither manifests nor a config"),
        (b"\x7fELF\x02\x01\x01\0\0", "not a text file"),
        ("pipeline: # café".encode("latin-1"), "line 1 is not UTF-8"),
        (
            "config:\n  outputs: |\n    [OUTPUT]\n        Name kafka\n",
            "values of a Helm chart, and the chart is missing",
        ),
    ],
)
def test_file_that_is_no_config_is_refused(tmp_path, content, message):
    assert message in refusal(tmp_path, {"mine.yaml": content})


def test_values_for_a_config_are_refused(tmp_path):
    files = {"main.yaml": fluent_bit(), "values.yaml": "image: mine"}
    assert "values files are for a Helm chart" in refusal(
        tmp_path, files, values=[str(tmp_path / "values.yaml")]
    )


def test_unknown_name_gets_a_suggestion():
    with pytest.raises(Refused, match=re.escape("did you mean filebeat?")):
        load_deployment(ShipperInput(path="filebeet"))


def test_inspection_lists_the_variables_that_are_not_given(tmp_path):
    write(tmp_path, SPLIT)
    inspected = inspect_config(tmp_path / "agent/main.conf", "", {"STAGE": "prod"})
    assert (inspected.settings.topics, inspected.unknown_variables) == (["logs.prod"], ("REGION",))
