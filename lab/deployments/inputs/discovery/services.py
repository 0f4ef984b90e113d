"""Finds the Services of an input to which the shipper's outputs lead.

Such a Service leads to another shipper, or to a *store* such as Loki, which the lab replaces.
"""

import re
from collections.abc import Iterable

from lab.deployments.deployment import Output
from lab.deployments.formats.text import section
from lab.deployments.inputs.discovery.programs import shipper_title
from lab.deployments.inputs.objects.container import Container
from lab.deployments.inputs.objects.draft import identity, namespace_of, pod_spec, title
from lab.deployments.inputs.objects.shapes import WORKLOAD_KINDS
from lab.logs.pod_specs import Object


def shipper_at(container: Container, host: str) -> str:
    """Name the shipper that a host leads to, as in "Vector in the Deployment hub", or return ""."""
    for service in _services_at(container, host):
        for workload in container.draft.of_kind(*WORKLOAD_KINDS):
            # Further containers may be sidecars that ship a store's own log.
            image = pod_spec(workload)["containers"][0]["image"]
            if _selects(service, workload) and (program := shipper_title(image)):
                return f"{program} in the {title(workload)}"
    return ""


def leave_out_stores(container: Container, outputs: Iterable[Output]) -> None:
    """Leave out the Services whose names must lead to the lab's servers instead.

    These are all stores, because an output to another shipper is not among the served `outputs`.
    """
    draft = container.draft
    hosts = [address.host for output in outputs for address in output.addresses]
    for host in hosts:
        for service in _services_at(container, host):
            draft.objects.remove(service)
            draft.left_out.append(
                f"The {title(service)} is left out, because a server of the lab stands in for it."
            )


def _selects(service: Object, workload: Object) -> bool:
    selector = section(service, "spec", "selector")
    if not selector or namespace_of(service) != namespace_of(workload):
        return False
    pod = workload if workload["kind"] == "Pod" else workload["spec"]["template"]
    return selector.items() <= section(pod, "metadata", "labels").items()


def _services_at(container: Container, host: str) -> list[Object]:
    """Return the Services that a host name leads to from the container.

    The Service loki in the namespace logs answers as `loki.logs` and `loki.logs.svc.cluster.local`,
    and its first pod as `loki-0.loki.logs`.
    """
    headless_pod = r"(?:[\w-]+-[0-9]+\.)?"
    services = []
    for service in container.draft.of_kind("Service"):
        _, namespace, name = identity(service)
        domain = rf"(?:\.{re.escape(namespace)}(?:\.svc(?:\..*)?)?)"
        if namespace == container.namespace:
            domain += "?"  # Within one namespace, the Service's name is enough.
        if re.fullmatch(headless_pod + re.escape(name) + domain, host.lower()):
            services.append(service)
    return services
