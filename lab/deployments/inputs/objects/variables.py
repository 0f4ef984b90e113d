"""Looks up a container's environment variables, and supplies the missing ones.

While a config is read, its parser asks for each variable and names its *role*, which is what the
config uses it for, such as `brokers`, or "" if that is unknown. If the variable is unset, or is a
credential or an address from a Secret, the parser gets a made-up value instead.
`ContainerVariables.apply` later writes these choices into the Kubernetes objects.

A `Text` is a string that knows its file and line, for error messages. A `Key` names one entry of a
Secret or a ConfigMap.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from lab.core.redaction import CREDENTIAL_NAME
from lab.deployments.formats.roles import ADDRESS_ROLES, Role, role_at
from lab.deployments.formats.text import Text, mistake
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.draft import Key
from lab.deployments.inputs.objects.stand_in_values import (
    KNOWN_AT_RUN_TIME,
    VariableChoice,
    choose_value,
    is_tuning,
    lab_password,
)
from lab.logs.pod_specs import Object

_SET_BY_RUNTIME = re.compile(
    r"HOSTNAME|HOME|PATH|KUBERNETES_(?:SERVICE_|PORT).*|SPLUNK_MEMORY_LIMIT_MIB"
)
"""The container runtime sets these, and Splunk's build of the Collector computes the last one."""

_REPLACED_IN_SECRETS = {"brokers", "topic", "name_part", "user", "password", "pem", *ADDRESS_ROLES}
"""Reports show addresses and topics, so those from a Secret are replaced like credentials."""
_KIND_BY_REFERENCE = {
    "secretKeyRef": "Secret",
    "configMapKeyRef": "ConfigMap",
    "secretRef": "Secret",
    "configMapRef": "ConfigMap",
}


class _Definition(NamedTuple):
    """Holds a variable's value, which is None if the input lacks it, and the key that it reads."""

    value: str | None = None
    key: Key | None = None


@dataclass(slots=True, repr=False)
class DeclaredVariables:
    """Shows the variables that a container's `env` and `envFrom` declare. It changes nothing."""

    container: Container
    _cached_definitions: dict[str, _Definition] | None = field(default=None, init=False)

    def plain_values(self) -> dict[str, str]:
        """Return the values that the input has, except those from Secrets."""
        return {name: value for name, value, key in self._values() if not _is_in_secret(key)}

    def values_from_secrets(self) -> dict[str, str]:
        return {name: value for name, value, key in self._values() if _is_in_secret(key)}

    def all_values(self) -> dict[str, str]:
        return self.plain_values() | self.values_from_secrets()

    def is_unset(self, name: str) -> bool:
        """Return whether neither the input nor the container runtime gives a variable a value."""
        return self._definition_of(name).value is None and not _SET_BY_RUNTIME.fullmatch(name)

    def with_broken_reference(self) -> list[str]:
        """Return the variables that read a Secret, a ConfigMap or a key that the input lacks."""
        return [name for name, (value, _) in self._definitions().items() if value is None]

    def how_to_set(self, *names: str) -> str:
        if self.container.draft.kind == "chart":
            return "set it in the chart's values"
        return " ".join(f"--set {name}=VALUE" for name in names)

    def _values(self) -> list[tuple[str, str, Key | None]]:
        definitions = self._definitions().items()
        return [(name, value, key) for name, (value, key) in definitions if value is not None]

    def _definition_of(self, name: str) -> _Definition:
        return self._definitions().get(name, _Definition())

    def _definitions(self) -> dict[str, _Definition]:
        """Return the container's variables in the order in which Kubernetes defines them."""
        if self._cached_definitions is None:
            definitions: dict[str, _Definition] = {}
            for name, definition in _declared_variables(self.container):
                definitions.pop(name, None)  # A repeated variable moves to the end.
                definitions[name] = definition
            self._cached_definitions = definitions
        return self._cached_definitions


@dataclass(slots=True, repr=False)
class ContainerVariables(DeclaredVariables):
    """Answers a parser's questions, and records the values that it makes up until `apply`."""

    chosen: dict[str, VariableChoice] = field(default_factory=dict)  # Made-up values, by name.
    chosen_files: dict[str, VariableChoice] = field(default_factory=dict)  # The same, by path.
    used: set[str] = field(default_factory=set)  # The variables that the config has asked for.
    public_values: set[str] = field(default_factory=set)  # Not hidden, even if from a Secret.
    replaced_passwords: set[str] = field(default_factory=set)  # Reports must still hide these.

    def get(self, name: Text, role: Role, default: str | None) -> str:
        """Return a variable's value, and note its use. A stand-in is remembered in `chosen`."""
        self.used.add(name)
        if name in self.chosen:
            return self.chosen[name].value

        value, key = self._definition_of(name)
        if value is None:
            return self._value_of_missing(name, role, default, key)

        if _is_in_secret(key) and role in _REPLACED_IN_SECRETS:
            return self._replace_secret(name, role, key, value)
        if role in ("mechanism", "protocol"):  # Reports name these, as in "SASL_SSL, PLAIN".
            self.public_values.add(value)

        # Kubernetes expands `$(NAME)` only in a literal value, not in one that is read from a key.
        return value if key else self.expand(value, role, within=name)

    def _replace_secret(self, name: Text, role: Role, key: Key | None, real_value: str) -> str:
        self.chosen[name] = self._choose(name, role, key)
        if role == "password":
            self.replaced_passwords.add(real_value)
        return self.chosen[name].value

    def expand(self, text: str, role: Role = "", within: str = "") -> str:
        """Expand `$(NAME)` as Kubernetes does, as in `--brokers=$(KAFKA_HOST):9092`.

        An argument sees all variables. The value of the variable `within` sees only earlier ones.
        """
        visible = list(self._definitions())
        if within:
            visible = visible[: visible.index(within)]

        def value_of(reference: re.Match[str]) -> str:
            name = reference[1]
            if name not in visible:
                return reference[0]
            role_of_part = role_at(reference, role) if role in ADDRESS_ROLES else role
            return self.get(Text(name), role_of_part, None)

        return re.sub(r"\$\((\w+)\)", value_of, text)

    def file_content(self, path: Text, role: Role) -> str:
        """Return the content of a file that a config uses like a variable, or choose one."""
        if path in self.chosen_files:
            return self.chosen_files[path].value

        files = self.container.find(path)
        key = self.container.keys_by_path().get(path)
        is_mounted = bool(files) and key is not None
        must_be_replaced = _is_in_secret(key) and role in _REPLACED_IN_SECRETS
        if is_mounted and not must_be_replaced:
            return files[0].text.strip()

        has_known_use = role or CREDENTIAL_NAME.search(path)
        if not has_known_use:
            return KNOWN_AT_RUN_TIME  # This wildcard leaves the content open.

        self.chosen_files[path] = self._choose(path, role, key)
        return self.chosen_files[path].value

    def guessed(self) -> set[str]:
        """Return the variables that got a filler word, because nothing told their use."""
        return {choice.name for choice in self.chosen.values() if choice.is_guess}

    def set_address(self, name: Text, address: str) -> None:
        self.chosen[name] = VariableChoice(name, "url", address, self._definition_of(name).key)

    def apply(self) -> None:
        """Write the chosen values into the objects, and tell the user about each."""
        container = self.container
        substitutions = container.draft.substitutions

        # Kubernetes requires each key that a variable reads, even if the config does not use it.
        for name, (value, key) in self._definitions().items():
            if value is None and key and name not in self.chosen:
                location = f"the variables of the container {container.spec['name']}"
                self.chosen[name] = self._choose(Text(name, location), "", key)

        added = {}
        for name, choice in self.chosen.items():
            origin = f" from the {choice.key.kind} {choice.key.name}" if choice.key else ""
            substitutions.append(f"The variable {name}{origin} gets {choice.describe()}.")
            if choice.key:
                container.store(choice.key, choice.value)
            else:
                added[name] = {"name": str(name), **self._supply_value(choice)}
        container.spec["env"] = [*added.values(), *container.env_without(*added)]

        for path, choice in self.chosen_files.items():
            container.provide_file(str(path), choice.value)
            substitutions.append(f"The file {path} gets {choice.describe()}.")

    def _supply_value(self, choice: VariableChoice) -> Object:
        """Return the `value` or `valueFrom` of a new variable. A credential goes into a Secret."""
        if choice.pod_field:
            return {"valueFrom": {"fieldRef": {"fieldPath": choice.pod_field}}}
        if choice.value != lab_password() and choice.role != "pem":
            return {"value": choice.value}

        key = Key("Secret", self.container.draft.lab_secret_name, str(choice.name))
        self.container.store(key, choice.value)
        return {"valueFrom": {"secretKeyRef": {"name": key.name, "key": key.key}}}

    def _value_of_missing(
        self, name: Text, role: Role, default: str | None, key: Key | None
    ) -> str:
        """Return the value for a variable that the input does not set, choosing one if needed."""
        # Only a variable that the pod does not declare can stay unset.
        if key is None:
            if default is not None:
                return default
            if _SET_BY_RUNTIME.fullmatch(name):
                return KNOWN_AT_RUN_TIME
            if not role and name.endswith("_FILE"):
                return ""  # A made-up path would be worse than none.

        # An option such as a time-out must not be made up, but the config's own default will do.
        if role == "tuning" and default is not None:
            self.chosen[name] = VariableChoice(name, role, default, key)
        else:
            self.chosen[name] = self._choose(name, role, key)
        return self.chosen[name].value

    def _choose(self, name: Text, role: Role, key: Key | None) -> VariableChoice:
        """Make up a value, or refuse to if the variable is an option such as BUFFER_SIZE."""
        if is_tuning(name, role):
            raise mistake(
                name,
                f"the variable {name} is not set, and its value may decide whether lines are lost",
                f"give it the value that it has in production: {self.how_to_set(name)}",
            )
        return choose_value(name, role, key, self.container.draft.name)


def _declared_variables(container: Container) -> Iterator[tuple[str, _Definition]]:
    """Yield the name and definition of each variable in `envFrom`, and then of each in `env`."""
    for source in container.spec.get("envFrom", ()):
        prefix = source.get("prefix", "")
        for kind, reference in references(source):
            for key, text in container.entries(kind, reference["name"]).items():
                yield prefix + key, _Definition(text, Key(kind, reference["name"], key))

    for entry in container.spec.get("env", ()):
        value_from = entry.get("valueFrom", {})
        if referenced := references(value_from):
            kind, reference = referenced[0]
            value = container.entries(kind, reference["name"]).get(reference["key"])
            if value is not None or not reference.get("optional"):
                source_key = Key(kind, reference["name"], reference["key"])
                yield entry["name"], _Definition(value, source_key)
        elif value_from:
            yield entry["name"], _Definition(KNOWN_AT_RUN_TIME)
        else:
            yield entry["name"], _Definition(entry.get("value", ""))


def references(source: Object) -> list[tuple[str, Object]]:
    """Return what an entry of `envFrom` or a `valueFrom` reads: `[("Secret", {"name": "tls"})]`."""
    return [(kind, source[name]) for name, kind in _KIND_BY_REFERENCE.items() if name in source]


def _is_in_secret(key: Key | None) -> bool:
    return key is not None and key.kind == "Secret"
