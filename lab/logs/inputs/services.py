"""Finds the Services of an input to which the shipper's outputs lead: another shipper, or a store for which the lab stands in."""

import re
from collections.abc import Iterable

from lab.logs.deployment import Object, Output
from lab.logs.formats.text import section
from lab.logs.inputs.container import Container
from lab.logs.inputs.draft import identity, pod_spec, title
from lab.logs.inputs.programs import shipper_title
from lab.logs.inputs.shapes import WORKLOAD_KINDS


def shipper_at(container: Container, host: str) -> str:
    """Return the program and the workload of the input's shipper that answers at a host, or an empty text."""
    for service in _services_at(container, host):
        selector = section(service, "spec", "selector")
        for workload in (item for item in container.draft.objects if item["kind"] in WORKLOAD_KINDS):
            pod = workload if workload["kind"] == "Pod" else workload["spec"]["template"]
            if (
                selector
                and identity(workload)[1] == identity(service)[1]
                and selector.items() <= section(pod, "metadata", "labels").items()
            ):
                for program in filter(None, (shipper_title(spec["image"]) for spec in pod_spec(workload)["containers"][:1])):
                    return f"{program} in the {title(workload)}"  # Further containers may be sidecars that ship a store's own log.
    return ""


def leave_out_stores(container: Container, outputs: Iterable[Output]) -> None:
    """Leave out the Services whose names lead to the lab's servers."""
    draft = container.draft
    for host in (address.host for output in outputs for address in output.addresses):
        for service in _services_at(container, host):
            draft.objects.remove(service)
            draft.left_out.append(f"The {title(service)} is left out, because a server of the lab stands in for it.")


def _services_at(container: Container, host: str) -> list[Object]:
    """Return the Services that a name leads to from the container. It may also be the name of one pod of a headless Service."""
    found = []
    for service in (item for item in container.draft.objects if item["kind"] == "Service"):
        _, namespace, name = identity(service)
        suffix = rf"(?:\.{re.escape(namespace)}(?:\.svc(?:\..*)?)?)" + "?" * (namespace == container.namespace)
        if re.fullmatch(rf"(?:[\w-]+-[0-9]+\.)?{re.escape(name)}{suffix}", host.lower()):
            found.append(service)
    return found
