"""Lists the versions of all programs and packages of a run."""

import platform
from collections.abc import Mapping
from importlib.metadata import version

from lab.experiments.experiment import Experiment
from lab.experiments.vault import DEFAULT_STORAGE
from lab.images import versions
from lab.images.linked import linked_modules_of_image
from lab.images.table import image_of_part
from lab.logs.table import OWN_SHIPPER

PACKAGES = ("cascade-lab", "docker", "kubernetes", "py-consul", "kafka-python", "locust")


def versions_of_run(experiment: Experiment, runtime: str) -> Mapping[str, str]:
    """Return the version of each program in a run of `experiment` with this container runtime."""
    consul = experiment.consul.version
    shippers = experiment.workload.shippers
    return {
        "python": platform.python_version(),
        "Kubernetes": versions.KUBERNETES,
        "Consul": consul,
        "linked into Consul": linked_modules_of_image(image_of_part(versions.CONSUL_RECIPES[consul]).tag),
        "Kafka": versions.KAFKA,
        "Vault": versions.VAULT if experiment.vault.storage == DEFAULT_STORAGE else versions.VAULT_RAFT,
        "HAProxy": versions.HAPROXY,
        "consul-template": versions.CONSUL_TEMPLATE,
        "kind": versions.KIND,
        **{name: version(name) for name in PACKAGES},
        "runtime of the app nodes": runtime,
        **({"rsyslog": versions.RSYSLOG} if any("rsyslog" in shipper.image for shipper in shippers) else {}),
        **{shipper.name: shipper.image for shipper in shippers if shipper.image and (shipper.config or shipper.name == OWN_SHIPPER)},
    }
