"""Checks the fields of Kubernetes objects that the lab reads.

The rest of the package uses objects as plain dictionaries, and relies on the *shapes* here. So a
malformed object gets an error that names the field, instead of causing a crash later. The models
only validate, and ignore all other fields.
"""

from typing import Any

from pydantic import BaseModel, ConfigDict, Field, ValidationError
from pydantic.alias_generators import to_camel

from lab.core.errors import Refused

WORKLOAD_KINDS = ("DaemonSet", "Deployment", "StatefulSet", "Pod")


class _Shape(BaseModel):
    """Reads `mount_path` from `mountPath`, and like Kubernetes refuses a number as a string."""

    model_config = ConfigDict(alias_generator=to_camel, strict=True, defer_build=True)


class _Named(_Shape):
    name: str


class _Labelled(_Shape):
    labels: dict[str, str] = {}
    annotations: dict[str, str] = {}


class _Metadata(_Named, _Labelled):
    namespace: str = ""
    owner_references: list[_Named] = []


class _KeyReference(_Named):
    key: str


class _ValueFrom(_Shape):
    secret_key_ref: _KeyReference | None = None
    config_map_key_ref: _KeyReference | None = None


class _Variable(_Named):
    value: str = ""
    value_from: _ValueFrom | None = None


class _VariableSource(_Shape):
    prefix: str = ""
    secret_ref: _Named | None = None
    config_map_ref: _Named | None = None


class _Mount(_Named):
    mount_path: str
    sub_path: str = ""


class _Container(_Named):
    image: str
    command: list[str] = []
    args: list[str] = []
    working_dir: str = ""
    env: list[_Variable] = []
    env_from: list[_VariableSource] = []
    volume_mounts: list[_Mount] = []


class _HostPathVolumeSource(_Shape):
    path: str


class _KeyToPath(_Shape):
    path: str
    key: str


class _ObjectProjection(_Named):
    items: list[_KeyToPath] = []


class _SecretVolumeSource(_Shape):
    secret_name: str
    items: list[_KeyToPath] = []


class _VolumeProjection(_Shape):
    secret: _ObjectProjection | None = None
    config_map: _ObjectProjection | None = None


class _ProjectedVolumeSource(_Shape):
    sources: list[_VolumeProjection] = []


class _Volume(_Named):
    secret: _SecretVolumeSource | None = None
    config_map: _ObjectProjection | None = None
    projected: _ProjectedVolumeSource | None = None
    host_path: _HostPathVolumeSource | None = None


class _PodSpec(_Shape):
    containers: list[_Container] = Field(min_length=1)
    init_containers: list[_Container] = []
    volumes: list[_Volume] = []
    affinity: dict[str, Any] = {}
    service_account_name: str = Field("", pattern=r"^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$")
    service_account: str = ""
    priority_class_name: str = ""


class _Template(_Shape):
    metadata: _Labelled
    spec: _PodSpec


class _WorkloadSpec(_Shape):
    selector: dict[str, Any]
    template: _Template


class _Object(_Shape):
    api_version: str
    kind: str
    metadata: _Metadata


class _Workload(_Object):
    spec: _WorkloadSpec


class _Pod(_Object):
    spec: _PodSpec


class _SecretOrConfigMap(_Object):
    data: dict[str, str] = {}
    string_data: dict[str, str] = {}


class _Subject(_Named):
    namespace: str = ""


class _Binding(_Object):
    subjects: list[_Subject] = []


class _Service(_Object):
    spec: dict[str, Any]


_SHAPE_BY_KIND: dict[str, type[_Object]] = {
    **dict.fromkeys(("DaemonSet", "Deployment", "StatefulSet"), _Workload),
    **dict.fromkeys(("Secret", "ConfigMap"), _SecretOrConfigMap),
    **dict.fromkeys(("RoleBinding", "ClusterRoleBinding"), _Binding),
    "Pod": _Pod,
    "Service": _Service,
}
_PROBLEM_BY_ERROR_TYPE = {
    "model_type": "must be a mapping",
    "missing": "is missing",
    "string_pattern_mismatch": "is not a valid name",
    "too_short": "is empty",
}


def check_shape(item: Any, location: str) -> None:
    """Refuse an object in which a field that the lab reads is missing or has the wrong type."""
    if not isinstance(item, dict) or "kind" not in item:
        cause = "it is not a Kubernetes object, which has apiVersion, kind and metadata"
        raise Refused(f"read {location}", cause, "remove or correct it")

    shape = _SHAPE_BY_KIND.get(str(item["kind"]), _Object)
    try:
        shape.model_validate(item)
    except ValidationError as error:
        field, problem = first_problem(error)
        cause = f"the field {field} of the {item['kind']} {problem}"
        advice = "correct it; Kubernetes would refuse it too"
        if error.errors()[0]["type"] == "string_type":
            advice = "put quotes around the value"
        raise Refused(f"read {location}", cause, advice) from None


def first_problem(error: ValidationError) -> tuple[str, str]:
    """Return the first wrong field and its problem, such as `("metadata.name", "is missing")`.

    The problem does not quote the value, which could be a password.
    """
    first = error.errors(include_input=False)[0]
    field = ".".join(map(str, first["loc"]))
    pydantic_wording = first["msg"].lower().removeprefix("input ")
    return field, _PROBLEM_BY_ERROR_TYPE.get(first["type"], pydantic_wording)
