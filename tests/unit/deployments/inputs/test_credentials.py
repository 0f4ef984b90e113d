"""Tests that the secrets in an input are hidden in a shipper's log and in the stored command."""

import shlex

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.credentials import inline_credentials
from lab.experiments.shipper import ShipperInput
from lab.shippers.planning.request import ShipperRequest
from tests.support.shipper_inputs import load, manifests

SECRET = "pl4nted.Zq-81"
CLASSIC = "[INPUT]\n Name tail\n Path /var/log/containers/*.log\n[OUTPUT]\n Name kafka\n Brokers b.example\n[OUTPUT]\n Name http\n "


@pytest.mark.parametrize(
    "setting",
    [
        "Header Authorization Bearer {}",
        "header authorization Splunk {}",
        "Header Authorization {}",
        "Cloud_Auth elastic:{}",
    ],
)
def test_secret_in_a_config_is_hidden(tmp_path, setting):
    deployment = load(tmp_path, {"agent.conf": CLASSIC + setting.format(SECRET)})
    assert deployment.redact(f"401 for Bearer {SECRET}") == "401 for Bearer ***"


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("LICENSE_KEY", "{}"),
        ("OTLP_HEADERS", "team=a,Authorization=Bearer {}"),
        ("AUTHORIZATION", "Basic {}"),
    ],
)
def test_secret_in_a_variable_is_hidden(tmp_path, name, value):
    objects = manifests(container={"env": [{"name": name, "value": value.format(SECRET)}]})
    assert load(tmp_path, {"agent.yaml": objects}).redact(SECRET) == "***"


def test_key_of_a_mapping_is_no_secret():
    assert list(inline_credentials("- {name: ca, secret: {secretName: root}}")) == []
    assert list(inline_credentials(f"secret: {{password: {SECRET}}}")) == [SECRET]
    assert list(inline_credentials("password: {a:b")) == ["{a:b", "b"]


def test_scheme_before_a_variable_is_no_secret():
    assert list(inline_credentials("Header Authorization Bearer ${TOKEN}")) == []


@pytest.mark.parametrize(
    ("source", "stored"),
    [
        (
            {"path": "chart", "set_values": [rf"kafka.password=a\,{SECRET}"]},
            ["chart", "--set", "kafka.password=***"],
        ),
        (
            {"path": "chart", "set_values": [f"replicas=1,unused={SECRET}"]},
            ["chart", "--set", "replicas=***"],
        ),
        (
            {"path": f"https://me:{SECRET}@charts.example/a.tgz"},
            ["https://me:***@charts.example/a.tgz"],
        ),
    ],
)
def test_stored_command_has_no_value_of_set(source, stored):
    assert shlex.split(ShipperRequest([ShipperInput(**source)]).command()) == [
        "lab",
        "shipper",
        "test",
        *stored,
    ]


@settings(max_examples=100, derandomize=True, deadline=None)
@given(
    st.lists(
        st.sampled_from(
            ["Authorization", "Bearer", "cloud_auth", " ", ":", "=", '"', "abcdefgh", "\n"]
        )
    ).map("".join)
)
def test_every_credential_is_a_part_of_the_text(text):
    assert all(value and value in text for value in inline_credentials(text))
