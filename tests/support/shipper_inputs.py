"""Builds small shipper inputs for tests, and looks into the deployments that they become."""

import base64
import copy
import json
import shutil
import textwrap

import pytest

from lab.core.errors import Refused
from lab.deployments.load import load_deployment
from lab.experiments.shipper import ShipperInput

PASSWORD = "planted-Pa55word"
HELM = shutil.which("helm")
needs_helm = pytest.mark.needs("helm")
needs_kubectl = pytest.mark.needs("kubectl")


def fluent_bit(output="", tail="path: /var/log/containers/*.log", brokers="b1.example:9092"):
    """Return a config in YAML. `output` and `tail` have further lines of the two plugins."""
    lines = [
        "pipeline:\n  inputs:\n    - name: tail",
        textwrap.indent(tail, " " * 6),
        f"  outputs:\n    - name: kafka\n      brokers: {brokers}\n      topics: events",
        textwrap.indent(output, " " * 6),
    ]
    return "\n".join(lines) + "\n"


def sasl(
    user="${LOGIN}", password="${PASSWORD}", protocol="SASL_PLAINTEXT", mechanism="SCRAM-SHA-256"
):
    options = {
        "security.protocol": protocol,
        "sasl.mechanism": mechanism,
        "sasl.username": user,
        "sasl.password": password,
    }
    return "".join(f"rdkafka.{key}: {value}\n" for key, value in options.items())


def kubernetes_object(kind, name="agent", namespace="logging", **fields):
    return {
        "apiVersion": "v1",
        "kind": kind,
        "metadata": {"name": name} | ({"namespace": namespace} if namespace else {}),
        **fields,
    }


def manifests(config=None, *, container=None, pod=None, mounts=(), volumes=(), namespace="logging"):
    """Return a ConfigMap and a DaemonSet of Fluent Bit."""
    spec = {
        "name": "main",
        "image": "fluent/fluent-bit:5.1.1",
        "args": ["-c", "/config/main.yaml"],
        "volumeMounts": [
            {"name": "config", "mountPath": "/config"},
            {"name": "logs", "mountPath": "/var/log"},
            *mounts,
        ],
        **(container or {}),
    }
    own = [
        {"name": "config", "configMap": {"name": "agent"}},
        {"name": "logs", "hostPath": {"path": "/var/log"}},
    ]
    template = {
        "metadata": {"labels": {"app": "agent"}},
        "spec": {"containers": [spec], "volumes": [*own, *volumes], **(pod or {})},
    }
    daemon_set = {"selector": {"matchLabels": {"app": "agent"}}, "template": template}
    return copy.deepcopy(
        [
            kubernetes_object(
                "ConfigMap", namespace=namespace, data={"main.yaml": config or fluent_bit()}
            ),
            kubernetes_object(
                "DaemonSet", namespace=namespace, apiVersion="apps/v1", spec=daemon_set
            ),
        ]
    )


def write(folder, files):
    """Write text, bytes, or lists of objects."""
    for name, content in files.items():
        text = (
            "\n---\n".join(json.dumps(item, indent=2) for item in content)
            if isinstance(content, list)
            else content
        )
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(text if isinstance(text, bytes) else text.encode())


def load(folder, files, **options):
    """Write the files, and load the first one."""
    write(folder, files)
    return load_deployment(ShipperInput(path=str(folder / next(iter(files))), **options))


def refusal(folder, files, **options):
    with pytest.raises(Refused) as raised:
        load(folder, files, **options)
    assert raised.value.next_step
    return str(raised.value).replace(f"{folder}/", "")


def find(deployment, kind, name=None):
    return next(
        item
        for item in deployment.objects
        if item["kind"] == kind and name in (None, item["metadata"]["name"])
    )


def pod_of(deployment):
    return find(deployment, "DaemonSet")["spec"]["template"]["spec"]


def container_of(deployment):
    return next(
        spec
        for spec in pod_of(deployment)["containers"]
        if spec["name"] == deployment.workload.container
    )


def values_of(deployment, kind, name):
    entries = find(deployment, kind, name).get("data", {})
    return (
        {key: base64.b64decode(value).decode() for key, value in entries.items()}
        if kind == "Secret"
        else entries
    )


def variables_of(deployment):
    """Return the shipper's variables as the kubelet would set them. A field of the pod appears as its path."""
    container, found = container_of(deployment), {}
    for source in container.get("envFrom", ()):
        found |= values_of(deployment, "Secret", source["secretRef"]["name"])
    for entry in container["env"]:
        source = entry.get("valueFrom", {})
        if reference := source.get("secretKeyRef"):
            found[entry["name"]] = values_of(deployment, "Secret", reference["name"])[
                reference["key"]
            ]
        else:
            found[entry["name"]] = source["fieldRef"]["fieldPath"] if source else entry["value"]
    return found


def files_of(deployment):
    """Return the shipper's files from Secrets and ConfigMaps as the kubelet would mount them."""
    volumes, found = {volume["name"]: volume for volume in pod_of(deployment)["volumes"]}, {}
    for mount in container_of(deployment)["volumeMounts"]:
        volume = volumes[mount["name"]]
        for source in volume.get("projected", {}).get("sources", [volume]):
            for field, kind in (("secret", "Secret"), ("configMap", "ConfigMap")):
                if field in source:
                    values = values_of(
                        deployment, kind, source[field].get("secretName") or source[field]["name"]
                    )
                    files = {
                        item["path"]: values[item["key"]] for item in source[field].get("items", ())
                    } or values
                    if "subPath" in mount:
                        found[mount["mountPath"]] = files[mount["subPath"]]
                    else:
                        found |= {
                            f"{mount['mountPath']}/{name}": text for name, text in files.items()
                        }
    return found


def host_mounts_of(deployment):
    volumes = {
        volume["name"]: volume["hostPath"]["path"]
        for volume in pod_of(deployment)["volumes"]
        if "hostPath" in volume
    }
    return {
        mount["mountPath"]: volumes[mount["name"]]
        for mount in container_of(deployment)["volumeMounts"]
        if mount["name"] in volumes
    }


def places(tree):
    """Yield each mapping or list of a tree with each of its keys."""
    for key in (
        (list(tree) if isinstance(tree, dict) else range(len(tree)))
        if isinstance(tree, dict | list)
        else ()
    ):
        yield tree, key
        yield from places(tree[key])
