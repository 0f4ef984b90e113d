"""Checks a `workload.shipper_config` before the cluster starts. Unlike a deployment, it gets only the lab's variables and one file."""

import fnmatch
from pathlib import Path

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.logs.inputs.config import inspect_config
from lab.logs.objects import STATE_FOLDER, shipper_variables
from lab.logs.table import Shipper

_KAFKA_HOSTS = ("kafka", "kafka.lab", "kafka.lab.svc", "kafka.lab.svc.cluster.local")
_KAFKA_PORT = 9092


def check_config(shipper: Shipper, program: str) -> list[str]:
    """Return a warning for each thing that the shipper's config expects and does not get.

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
