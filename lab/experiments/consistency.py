"""Checks that the fields of an experiment fit together.

Pydantic has validated each field alone by then. Each check here raises a ValueError for the first
conflict that it finds. The message must begin with the field to correct, because
`lab.experiments.explain` looks up that field's line in the file.
"""

from collections.abc import Collection, Iterator
from operator import attrgetter

from lab.core.series_types import Need
from lab.experiments.clusters import (
    STRESSED_NODES_MAX,
    SUPPORTED_FAULTS,
    UNSUPPORTED_FIELDS,
    Clusters,
)
from lab.experiments.fault_times import check_same_kind, check_stopped_programs
from lab.experiments.links import LINKS_THAT_NEED_CONSUL
from lab.experiments.model import ExperimentFields
from lab.experiments.runbook import check_steps, is_possible
from lab.experiments.shipper import DEFAULT_SHIPPER
from lab.experiments.shipper_checks import check_shipper
from lab.experiments.time_lapse import check_backlog
from lab.experiments.traits import iter_settings

_SCALING_FAULTS = frozenset({"churn-pods", "rolling-update"})
"""The faults that change the app's number of replicas."""

_FIELDS_THAT_NEED_RECOVERY = (
    "hold",
    "runbook",
    "limits",
    "recovery_ends_early",
    "expected.recovery",
    "neighbour.pods",
)
"""If one of these fields is set, `stop_early` must not cut the recovery phase short."""


def check_consistency(experiment: ExperimentFields, known_links: Collection[int] | None) -> None:
    """Raise ValueError for the first conflict between the fields of an experiment.

    Args:
        experiment: the experiment, in which each fault already has its `heal_at_s`.
        known_links: the numbers of all links, or None for the experiment of a stored run. A stored
            run must stay readable, so it skips the checks that only protect a new run.
    """
    is_stored = known_links is None

    # Only the first conflict is reported, so the order decides which message the user sees.
    _check_faults(experiment)
    _check_logging(experiment)
    _check_consul(experiment)
    _check_rest_of_pool(experiment)
    _check_neighbour(experiment)
    _check_clusters(experiment)
    _check_smaller_cluster(experiment)
    _check_limits(experiment)
    _check_recovery_length(experiment)
    if not is_stored:
        check_stopped_programs(experiment.faults)
    if experiment.workload.backlog_s:
        check_backlog(experiment.workload.backlog_s, experiment.faults)
    _check_scaling_faults(experiment)
    _check_cpu_requests(experiment)
    _check_runbook(experiment, known_links)
    _check_stop_early(experiment)
    check_shipper(experiment.workload, is_stored=is_stored)
    if not is_stored:
        _check_limits_are_measured(experiment)
        _check_hypothesis_is_measured(experiment)


def _recovery_end_s(experiment: ExperimentFields) -> float:
    return experiment.outage_s + experiment.flood_s + experiment.recovery_s


def _check_faults(experiment: ExperimentFields) -> None:
    pods = experiment.workload.pods
    for index, fault in enumerate(experiment.faults):
        if fault.heal_at_s > experiment.outage_s:
            raise ValueError(
                f"faults.{index}.heal_at_s ({fault.heal_at_s:g}) "
                f"must not be after outage_s ({experiment.outage_s:g})"
            )
        if fault.fault == "churn-pods" and fault.pods_high != pods:
            raise ValueError(
                f"faults.{index}.pods_high ({fault.pods_high}) must be workload.pods ({pods})"
            )

    check_same_kind(experiment.faults)


def _check_logging(experiment: ExperimentFields) -> None:
    workload = experiment.workload
    runtime = experiment.shape.runtime
    if workload.shipper == "docker-fluentd" and runtime != "dockerd":
        raise ValueError(
            "workload.shipper (docker-fluentd) needs shape.runtime dockerd: "
            f"{runtime} has no logging drivers"
        )
    if workload.logging:
        return

    # Without logging, neither Kafka nor a shipper runs.
    if workload.flood_lines_per_s:
        raise ValueError(
            f"workload.flood_lines_per_s ({workload.flood_lines_per_s:g}) "
            "must be 0 without workload.logging"
        )
    if workload.deployment.path:
        raise ValueError("workload.deployment needs workload.logging")
    if experiment.kafka.quota:
        raise ValueError(
            "kafka.quota needs workload.logging, because Kafka does not run without it"
        )
    if [shipper.name for shipper in workload.shippers] != [DEFAULT_SHIPPER]:
        raise ValueError(f"workload.shipper ({workload.shipper}) needs workload.logging")

    for index, fault in enumerate(experiment.faults):
        if fault.target in ("broker", "shippers"):
            raise ValueError(
                f"faults.{index}.fault ({fault.fault}) needs workload.logging, "
                "because Kafka does not run without it"
            )


def _check_consul(experiment: ExperimentFields) -> None:
    if experiment.workload.consul_and_vault:
        return

    field = next(_fields_that_need_consul(experiment), None)
    if field:
        raise ValueError(f"{field} has a value that needs workload.consul_and_vault")


def _fields_that_need_consul(experiment: ExperimentFields) -> Iterator[str]:
    workload = experiment.workload
    if workload.through == "balancer":
        yield "workload.through"
    if workload.watches:
        yield "workload.watches"
    if experiment.rest_of_pool.members:
        yield "rest_of_pool.members"
    if workload.agents_per_pod > 1:
        yield "workload.agents_per_pod"
    if experiment.neighbour.pods:
        yield "neighbour.pods"
    if LINKS_THAT_NEED_CONSUL.intersection(experiment.hypothesis_links):
        yield "hypothesis_links"

    for index, fault in enumerate(experiment.faults):
        if fault.target in ("agents", "consul", "balancer"):
            yield f"faults.{index}.fault"


def _check_rest_of_pool(experiment: ExperimentFields) -> None:
    if not experiment.rest_of_pool.members:
        return

    if experiment.consul.encryption not in ("off", "on-without-verify"):
        conflict = "consul.encryption, because the stand-in has no key"
    elif experiment.workload.agents_per_pod > 1:
        conflict = "workload.agents_per_pod, because the stand-in reaches one agent in each pod"
    else:
        return
    raise ValueError(f"rest_of_pool.members must be 0 with {conflict}")


def _check_neighbour(experiment: ExperimentFields) -> None:
    expected_state = experiment.expected.neighbour
    if expected_state != "unasked" and not experiment.neighbour.pods:
        raise ValueError(
            f"expected.neighbour ({expected_state}) needs a neighbour: neighbour.pods is 0"
        )
    if experiment.neighbour.tight and not experiment.shape.capped:
        raise ValueError("neighbour.tight needs shape.capped, because it sets a CPU cap")
    if not experiment.neighbour.shares_the_pool:
        return

    if experiment.consul.encryption != "off":
        raise ValueError(
            "neighbour.pool (shared) needs consul.encryption off: its agents do not have the key"
        )
    if experiment.workload.gossip_slowdown > 1:
        raise ValueError(
            "neighbour.pool (shared) needs workload.gossip_slowdown 1: "
            "its agents gossip at normal speed"
        )


def _check_clusters(experiment: ExperimentFields) -> None:
    clusters = experiment.clusters
    if clusters == Clusters():
        return
    if clusters.count == 1:
        raise ValueError(
            "clusters.count (1) must be at least 2 for clusters.split and clusters.app_nodes"
        )

    totals = {"clusters.app_nodes": clusters.app_nodes, "workload.pods": experiment.workload.pods}
    for field, total in totals.items():
        if total % clusters.count:
            raise ValueError(
                f"{field} ({total}) must be a multiple of clusters.count ({clusters.count})"
            )

    _check_faults_of_first_cluster(experiment)

    for setting in iter_settings(experiment):
        if setting.path in UNSUPPORTED_FIELDS and not setting.is_default:
            raise ValueError(
                f"{setting.path} must keep its default with several clusters, "
                "because it would change only the first"
            )


def _check_faults_of_first_cluster(experiment: ExperimentFields) -> None:
    clusters = experiment.clusters
    nodes_max = min(STRESSED_NODES_MAX, clusters.app_nodes // clusters.count)

    for index, fault in enumerate(experiment.faults):
        if fault.fault not in SUPPORTED_FAULTS:
            supported = " or ".join(SUPPORTED_FAULTS)
            raise ValueError(
                f"faults.{index}.fault ({fault.fault}) must be {supported} with several clusters"
            )
        if fault.fault == "stress-node" and fault.nodes > nodes_max:
            raise ValueError(
                f"faults.{index}.nodes ({fault.nodes}) must be at most {nodes_max}, "
                "to stay within the first cluster"
            )


def _check_smaller_cluster(experiment: ExperimentFields) -> None:
    if not experiment.workload.app_nodes:
        return

    # `lab heal` assumes all nodes of kind-config.yaml, so only a fault on the core node is safe.
    has_other_faults = any(fault.fault != "pause-broker" for fault in experiment.faults)
    if has_other_faults or experiment.runbook or experiment.hold:
        raise ValueError(
            "workload.app_nodes must be 0 with a runbook, with hold, "
            "or with a fault other than pause-broker"
        )


def _check_limits(experiment: ExperimentFields) -> None:
    length_s_by_phase = {
        "steady": experiment.steady_s,
        "outage": experiment.outage_s,
        "flood": experiment.flood_s,
        "recovery": experiment.recovery_s,
    }

    used_names = set()
    for index, limit in enumerate(experiment.limits):
        if limit.during is not None and length_s_by_phase[limit.during] == 0:
            raise ValueError(
                f"limits.{index}.during ({limit.during}) needs that phase: {limit.during}_s is 0"
            )
        if limit.from_s is not None and limit.from_s >= _recovery_end_s(experiment):
            raise ValueError(
                f"limits.{index}.from_s ({limit.from_s:g}) "
                "must be before the end of the recovery phase"
            )
        if limit.name in used_names:
            raise ValueError(f"limits.{index}.name ({limit.name}) is used twice")
        used_names.add(limit.name)


def _check_recovery_length(experiment: ExperimentFields) -> None:
    recovery_s = experiment.recovery_s
    metastable_after_s = experiment.metastable_after_s
    if recovery_s < metastable_after_s and not experiment.expected.limits_only:
        raise ValueError(
            f"recovery_s ({recovery_s:g}) must be at least "
            f"metastable_after_s ({metastable_after_s:g}), when link 10 is judged; "
            f"raise recovery_s, or add --set metastable_after_s={recovery_s:g}"
        )


def _check_scaling_faults(experiment: ExperimentFields) -> None:
    if _SCALING_FAULTS.issubset(fault.fault for fault in experiment.faults):
        raise ValueError(
            "faults cannot have both churn-pods and rolling-update, because each scales the app"
        )


def _check_cpu_requests(experiment: ExperimentFields) -> None:
    if experiment.kubernetes.cpu_requests == "honest" and not experiment.shape.capped:
        raise ValueError(
            "kubernetes.cpu_requests (honest) needs shape.capped: "
            "the requests follow from the nodes' CPU caps"
        )


def _check_runbook(experiment: ExperimentFields, known_links: Collection[int] | None) -> None:
    check_steps(experiment.runbook, known_links)

    scaling_faults = [fault.fault for fault in experiment.faults if fault.fault in _SCALING_FAULTS]
    for index, step in enumerate(experiment.runbook):
        if not is_possible(step, experiment):
            raise ValueError(f"runbook.{index}.action ({step.action}) needs {step.needs}")
        # The neighbour's agents would not get the key.
        is_new_run = known_links is not None
        if step.action == "new-gossip-key" and experiment.neighbour.shares_the_pool and is_new_run:
            raise ValueError(f"runbook.{index}.action (new-gossip-key) needs neighbour.pool own")
        if step.action == "scale-app" and scaling_faults:
            raise ValueError(
                f"runbook.{index}.action (scale-app) cannot be used with the fault "
                f"{scaling_faults[0]}, which also scales the app"
            )


def _check_stop_early(experiment: ExperimentFields) -> None:
    has_shortest_recovery = experiment.recovery_s_min is not None
    if not experiment.stop_early:
        if has_shortest_recovery:
            raise ValueError("recovery_s_min needs stop_early")
        return

    if not experiment.expected.links and not has_shortest_recovery:
        raise ValueError(
            "stop_early needs expected.links, or else recovery_s_min: "
            "how long the platform must hold"
        )

    for field in _FIELDS_THAT_NEED_RECOVERY:
        if attrgetter(field)(experiment):
            raise ValueError(
                f"stop_early cannot be used with {field}, which needs the recovery phase"
            )


def _check_limits_are_measured(experiment: ExperimentFields) -> None:
    end_s = _recovery_end_s(experiment)

    for index, limit in enumerate(experiment.limits):
        for need in limit.definition.needs:
            if need in experiment.unmet_needs:
                raise ValueError(
                    f"limits.{index}.series ({limit.series}) is not measured in this experiment: "
                    f"it needs {need}"
                )

        # With `hold`, the recovery phase can last longer than planned.
        if limit.to_s is not None and limit.to_s > end_s and not experiment.hold:
            needed_recovery_s = experiment.recovery_s + limit.to_s - end_s
            raise ValueError(
                f"limits.{index}.to_s ({limit.to_s:g}) must not be after the end of the recovery "
                f"phase ({end_s:g}); remove to_s, or add --set recovery_s={needed_recovery_s:g}"
            )


def _check_hypothesis_is_measured(experiment: ExperimentFields) -> None:
    # `_check_consul` has refused the links that need Consul, so only one cause is left.
    unmeasured = experiment.unmeasured_links.intersection(experiment.hypothesis_links)
    if unmeasured:
        raise ValueError(
            f"hypothesis_links has link {min(unmeasured)}, which is not measured in this "
            f"experiment: it needs {Need.ONE_CLUSTER}"
        )
