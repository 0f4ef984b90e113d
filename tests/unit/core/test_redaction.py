"""Tests that a secret is hidden whatever its length, and that what is hidden does not give it away."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.redaction import redact, redact_argument, redact_log

VALUES = [
    "password: {}",
    "  auth: {} # a comment",
    '{{"login": "{}", "port": 80}}',
    "    HTTP_Passwd {}",
    "    Header X-Auth {}",
    "rdkafka.sasl.password {}",
    "Header Authorization Bearer {}",
    'password("{}")',
    "password => {}",
    "--set PASSWORD={} --quick",
    "https://me:{}@host/push",
    "https://{}@host/push",
    "https://host/push?token={}&a=b",
    "      {}",
]
PLAN = """\
Images       docker.elastic.co/beats/filebeat:9.1.0, fluent/fluent-bit:5.1.1
Brokers      kafka:9092 (SASL_SSL, PLAIN)
Outputs      es.example:9200 (bulk API, TLS, password), hec.example:8088 (HEC token)
Substituted  The key password of the Secret elastic gets a password of the lab.
lab shipper test ./chart --quick
    Name kafka
  - name: kafka
    password: ${PASSWORD}
"""


@pytest.mark.parametrize("hide", [redact, redact_log])
@pytest.mark.parametrize("secret", ["z", "zqxj", "7Zq!", "4711", "elastic", "long-S3cret"])
def test_a_value_is_hidden_whatever_its_length(hide, secret):
    for line in VALUES:
        assert hide(f"a\n{line.format(secret)}\nb", [secret]) == f"a\n{line.format('***')}\nb"


@pytest.mark.parametrize(
    "secret", ["password", "elastic", "kafka", "fluent-bit", "test", "token", "9092", "a", "1"]
)
def test_an_ordinary_word_is_not_given_away(secret):
    assert redact(PLAN, [secret]) == PLAN


@pytest.mark.parametrize(
    ("secret", "log", "shown"),
    [
        ("zqxj", "cannot log in with zqxj, retrying", "cannot log in with ***, retrying"),
        ("elastic", "github.com/elastic/beats me:elastic", "github.com/elastic/beats me:***"),
        ("password", "wrong password: password", "wrong password: ***"),
        ("ab12", "sha 77ab12cd, with ab12.", "sha 77ab12cd, with ***."),
    ],
)
def test_a_log_may_have_a_password_in_a_sentence(secret, log, shown):
    assert redact_log(log, [secret]) == shown


@settings(max_examples=100, derandomize=True, deadline=None)
@given(st.text(min_size=1))
def test_no_part_of_a_password_stays_in_an_argument(password):
    for start in ("workload.deployment.set_values=", "one: kafka.password="):
        assert redact_argument(start + password) == f"{start}***"


def test_an_argument_without_a_password_stays():
    for argument in ("workload.pods=40", "--pull-secret", "https://example.com:8443/chart.tgz"):
        assert redact_argument(argument) == argument
