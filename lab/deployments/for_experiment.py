"""Reads and checks the user's own log shipper for a run of an experiment. This needs no cluster.

The user brings a shipper in one of two ways. `workload.deployment` is installed as it is, and
replaces the logging sidecars. `workload.shipper_config` is a single config file, which the lab
mounts into a shipper's container. The probes and the verdict know both by the name `own`.
"""

import copy
import fnmatch
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from lab.adapters.kube import Kube
from lab.backends.own_shipper import OwnShipper
from lab.clusters.kind.cluster import KindCluster
from lab.core.errors import Aborted, Refused
from lab.core.formatting import join_with_and
from lab.core.paths import resolve_in_project
from lab.core.progress import Progress
from lab.deployments import on_kind
from lab.deployments.deployment import Deployment
from lab.deployments.images import with_checked_images
from lab.deployments.inputs.sources.config import InspectedConfig, inspect_config
from lab.deployments.install import require_compatible
from lab.deployments.load import load_deployment
from lab.deployments.no_lines import nothing_delivered_error
from lab.deployments.plan import plan_lines
from lab.experiments.experiment import Experiment
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.console import terminal
from lab.logs.arrivals import LineArrivals
from lab.logs.objects import SHIPPER_NAME_VARIABLE, STATE_FOLDER, shipper_variables
from lab.logs.pod_specs import pod_specs
from lab.logs.table import OWN_SHIPPER, STOCK_SHIPPERS, Shipper

_KAFKA_HOSTS = ("kafka", "kafka.lab", "kafka.lab.svc", "kafka.lab.svc.cluster.local")
_KAFKA_PORT = 9092
_PLACEHOLDER_VARIABLES = {
    **dict.fromkeys(("KAFKA", "KAFKA_TOPIC", "POD_NAME", "NODE_NAME"), "lab"),
    "LOG_FILE": "/app.log",
    "STATE_DIR": "/state",
}
"""These values stand in for the variables that a shipper's config gets in a run."""


@dataclass(frozen=True, slots=True)
class _Prepared:
    """Implements `PreparedDeployment`."""

    deployment: Deployment

    @property
    def topics(self) -> Sequence[str]:
        return self.deployment.topics

    def facts(self) -> dict[str, Any]:
        identity = ("name", "program", "kind", "digest", "images")
        remarks = ("substitutions", "left_out", "filters", "warnings")
        return {field: getattr(self.deployment, field) for field in (*identity, *remarks)}

    def install(
        self, progress: Progress, cluster: KindCluster, start_pods: Callable[[], None]
    ) -> None:
        # The images are loaded first, because the pods would leave the nodes no CPU for that.
        on_kind.load_images(progress, cluster, [self.deployment])
        on_kind.install(progress, cluster, [self.deployment], start_pods)

    def no_lines_error(self, kube: Kube, arrivals: LineArrivals, waited_s: float) -> Aborted:
        return nothing_delivered_error(kube, self.deployment, arrivals, waited_s)


def prepare(experiment: Experiment, progress: Progress, *, dry_run: bool) -> OwnShipper:
    """Read the user's shipper of a validated experiment. Only a real run checks its images.

    Raises:
        Refused: the input has a mistake, or an image is not available.
    """
    deployment = deployment_of(experiment, progress)
    if deployment is None:
        line_age_s_max = _line_age_s_max(experiment.workload.shippers[0])
        return OwnShipper(_config_lines(experiment, dry_run=dry_run), line_age_s_max)

    [checked], image_lines = with_checked_images([deployment], dry_run=dry_run)
    lines = [*plan_lines(deployment), *image_lines]
    if dry_run:
        title = (
            "install this deployment in place of the logging sidecars, and remove it after the run:"
        )
        lines = [title, *(f"    {line}" for line in lines)]
    return OwnShipper(lines, deployment.line_age_s_max, _Prepared(checked))


def deployment_of(experiment: Experiment, progress: Progress | None = None) -> Deployment | None:
    """Load the experiment's `workload.deployment`, or return None if it has none.

    Args:
        experiment: a validated experiment.
        progress: shows the download of a missing helm or kubectl. The default is the terminal.

    Raises:
        Refused: the input has a mistake, or a secret would be stored with the run.
    """
    source = experiment.workload.deployment
    if not source.path:
        return None
    if source.destination:
        raise Refused(
            "use workload.deployment.destination",
            "an experiment needs a config with a Kafka output that the lab can read",
            "leave it out, or use `lab shipper test` with --destination",
        )

    console = progress or terminal()
    deployment = load_deployment(
        source,
        helm=lambda: ensure_helm(console),
        kubectl=lambda: ensure_kubectl(console),
        kafka_only=True,
    )

    _refuse_secrets(source.set_values, deployment)
    require_compatible([deployment])
    return _with_own_name(deployment)


def _refuse_secrets(set_values: Sequence[str], deployment: Deployment) -> None:
    for setting in set_values:
        key, _, value = setting.partition("=")
        if deployment.redact(f"={value}") != f"={value}":
            raise Refused(
                f"use {key} of workload.deployment.set_values",
                "its value is a secret, and the run's folder stores every field of the experiment",
                "leave it out, or move it to a values file",
            )


def _with_own_name(deployment: Deployment) -> Deployment:
    """Return a copy of the deployment whose containers call their shipper `own`."""
    objects = copy.deepcopy(deployment.objects)
    for pod in pod_specs(objects):
        for container in pod["containers"]:
            for variable in container.get("env") or ():
                if variable["name"] == SHIPPER_NAME_VARIABLE:
                    variable["value"] = OWN_SHIPPER
    return replace(deployment, objects=objects)


def config_warnings(experiment: Experiment) -> list[str]:
    """Check `workload.shipper_config`, and return a warning for each thing that it will not get.

    Raises:
        Refused: the config has a mistake, or cannot deliver a line.
    """
    workload = experiment.workload
    # The user's own image or command may supply anything, so its config is trusted.
    if not workload.shipper_config or workload.shipper_image or workload.shipper_command:
        return []

    shipper = workload.shippers[0]
    config = _inspect_as_in_pod(shipper)
    _require_delivery(shipper, config)

    settings = config.settings
    state_paths = (*settings.state_folders, *settings.state_files)
    stray_paths = [path for path in state_paths if not f"{path}/".startswith(f"{STATE_FOLDER}/")]

    warnings = [f"The variable {name} has no value." for name in config.unknown_variables]
    warnings += [
        f"{path} is outside $STATE_DIR, so a restart deletes it, and its size is not measured."
        for path in stray_paths
    ]
    return [*warnings, *settings.filter_notes]


def _inspect_as_in_pod(shipper: Shipper) -> InspectedConfig:
    """Read the shipper's config with the lab's variables, which are the only ones that it gets."""
    program = next(stock.name for stock in STOCK_SHIPPERS if stock.image == shipper.image)
    variables = {**shipper_variables(shipper), "POD_NAME": "*", "NODE_NAME": "*"}
    variables.pop("CONFIG_FILE", None)
    return inspect_config(Path(shipper.config), program, variables)


def _require_delivery(shipper: Shipper, config: InspectedConfig) -> None:
    """Refuse a config that cannot deliver a line to the lab's Kafka as a single file."""
    what = f"use {shipper.config}"
    use_deployment = (
        f"test it unchanged, with workload.deployment={shipper.config} "
        "in place of workload.shipper_config"
    )

    further_files = [file.label for file in config.files[1:]]
    if further_files:
        cause = f"it needs {join_with_and(further_files)}, but only the file itself is copied"
        raise Refused(what, cause, use_deployment)

    reaches_kafka = any(
        broker.host in _KAFKA_HOSTS and (broker.port, broker.protocol) == (_KAFKA_PORT, "PLAINTEXT")
        for broker in config.settings.brokers
    )
    if not reaches_kafka:
        cause = "it does not connect to $KAFKA, without TLS and SASL"
        raise Refused(what, cause, f"correct its brokers, or {use_deployment}")

    if not any(fnmatch.fnmatchcase(shipper.topic, topic) for topic in config.settings.topics):
        cause = "it does not write to $KAFKA_TOPIC"
        raise Refused(what, cause, f"correct its topic, or {use_deployment}")


def _config_lines(experiment: Experiment, *, dry_run: bool) -> list[str]:
    warnings = [f"warning: {sentence}" for sentence in config_warnings(experiment)]
    if not dry_run or not experiment.workload.shipper_config:
        return warnings

    shipper = experiment.workload.shippers[0]
    title = f"shipper config {shipper.config}, read by {shipper.image}"
    return [title, *(f"    {line}" for line in warnings)]


def _line_age_s_max(shipper: Shipper) -> float | None:
    """Return the age at which the shipper's config drops a line, or None if the lab cannot tell."""
    program = _configurable_program(shipper.image)
    if not program or not shipper.config:
        return None

    try:
        config_file = resolve_in_project(shipper.config)
        config = inspect_config(config_file, program, _PLACEHOLDER_VARIABLES)
    except Refused:  # A user's own command may supply what the config lacks.
        return None
    return config.settings.line_age_s_max


def _configurable_program(image: str) -> str | None:
    """Return the name of the stock shipper that has this image and a config, if there is one."""
    for stock in STOCK_SHIPPERS:
        if stock.config and stock.image == image:
            return stock.name
    return None
