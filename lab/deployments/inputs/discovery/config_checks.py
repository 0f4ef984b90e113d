"""Reads a config with the parser of its format, and refuses one that the lab cannot test.

A test needs an input that reads the pods' log files, and an output that a server of the lab can
stand in for. The checks are the same for a config in manifests and for one that comes alone.

The strings from a config know their file and line (`where`), and `mistake` puts that into an error.
"""

from collections.abc import Sequence

from lab.core.errors import Refused
from lab.core.formatting import join_with_and
from lab.deployments.formats.format import Format
from lab.deployments.formats.reader import Reader
from lab.deployments.formats.settings import Settings
from lab.deployments.formats.text import mistake
from lab.deployments.formats.tree import Setting
from lab.deployments.inputs.discovery.placeholders import check_placeholders
from lab.deployments.inputs.discovery.unfilled_values import refuse_unfit_guesses
from lab.deployments.inputs.objects.variables import ContainerVariables

_DOCKER_ONLY_INPUTS = {
    # (program, input): (what the input does, the input to use instead)
    ("filebeat", "docker"): (
        "reads Docker's JSON files",
        "`container` or `filestream` with the path /var/log/containers/*.log",
    ),
    ("vector", "docker_logs"): ("reads from the Docker daemon", "`kubernetes_logs`"),
}


class NoOutput(Refused):
    """The lab can serve none of the config's outputs, often because of a typo in chart values."""


def read_and_check_config(
    config_format: Format,
    paths: Sequence[str],
    reader: Reader,
    variables: ContainerVariables,
    label: str,
) -> Setting | None:
    """Fill `reader.settings` from a config. Return its syntax tree, if the format keeps one.

    `paths` are the main config files in the container, and `label` names the input in messages.

    Raises:
        Refused: the config has a mistake or an unfilled value, has no output that the lab can
            serve, or reads no files.
    """
    settings = reader.settings
    try:
        tree = config_format.read_config(paths, reader)
    finally:
        # An unfilled value can make the parser fail, so an error raised here replaces the parser's.
        settings.warnings += check_placeholders(reader.opened)
        refuse_unfit_guesses(reader.opened, variables, config_format)

    refuse_unserved_outputs(settings, config_format.title, label)
    if not _has_served_output(settings):  # So it has no output at all.
        cause = f"the config of {config_format.title} sends its lines to no server"
        advice = f"give the config with production's output, such as {config_format.output_example}"
        raise NoOutput(f"use {label}", cause, advice)

    if not settings.log_patterns:
        raise _no_file_input_error(settings, config_format, label)
    return tree


def refuse_unserved_outputs(settings: Settings, program: str, label: str) -> None:
    """Refuse a config that has outputs, but none for which the lab has a server."""
    if _has_served_output(settings) or not settings.other_outputs:
        return

    outputs = "; ".join(
        f"{output.title} ({output.title.where}): {output.reason}"
        for output in settings.other_outputs[:3]
    )
    cause = f"{program} has no output that the lab can serve, only {outputs}"
    raise NoOutput(f"use {label}", cause, settings.other_outputs[0].advice)


def _has_served_output(settings: Settings) -> bool:
    return bool(settings.topics or settings.http_outputs)


def _no_file_input_error(settings: Settings, config_format: Format, label: str) -> Refused:
    inputs = list(dict.fromkeys(settings.other_inputs))
    for name in inputs:
        if (config_format.name, name) in _DOCKER_ONLY_INPUTS:
            behaviour, replacement = _DOCKER_ONLY_INPUTS[config_format.name, name]
            cause = f"the input {name} {behaviour}, and the lab's nodes run containerd"
            return mistake(name, cause, f"use the input {replacement}")

    reason = "the lab's pods write only to the container runtime's log files"
    advice = "test the shipper that reads the pods' log files, or add such an input"
    if not inputs:
        return Refused(f"use {label}", f"the config reads no files, and {reason}", advice)
    cause = f"the config reads no files; its only input is {join_with_and(inputs)}, and {reason}"
    return mistake(inputs[0], cause, advice)
