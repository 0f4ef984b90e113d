"""Makes up a value for an environment variable that a config uses, but the input does not set.

The value fits the variable's *role*, which is what the config uses it for: the role `brokers` gives
`kafka.stand-in.test:9092`. If the role is unknown (""), the name decides: LOG_LEVEL gets `info`.
"""

import functools
import re
import secrets
from collections.abc import Mapping
from dataclasses import dataclass

from lab.core.redaction import CREDENTIAL_NAME
from lab.deployments.formats.roles import Role
from lab.deployments.formats.text import Text
from lab.deployments.inputs.objects.draft import Key, dns_label

LAB_BROKER_HOST = "kafka.lab.svc.cluster.local"
LAB_BROKER = f"{LAB_BROKER_HOST}:9092"
"""This is Kafka's plain listener. The made-up names below stand-in.test lead to the same Kafka."""
STATE_FOLDER = "/var/lib/shipper"
POD_LOGS = "/var/log/pods/*_app-*/app/*.log"
"""This matches the logs of the lab's pods in any namespace."""
POD_LOG_LINKS = "app-*_*_app-*.log"
"""This matches the names of the links to those logs in /var/log/containers."""
KNOWN_AT_RUN_TIME = "*"
"""This stands for a value that differs between pods, so it is a wildcard in topics and paths."""

_ANY_TEXT = "lab"
_ANY_FOLDER = "/tmp"

# The keys are regular expressions for the upper-case name. The first that matches wins.
_VALUE_BY_NAME = {
    "PORT$": "9092",
    "LEVEL$": "info",
    "(DIR|PATH)$": _ANY_FOLDER,
    "(URL|URI|ENDPOINT)$": "http://stand-in.test:9092",
    "HOSTS?$": "stand-in.test",
}
_POD_FIELD_BY_NAME = {
    "(HOST|NODE)_IP$": "status.hostIP",
    "POD_IP$": "status.podIP",
    "NODE(_?NAME)?$": "spec.nodeName",
    "POD_?NAME$": "metadata.name",
    "POD_NAMESPACE$": "metadata.namespace",
}
_TUNING_NAME = re.compile(
    r"(?i)(?:^|_)"
    r"(?:FLUSH|LIMIT|SIZE|TIMEOUT|INTERVAL|RETRY|RETRIES|ACKS|COMPRESSION|BYTES|MAX|MIB)(?:_|$)"
)


@dataclass(frozen=True, slots=True, repr=False)
class VariableChoice:
    """Holds the value that the lab gives to a variable, or to a file that is used like one."""

    name: Text
    role: Role
    value: str
    key: Key | None = None  # The entry of a Secret or a ConfigMap that must get the value.
    pod_field: str = ""  # Such as `spec.nodeName`. It takes the place of a fixed value.

    @property
    def is_guess(self) -> bool:
        """Return whether the value is a filler for a variable whose role is unknown."""
        return not self.role and self.value in (_ANY_TEXT, _ANY_FOLDER)

    def describe(self) -> str:
        """Return the value in words for the user, which never reveal a credential."""
        if self.pod_field:
            return f"the pod's {self.pod_field}"
        if self.role == "password":
            return "a password of the lab"
        if self.role == "pem":
            return "PEM text of the lab"
        return f"the value {self.value}"


@functools.cache
def lab_password() -> str:
    """Return the password that stands in for the user's. It is the same throughout one process."""
    return secrets.token_hex(12)


def is_tuning(name: str, role: Role) -> bool:
    """Return whether a variable such as BUFFER_SIZE affects loss, and so must not be made up."""
    if role:
        return role == "tuning"
    return bool(_TUNING_NAME.search(name)) and not CREDENTIAL_NAME.search(name)


def choose_value(name: Text, role: Role, key: Key | None, shipper: str) -> VariableChoice:
    """Make up a value for a variable, which the container may read from a Secret's `key`.

    The first of these applies: a password, the role's value, a field of the pod, a value that fits
    the name, and a filler word.
    """
    if role == "password" or (not role and CREDENTIAL_NAME.search(name)):
        return VariableChoice(name, role="password", value=lab_password(), key=key)
    if value := _value_for_role(name, role, shipper):
        return VariableChoice(name, role, value, key=key)

    pod_field = _look_up_by_name(_POD_FIELD_BY_NAME, name)
    if pod_field and key is None:  # A Secret or a ConfigMap cannot hold a value for each pod.
        return VariableChoice(name, role, KNOWN_AT_RUN_TIME, pod_field=pod_field)

    value = _look_up_by_name(_VALUE_BY_NAME, name) or _ANY_TEXT
    return VariableChoice(name, role, value, key=key)


def _value_for_role(name: str, role: Role, shipper: str) -> str | None:
    # Each variable gets its own host, so that its output is counted by itself.
    host = f"{dns_label(name)}.stand-in.test"
    value_by_role = {
        # The broker may need TLS or SASL, so its name differs from the lab's plain listener.
        "brokers": "kafka.stand-in.test:9092",
        "topic": f"logs-{shipper}",
        "user": "lab-shipper",
        "mechanism": "PLAIN",  # With Kafka 4, SCRAM needs librdkafka 2.6.1 or later.
        "protocol": "SASL_SSL",
        "host": host,
        "port": "8080",
        "url": f"https://{host}:443",
        "loki_url": f"https://{host}:443/loki/api/v1/push",
        "otlp_url": f"https://{host}:443/v1/logs",
        "logs": POD_LOGS,
        "log_folder": "/var/log/containers",
        "state": f"{STATE_FOLDER}/{name.lower()}",
        "file": f"/etc/lab-shipper-tls/{name.lower()}",
        # `certificates.py` later replaces this marker by a real certificate or key.
        "pem": f"-----BEGIN STAND-IN {name.upper()}-----",
    }
    return value_by_role.get(role)


def _look_up_by_name(table: Mapping[str, str], name: str) -> str | None:
    """Return the value of the first pattern in a table that matches a variable's name."""
    for pattern, value in table.items():
        if re.search(pattern, name.upper()):
            return value
    return None
