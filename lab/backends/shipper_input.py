"""Checks and describes the `workload.deployment` or `workload.shipper_config` of an experiment. This needs no cluster."""

import copy
import fnmatch
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.core.progress import Progress
from lab.experiments.experiment import Experiment
from lab.images.deployment_images import ImageChecker
from lab.images.tools import ensure_helm, ensure_kubectl
from lab.live.console import terminal
from lab.logs.deployment import Deployment
from lab.logs.inputs.config import inspect_config
from lab.logs.install import require_compatible
from lab.logs.load import load_deployment
from lab.logs.objects import SHIPPER_NAME_VARIABLE, STATE_FOLDER, shipper_variables
from lab.logs.plan import plan_lines
from lab.logs.pod_specs import pod_specs
from lab.logs.table import OWN_SHIPPER, STOCK_SHIPPERS, Shipper

_KAFKA_HOSTS = ("kafka", "kafka.lab", "kafka.lab.svc", "kafka.lab.svc.cluster.local")
_KAFKA_PORT = 9092


def deployment_of(experiment: Experiment, progress: Progress | None = None) -> Deployment | None:
    """Return the experiment's deployment, if it has one. The probes and the verdict know its shipper as `own`.

    Args:
        experiment: a validated experiment.
        progress: shows the download of helm or kubectl, if one is missing. The default is the terminal.

    Raises:
        Refused: the input has a mistake, or a secret would be stored with the run.
    """
    source = experiment.workload.deployment
    if not source.path:
        return None
    if source.destination:
        cause = "an experiment needs a config with a Kafka output that the lab can read"
        raise Refused("use workload.deployment.destination", cause, "leave it out, or use `lab shipper test` with --destination")
    shown = progress or terminal()
    deployment = load_deployment(source, helm=lambda: ensure_helm(shown), kubectl=lambda: ensure_kubectl(shown), kafka_only=True)
    for key, _, value in (setting.partition("=") for setting in source.set_values):
        if deployment.redact(value) != value:
            cause = "its value is a secret, and the run's folder stores every field of the experiment"
            raise Refused(f"use {key} of workload.deployment.set_values", cause, "leave it out, or move it to a values file")
    require_compatible([deployment])
    objects = copy.deepcopy(deployment.objects)
    for container in (container for pod in pod_specs(objects) for container in pod["containers"]):
        for variable in container.get("env") or ():
            if variable["name"] == SHIPPER_NAME_VARIABLE:
                variable["value"] = OWN_SHIPPER
    return replace(deployment, objects=objects)


def with_checked_images(deployments: Sequence[Deployment], *, dry_run: bool = False) -> tuple[list[Deployment], list[str]]:
    """Decide which images the lab replaces. Return the deployments with this decision, and the lines that it adds to their plan.

    Raises:
        Refused: an image is not available. In a dry run, a registry that does not answer only adds a line.
    """
    checker = ImageChecker(dry_run=dry_run)
    checked, lines = [], []
    for deployment in deployments:
        check = checker.check(deployment.images, deployment.components)
        substitutions = (*deployment.substitutions, *check.substitutions)
        checked.append(replace(deployment, substitutions=substitutions, stand_in_images=check.stand_ins))
        lines += [f"{'Substituted':<13}{sentence}" for sentence in check.substitutions]
        lines += [f"{'Unchecked':<13}{sentence}" for sentence in check.unchecked]
    return checked, list(dict.fromkeys(lines))


def config_warnings(experiment: Experiment) -> list[str]:
    """Check `workload.shipper_config`, and return what it expects in vain. An own image or command may supply anything, so it is trusted.

    Raises:
        Refused: the config has a mistake, or cannot deliver a line.
    """
    workload = experiment.workload
    if not workload.shipper_config or workload.shipper_image or workload.shipper_command:
        return []
    shipper = workload.shippers[0]
    program = next(stock.name for stock in STOCK_SHIPPERS if stock.image == shipper.image)
    return _check_config(shipper, program)


def shipper_plan_lines(experiment: Experiment) -> Iterator[str]:
    """Yield the lines of a plan that describe the user's shipper, if there is one.

    Raises:
        Refused: an image does not exist. This comes after the lines.
    """
    workload = experiment.workload
    if workload.shipper_config:
        yield f"shipper config {workload.shippers[0].config}, read by {workload.shippers[0].image}"
        yield from (f"    warning: {sentence}" for sentence in config_warnings(experiment))
    if deployment := deployment_of(experiment):
        yield "install this deployment in place of the logging sidecars, and remove it after the run:"
        yield from (f"    {line}" for line in plan_lines(deployment))
        yield from (f"    {line}" for line in with_checked_images([deployment], dry_run=True)[1])


def deployment_facts(deployment: Deployment) -> dict[str, Any]:
    """Return what a run's history records about its deployment. It has no secret."""
    fields = ("name", "program", "kind", "digest", "images", "substitutions", "left_out", "filters", "warnings")
    return {name: getattr(deployment, name) for name in fields}


def _check_config(shipper: Shipper, program: str) -> list[str]:
    """Return a warning for each thing that the shipper's config expects and does not get.

    Unlike a deployment, a `workload.shipper_config` gets only the lab's variables and one file.

    Raises:
        Refused: the config has a mistake, or cannot deliver a line in this way.
    """
    variables = {name: value for name, value in shipper_variables(shipper).items() if name != "CONFIG_FILE"}
    config = inspect_config(Path(shipper.config), program, variables | {"POD_NAME": "*", "NODE_NAME": "*"})
    settings, instead = config.settings, f"test it unchanged, with workload.deployment={shipper.config} in place of workload.shipper_config"
    reachable = (b.host in _KAFKA_HOSTS and b.port == _KAFKA_PORT and b.protocol == "PLAINTEXT" for b in settings.brokers)
    if others := [file.label for file in config.files[1:]]:
        raise Refused(f"use {shipper.config}", f"it needs {join_with_and(others)}, but only the file itself is copied", instead)
    if not any(reachable):
        raise Refused(f"use {shipper.config}", "it does not connect to $KAFKA, without TLS and SASL", f"correct its brokers, or {instead}")
    if not any(fnmatch.fnmatchcase(shipper.topic, topic) for topic in settings.topics):
        raise Refused(f"use {shipper.config}", "it does not write to $KAFKA_TOPIC", f"correct its topic, or {instead}")
    state = (path for path in (*settings.state_folders, *settings.state_files) if not f"{path}/".startswith(f"{STATE_FOLDER}/"))
    return [
        *(f"The variable {name} has no value." for name in config.unknown_variables),
        *(f"{path} is outside $STATE_DIR, so a restart deletes it, and its size is not measured." for path in state),
        *settings.filters,
    ]
