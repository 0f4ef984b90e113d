"""Looks up a container's variables, and gives the lab's values to those that are missing or hold a credential."""

import functools
import re
import secrets
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from lab.logs.deployment import Object
from lab.logs.formats.reader import ADDRESS_ROLES, Role, role_at
from lab.logs.formats.text import Text, mistake
from lab.logs.inputs.container import Container, Key
from lab.logs.inputs.credentials import CREDENTIAL_NAME
from lab.logs.inputs.draft import dns_label

LAB_BROKER_HOST = "kafka.lab.svc.cluster.local"
LAB_BROKER = f"{LAB_BROKER_HOST}:9092"
STATE_FOLDER = "/var/lib/shipper"
POD_LOGS, POD_LOG_LINKS = "/var/log/pods/*_app-*/app/*.log", "app-*_*_app-*.log"
"""These match the logs of the lab's pods in any namespace. The second is for the names in /var/log/containers."""
KNOWN_AT_RUN_TIME = "*"
"""This stands for a value that differs between pods, so it is a wildcard in topics and paths."""
_STAND_IN_BROKER = "kafka.stand-in.test:9092"
"""A broker from a variable may need TLS or SASL, so it gets a name of its own, apart from the lab's plain listener."""
_VALUE_BY_ROLE: Mapping[Role, str] = {
    "brokers": _STAND_IN_BROKER,
    "port": "8080",
    "user": "lab-shipper",
    "mechanism": "PLAIN",  # With Kafka 4, SCRAM needs librdkafka 2.6.1 or later.
    "protocol": "SASL_SSL",
    "logs": POD_LOGS,
    "log_folder": "/var/log/containers",
}
_ANY_TEXT, _ANY_FOLDER = "lab", "/tmp"
_VALUE_BY_NAME = {
    "PORT$": "9092",
    "LEVEL$": "info",
    "(DIR|PATH)$": _ANY_FOLDER,
    "(URL|URI|ENDPOINT)$": "http://stand-in.test:9092",
    "HOSTS?$": "stand-in.test",
}
_FIELD_BY_NAME = {
    "(HOST|NODE)_IP$": "status.hostIP",
    "POD_IP$": "status.podIP",
    "NODE(_?NAME)?$": "spec.nodeName",
    "POD_?NAME$": "metadata.name",
    "POD_NAMESPACE$": "metadata.namespace",
}
_TUNING_NAME = re.compile(r"(?i)(?:^|_)(?:FLUSH|LIMIT|SIZE|TIMEOUT|INTERVAL|RETRY|RETRIES|ACKS|COMPRESSION|BYTES|MAX|MIB)(?:_|$)")
_SET_BY_RUNTIME = re.compile(r"HOSTNAME|HOME|PATH|KUBERNETES_(?:SERVICE_|PORT).*|SPLUNK_MEMORY_LIMIT_MIB")
"""The container runtime sets these, and Splunk's build of the Collector computes the last one."""
_REPLACED_IN_SECRETS: tuple[Role, ...] = ("brokers", "topic", "name_part", "user", "password", "pem", *ADDRESS_ROLES)
"""The plan shows addresses and topics, so those from a Secret are replaced like credentials."""
_REFERENCES = {"secretKeyRef": "Secret", "configMapKeyRef": "ConfigMap", "secretRef": "Secret", "configMapRef": "ConfigMap"}


@functools.cache
def lab_password() -> str:
    """Return the password that stands in for the user's. It is the same throughout one process."""
    return secrets.token_hex(12)


@dataclass(frozen=True, slots=True, repr=False)
class Choice:
    """Holds the value that the lab gives to a variable. `key` is where the container reads it, and `pod_field` replaces a fixed value."""

    name: Text
    role: Role
    value: str
    key: Key | None = None
    pod_field: str = ""


@dataclass(slots=True, repr=False)
class ContainerVariables:
    """Answers a config's questions about variables. The objects stay unchanged until `apply`."""

    container: Container
    chosen: dict[str, Choice] = field(default_factory=dict)
    chosen_files: dict[str, Choice] = field(default_factory=dict)
    used: set[str] = field(default_factory=set)
    public_values: set[str] = field(default_factory=set)
    replaced_passwords: set[str] = field(default_factory=set)
    _entries: dict[str, tuple[str | None, Key | None]] | None = None

    def get(self, name: Text, role: Role, default: str | None) -> str:
        """Return a variable's value, and choose one if it is missing or is a credential in a Secret."""
        self.used.add(name)
        if name in self.chosen:
            return self.chosen[name].value
        value, key = self._defined().get(name, (None, None))
        if value is None and key is None and (default is not None or _SET_BY_RUNTIME.fullmatch(name)):
            return KNOWN_AT_RUN_TIME if default is None else default
        if value is None and key is None and not role and name.endswith("_FILE"):  # A made-up path would be worse than none.
            return ""
        if value is None and default is not None and role == "tuning":
            self.chosen[name] = Choice(name, role, default, key)
        elif value is None or (key and key.kind == "Secret" and role in _REPLACED_IN_SECRETS):
            self.chosen[name] = self._choose(name, role, key)
            if role == "password" and value and len(value) > 3:  # A shorter one is a placeholder, and hiding it would garble all output.
                self.replaced_passwords.add(value)
        else:
            if role in ("mechanism", "protocol"):
                self.public_values.add(value)
            return value if key else self.expand(value, role, name)
        return self.chosen[name].value

    def expand(self, text: str, role: Role = "", within: str = "") -> str:
        """Expand `$(NAME)` as Kubernetes does: in arguments for all variables, and in a variable for those before it."""
        names = list(self._defined())
        known = names[: names.index(within)] if within else names

        def value(match: re.Match[str]) -> str:
            return (
                self.get(Text(match[1]), role_at(match, role) if role in ADDRESS_ROLES else role, None) if match[1] in known else match[0]
            )

        return re.sub(r"\$\((\w+)\)", value, text)

    def values(self, *, from_secrets: bool) -> dict[str, str]:
        """Return the variables that have a value in the input, either from Secrets or from elsewhere."""
        defined = self._defined().items()
        return {name: value for name, (value, key) in defined if value is not None and bool(key and key.kind == "Secret") == from_secrets}

    def is_unset(self, name: str) -> bool:
        """Return whether neither the input nor the container runtime gives a variable a value."""
        return self._defined().get(name, (None, None))[0] is None and not _SET_BY_RUNTIME.fullmatch(name)

    def missing(self) -> list[str]:
        """Return the variables that come from a Secret or a ConfigMap, or a key of one, that the input lacks."""
        return [name for name, (value, _) in self._defined().items() if value is None]

    def guessed(self) -> set[str]:
        """Return the variables whose chosen value fits no particular use."""
        return {name for name, choice in self.chosen.items() if not choice.role and choice.value in (_ANY_TEXT, _ANY_FOLDER)}

    def give(self, name: Text, value: str) -> None:
        """Choose this value for an unset variable."""
        self.chosen[name] = Choice(name, "url", value, self._defined().get(name, (None, None))[1])

    def how_to_set(self, *names: str) -> str:
        """Return the advice for giving these variables a value."""
        return "set it in the chart's values" if self.container.draft.kind == "chart" else " ".join(f"--set {name}=VALUE" for name in names)

    def file_content(self, path: Text, role: Role) -> str:
        """Return the content of a file that a config uses like a variable, and choose one as for a variable."""
        if path not in self.chosen_files:
            found, key = self.container.find(path), self.container.keys().get(path)
            if found and key and not (key.kind == "Secret" and role in _REPLACED_IN_SECRETS):
                return found[0].text.strip()
            if not role and not CREDENTIAL_NAME.search(path):
                return KNOWN_AT_RUN_TIME
            self.chosen_files[path] = self._choose(path, role, key)
        return self.chosen_files[path].value

    def apply(self) -> None:
        """Write the chosen values into the objects, also for the variables that the config does not use but Kubernetes requires."""
        for name, (value, key) in self._defined().items():
            if value is None and key and name not in self.chosen:
                self.chosen[name] = self._choose(Text(name, f"the variables of the container {self.container.spec['name']}"), "", key)
        draft, added = self.container.draft, []
        for name, choice in self.chosen.items():
            origin = f" from the {choice.key.kind} {choice.key.name}" if choice.key else ""
            draft.substitutions.append(f"The variable {name}{origin} gets {_describe(choice)}.")
            if choice.key:
                self.container.store(choice.key, choice.value)
            else:
                added.append({"name": str(name), **self._source(choice)})
        kept = [entry for entry in self.container.spec.get("env", ()) if all(entry["name"] != new["name"] for new in added)]
        self.container.spec["env"] = [*added, *kept]
        for path, choice in self.chosen_files.items():
            self.container.provide_file(str(path), choice.value)
            draft.substitutions.append(f"The file {path} gets {_describe(choice)}.")

    def _source(self, choice: Choice) -> Object:
        if choice.pod_field:
            return {"valueFrom": {"fieldRef": {"fieldPath": choice.pod_field}}}
        if choice.value != lab_password() and choice.role != "pem":
            return {"value": choice.value}
        key = Key("Secret", self.container.draft.own_secret, str(choice.name))
        self.container.store(key, choice.value)
        return {"valueFrom": {"secretKeyRef": {"name": key.name, "key": key.key}}}

    def _choose(self, name: Text, role: Role, key: Key | None) -> Choice:
        upper = name.upper()
        if role == "password" or (not role and CREDENTIAL_NAME.search(name)):
            return Choice(name, "password", lab_password(), key)
        if role == "tuning" or (not role and _TUNING_NAME.search(name)):
            cause = f"the variable {name} is not set, and its value may decide whether lines are lost"
            raise mistake(name, cause, f"give it the value that it has in production: {self.how_to_set(name)}")
        host = f"{dns_label(name)}.stand-in.test"  # Each variable gets its own host, so that its output is counted by itself.
        by_role = {
            **_VALUE_BY_ROLE,
            "host": host,
            "url": f"https://{host}:443",
            "loki_url": f"https://{host}:443/loki/api/v1/push",
            "otlp_url": f"https://{host}:443/v1/logs",
            "topic": f"logs-{self.container.draft.name}",
            "state": f"{STATE_FOLDER}/{name.lower()}",
            "file": f"/etc/lab-shipper-tls/{name.lower()}",
            "pem": f"-----BEGIN STAND-IN {upper}-----",
        }
        if role in by_role:
            return Choice(name, role, by_role[role], key)
        if not key and (pod_field := next((path for part, path in _FIELD_BY_NAME.items() if re.search(part, upper)), "")):
            return Choice(name, role, KNOWN_AT_RUN_TIME, None, pod_field)
        return Choice(name, role, next((value for part, value in _VALUE_BY_NAME.items() if re.search(part, upper)), _ANY_TEXT), key)

    def _defined(self) -> dict[str, tuple[str | None, Key | None]]:
        """Return each variable's value and its origin, in the order in which Kubernetes defines them. A missing value is None."""
        if self._entries is None:
            self._entries = {}
            for name, value, key in self._definitions():
                self._entries.pop(name, None)
                self._entries[name] = value, key
        return self._entries

    def _definitions(self) -> Iterator[tuple[str, str | None, Key | None]]:
        for source in self.container.spec.get("envFrom", ()):
            for kind, reference in references(source):
                for key, text in self.container.entries(kind, reference["name"]).items():
                    yield source.get("prefix", "") + key, text, Key(kind, reference["name"], key)
        for entry in self.container.spec.get("env", ()):
            for kind, reference in references(entry.get("valueFrom", {})):
                value = self.container.entries(kind, reference["name"]).get(reference["key"])
                if value is not None or not reference.get("optional"):
                    yield entry["name"], value, Key(kind, reference["name"], reference["key"])
                break
            else:
                yield entry["name"], KNOWN_AT_RUN_TIME if entry.get("valueFrom") else entry.get("value", ""), None


def references(source: Object) -> Iterator[tuple[str, Object]]:
    """Yield the kind and the reference of the Secret or ConfigMap that an entry of `envFrom` or a `valueFrom` names."""
    yield from ((kind, source[name]) for name, kind in _REFERENCES.items() if name in source)


def _describe(choice: Choice) -> str:
    if choice.pod_field:
        return f"the pod's {choice.pod_field}"
    return {"password": "a password of the lab", "pem": "PEM text of the lab"}.get(choice.role, f"the value {choice.value}")
