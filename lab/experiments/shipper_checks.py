"""Checks that the shipper fields of a workload describe a shipper that can start.

A workload either names a deployment, or a stock shipper whose config, image and command the user
may replace (`lab.experiments.shipper`). Some of those combinations would only fail on the cluster,
so they are refused here. `lab.experiments.consistency` runs these checks with its own.
"""

from lab.experiments.model import Workload
from lab.experiments.shipper import ShipperDeployment
from lab.logs.objects import read_shipper_config
from lab.logs.table import DEFAULT_SHIPPER, SHIPPERS, Shipper


def check_shipper(workload: Workload, *, is_stored: bool) -> None:
    """Check the workload's first shipper.

    The config file and the command of a stored run are not checked, because that file may be gone.

    Raises:
        ValueError: the fields do not fit together.
        Refused: the config file cannot be read.
    """
    shipper = workload.shippers[0]
    if shipper.deployed or workload.deployment != ShipperDeployment():
        _check_deployment(workload)
        return

    _check_program(workload, shipper)
    if is_stored:
        return

    if workload.shipper_config:
        _check_config(workload, shipper)
    _check_command(workload, shipper)


def _check_deployment(workload: Workload) -> None:
    if workload.deployment.path in ("", "-"):  # "-" would mean standard input.
        raise ValueError(
            "workload.deployment.path must name a chart, a file or a folder, "
            "so that the run can be repeated"
        )

    for field in ("shipper_config", "shipper_image", "shipper_command"):
        if getattr(workload, field):
            raise ValueError(
                f"workload.{field} cannot be used with workload.deployment, "
                "which has its own config, image and command"
            )

    if SHIPPERS[workload.shipper].service:
        raise ValueError(
            f"workload.shipper ({workload.shipper}) writes no log files, "
            "which workload.deployment needs"
        )


def _check_program(workload: Workload, shipper: Shipper) -> None:
    """Check that there is a program to run, and that it is one that the user may change."""
    name = workload.shipper

    # A service runs on the node itself and not in a pod, so it needs no image.
    is_changed = shipper.name != name
    if shipper.service and (is_changed or workload.compared_shippers):
        raise ValueError(
            f"workload.shipper ({name}) is part of the node, "
            "so it cannot be changed or compared with others"
        )
    if not shipper.service and not shipper.image:
        raise ValueError(f"workload.shipper ({name}) needs workload.shipper_image")

    if name != DEFAULT_SHIPPER:
        return
    if workload.shipper_config and not workload.shipper_image:
        raise ValueError(
            "workload.shipper_config needs the program that reads it, "
            "such as workload.shipper fluent-bit"
        )
    if workload.shipper_image and not workload.shipper_command:
        raise ValueError(
            "workload.shipper_image needs workload.shipper own or own-daemonset, "
            "or the name of the stock shipper in it"
        )


def _check_config(workload: Workload, shipper: Shipper) -> None:
    if _runs_lab_script(workload):
        raise ValueError(
            "workload.shipper_config needs the program that reads it, "
            f"such as workload.shipper fluent-bit, not {workload.shipper}"
        )
    read_shipper_config(shipper.config)  # This raises if the file cannot be used.


def _check_command(workload: Workload, shipper: Shipper) -> None:
    program = workload.shipper.removesuffix("-daemonset")
    has_foreign_image = workload.shipper_image and program not in workload.shipper_image
    if _runs_lab_script(workload) and has_foreign_image:
        raise ValueError(
            "workload.shipper_image needs workload.shipper own or own-daemonset, "
            "or workload.shipper_command, "
            f"because the command of {workload.shipper} fits only the lab's image"
        )

    uses_config = any("$(CONFIG_FILE)" in word for word in shipper.command)
    if uses_config and not shipper.config:
        raise ValueError(
            "workload.shipper_command uses $(CONFIG_FILE), which needs workload.shipper_config"
        )


def _runs_lab_script(workload: Workload) -> bool:
    """Return whether the shipper's command is one of the lab's scripts, which read no config."""
    stock = SHIPPERS[workload.shipper]
    return bool(stock.command) and not stock.config and not workload.shipper_command
