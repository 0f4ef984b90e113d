"""Checks that a back end has all that an experiment requires, before anything is started.

Most of the knowledge is not here: each field of an experiment declares in its `Traits` whether the
simulator models it, and whether it needs kind. Each public function raises `Refused` with advice.
"""

import shlex
from collections.abc import Sequence

from lab.backends.sidecar_limit import find_kustomization, sidecar_limit_cores
from lab.core.errors import Refused
from lab.core.series_types import Need
from lab.experiments.defaults import override_to_default, overrides_to_defaults
from lab.experiments.experiment import Experiment
from lab.experiments.traits import FieldSetting, iter_settings
from lab.sim.chain.plan import RunPlan

_USE_CONTAINERS = "run the same command without --world sim"
_PODS_WEIGHT_FIELD = "shape.pods_weight"


def check_for_any_world(experiment: Experiment) -> None:
    """Refuse an experiment that needs both the simulator and containers."""
    if experiment.agents is None:
        return

    try:
        check_for_simulator(experiment)
    except Refused as error:
        raise Refused(
            f"run {experiment.name}",
            f"`agents` only works in the simulator, which cannot {error.tried}: {error.cause}",
            "remove `agents` to run on containers, or remove what the simulator lacks",
        ) from error


def check_for_simulator(experiment: Experiment) -> None:
    """Refuse an experiment with actions, settings, limits or faults that need containers."""
    if experiment.runbook:
        what = f"simulate the action {experiment.runbook[0].action}"
        raise Refused(what, "the simulator has no model of an operator's actions", _USE_CONTAINERS)

    unsupported = [setting for setting in iter_settings(experiment) if not _is_simulated(setting)]
    if unsupported:
        fields = ", ".join(setting.path for setting in unsupported)
        cause = f"the simulator models only {', '.join(map(_simulated_value, unsupported))}"
        raise Refused(f"simulate {fields}", cause, _advice_on_unsimulated(experiment, unsupported))

    _check_simulated_limits_and_faults(experiment)


def _is_simulated(setting: FieldSetting) -> bool:
    if setting.path == "components":
        return all(sidecar_limit_cores(component) is not None for component in setting.value)
    return setting.traits.simulated or setting.is_default


def _simulated_value(setting: FieldSetting) -> str:
    """Name the value, because the lab's default is often not that of Kubernetes or Consul."""
    if setting.path == "components":
        return "components that limit the CPU of the logging sidecars"
    return override_to_default(setting)


def _check_simulated_limits_and_faults(experiment: Experiment) -> None:
    unsupported_limits = experiment.limits_that_need(Need.CONTAINERS)
    if unsupported_limits:
        limit = unsupported_limits[0]
        cause = f"the simulator has no {limit.series}"
        raise Refused(f"simulate the limit {limit.name}", cause, "remove the limit, or --world sim")

    RunPlan(experiment)  # This refuses faults that the simulator has no model of.


def _advice_on_unsimulated(experiment: Experiment, settings: Sequence[FieldSetting]) -> str:
    """Say how to change the command so that the simulator accepts it, if that is possible."""
    try:
        _check_simulated_limits_and_faults(experiment)
    except Refused:
        return _USE_CONTAINERS  # Other settings would not help.

    # A further `--set` would not override an option such as `--fix`.
    set_by_options = [
        setting.path for setting in settings if experiment.is_set_by_option(setting.path)
    ]
    if set_by_options:
        return f"{_USE_CONTAINERS}, or without the option that sets {' and '.join(set_by_options)}"

    overrides = overrides_to_defaults(experiment, settings)
    if overrides:
        options = " ".join(f"--set {shlex.quote(override)}" for override in overrides)
        return f"to simulate these values, add {options}; otherwise {_USE_CONTAINERS}"
    return _USE_CONTAINERS


def check_for_containers(experiment: Experiment) -> None:
    """Refuse `agents`, and a missing, invalid or useless component."""
    if experiment.agents is not None:
        raise Refused(
            f"run {experiment.agents} agents on containers",
            "`agents` only works in the simulator",
            "add --world sim, or use --set workload.pods=50",
        )

    for component in experiment.components:
        find_kustomization(component)
    if experiment.components:
        # This import is late, because it loads the Kubernetes client.
        from lab.platform import components, overlays  # noqa: PLC0415

        if components.can_render():  # Otherwise the run validates them, once it has kubectl.
            components.validate(overlays.Overlay.from_experiment(experiment))


def check_for_existing_cluster(experiment: Experiment) -> None:
    """Refuse an experiment whose faults, settings or limits need nodes that the lab may change."""
    why_kind: dict[str, str | None] = {}
    for fault in experiment.faults:
        why_kind[fault.name] = fault.only_on_kind
    for setting in iter_settings(experiment):
        if not setting.is_default:
            is_option = experiment.is_set_by_option(setting.path)
            line = "" if is_option else f"{experiment.origin_of(setting.path)}: "
            why_kind[line + setting.path] = setting.traits.needs_kind
    if experiment.is_set_by_option(_PODS_WEIGHT_FIELD):  # A file's value is for its runs on kind.
        why_kind[_PODS_WEIGHT_FIELD] = "the lab sets CPU weights only on its own nodes"
    for limit in experiment.limits_that_need(Need.OWN_CLUSTER):
        why_kind[f"the limit {limit.name}"] = f"{limit.series} needs {Need.OWN_CLUSTER}"

    reasons = [f"{name}: {why}" for name, why in why_kind.items() if why]
    if reasons:
        what = f"run {experiment.name} on an existing cluster"
        raise Refused(what, "; ".join(reasons), "run it without --context")
