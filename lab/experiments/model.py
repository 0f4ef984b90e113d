"""Defines the fields of an experiment, from which `lab.experiments.experiment` makes its model.

An experiment is loaded from YAML, validated before anything starts, and stored with its run. The
run has four phases: a steady one without faults, the outage in which the faults are injected, the
flood of logs that follows it, and the recovery.

Each field declares its `Traits`, which say where it works. The descriptions of the fields and the
docstrings of the models are published in the schema and the manual. Rules that involve several
fields are in `lab.experiments.consistency`.
"""

from dataclasses import replace
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field, ValidationInfo, model_validator
from pydantic_core import PydanticCustomError

from lab.core.durations import Seconds
from lab.core.nodes import CAP_PERIOD_S
from lab.core.series_types import Need
from lab.core.strict import Strict
from lab.experiments.clusters import Clusters
from lab.experiments.consul import Consul
from lab.experiments.kafka import Kafka
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.limits import Limit
from lab.experiments.links import unmeasured_links
from lab.experiments.neighbour import ExpectedState, Neighbour
from lab.experiments.rest_of_pool import RestOfPool
from lab.experiments.runbook import RunbookStep
from lab.experiments.runtime import DEFAULT_RUNTIME, Runtime, runtime_for
from lab.experiments.shipper import (
    DEFAULT_SHIPPER,
    ComparedShipper,
    Shipper,
    ShipperDeployment,
    changed_shipper,
    with_compared,
)
from lab.experiments.time_lapse import FLOOD_S, TimeLapse, find_kafka_outage
from lab.experiments.traits import NOT_SIMULATED, SIMULATED, Traits
from lab.experiments.vault import Vault
from lab.faults.effects import Effect
from lab.faults.table import AnyFault
from lab.logs import table as shipper_table

LINES_PER_REQUEST = 20
"""The app's own default (manifests/workload/app.yaml)."""
WATCHES_MAX = 10_000
"""The most blocking queries. Each takes a connection on this machine, for which Docker's proxy
needs up to six open files."""
BACKLOG_S_MAX = 6 * 3600
"""The longest outage that a time-lapse can stand for. The load of `cascade` then writes 4 GB."""
NAME_PATTERN = r"^[a-z][a-z0-9-]{0,40}$"

# A field with one of these traits changes the nodes' steady CPU use.
_SIMULATED_LOAD = Traits(simulated=True, calibration=True)
_UNSIMULATED_LOAD = Traits(simulated=False, calibration=True)
_CHANGES_NODES = replace(
    _UNSIMULATED_LOAD, needs_kind="it changes the nodes; use workload.shipper_config"
)
_REPLACES_NODES = replace(_UNSIMULATED_LOAD, needs_kind="it replaces the nodes")

_ACTS_ON_KIND = Traits(simulated=False, needs_kind="actions change the nodes and the control plane")


def _require_existing_link(link: int, info: ValidationInfo) -> int:
    if info.context and link not in info.context["links"]:
        raise PydanticCustomError("unknown_link", "there is no such link")
    return link


Link = Annotated[int, AfterValidator(_require_existing_link)]
"""The number of a link.

`lab.experiments.load` passes the valid numbers as the validation's context. A stored run is read
without a context, so its numbers are not checked.
"""

AdaptablePath = Literal[
    # The lab adapts these to the machine (`lab.sizing.corrections`).
    "outage_s",
    "workload.backlog_s",
    "shape.cap_multiple",
    "shape.consul_cap_multiple",
    "workload.pods",
    "workload.requests_per_s",
    "workload.watches",
    # It adapts these, and the watches, to an existing cluster (`lab.backends.existing.adaptation`).
    "rest_of_pool",
    "kubernetes.max_skew",
    "expected.verdict",
    "expected.links",
]


class Workload(Strict):
    """Configures the pods and the user traffic.
    `requests_per_s` and `flood_lines_per_s` are totals over all pods.
    """

    pods: Annotated[int, _SIMULATED_LOAD] = Field(
        50,
        ge=1,
        le=5000,
        description="workload pods on all app nodes together; more than 110 only with --context",
    )
    app_nodes: Annotated[int, _REPLACES_NODES] = Field(
        0,
        ge=0,
        le=5,
        description="app nodes of a smaller cluster, which replaces the lab's until a run needs "
        "another; 0 for all nodes of kind-config.yaml",
    )
    agents_per_pod: Annotated[int, _UNSIMULATED_LOAD] = Field(
        1,
        ge=1,
        le=20,
        description="Consul agents in each pod; "
        "with more than one, a dead agent is replaced by one with a new name",
    )
    gossip_slowdown: Annotated[float, _UNSIMULATED_LOAD] = Field(
        1,
        ge=1,
        le=20,
        description="multiplies gossip intervals and time-outs, "
        "so a small machine can carry a large pool",
    )

    # The shipping of logs
    logging: Annotated[bool, _UNSIMULATED_LOAD] = Field(
        default=True,
        description="run Kafka and the logging sidecars; "
        "without them the app logs nothing, and links 0 and 1 cannot fire",
    )
    shipper: Annotated[Shipper, _UNSIMULATED_LOAD] = Field(
        DEFAULT_SHIPPER,
        description="program that ships the logs to Kafka; kafka-python is the lab's own sidecar, "
        "a -daemonset reads the pods' stdout, own needs shipper_image, "
        "and docker-fluentd needs shape.runtime dockerd",
    )
    shipper_config: Annotated[str, _UNSIMULATED_LOAD] = Field(
        "",
        description="your own config file for the shipper; "
        "it can use the variables KAFKA, KAFKA_TOPIC, LOG_FILE and STATE_DIR",
    )
    shipper_image: Annotated[str, _UNSIMULATED_LOAD] = Field(
        "",
        pattern=r"^([A-Za-z0-9][\w.:/-]*)?$",
        description="your own image for the shipper, as NAME:VERSION in your Docker",
    )
    shipper_command: Annotated[list[str], _UNSIMULATED_LOAD] = Field(
        default_factory=list,
        description="your own command for the shipper; $(CONFIG_FILE) is the path of its config",
    )
    deployment: Annotated[ShipperDeployment, _CHANGES_NODES] = ShipperDeployment()
    compared_shippers: Annotated[list[ComparedShipper], _UNSIMULATED_LOAD] = Field(
        default_factory=list,
        description="further shippers that ship the same lines, each to its own topic",
    )
    late_lines_s: Annotated[Seconds, NOT_SIMULATED] = Field(
        150,
        description="time that the final count waits for a shipper's missing lines; "
        "up to twice as long while they are still coming",
    )

    # The load on Consul
    consul_and_vault: Annotated[bool, _UNSIMULATED_LOAD] = Field(
        default=True,
        description="run Consul, Vault and the load balancer; "
        "without them links 5 to 9 are not measured",
    )
    services: Annotated[Literal["shared", "per-pod"], SIMULATED] = Field(
        "shared",
        description="shared: the pods only have the Consul service app; "
        "per-pod: each pod is also a workload with its own service, "
        "whose name passes to its replacement",
    )
    watches: Annotated[int, SIMULATED] = Field(
        0,
        ge=0,
        le=WATCHES_MAX,
        description="blocking queries from outside the cluster: "
        "all on the service app, or spread evenly over the services per pod",
    )

    # The users' requests, and the volume of logs
    requests_per_s: Annotated[float, _SIMULATED_LOAD] = Field(
        10,
        gt=0,
        le=2000,
        description="steady requests per second, sent without waiting for answers",
    )
    lines_per_request: Annotated[int, _SIMULATED_LOAD] = Field(
        LINES_PER_REQUEST,
        ge=1,
        le=2000,
        description="log lines that the app writes for each request; "
        "while Kafka is down, they pile up in the pods",
    )
    flood_lines_per_s: Annotated[float, SIMULATED] = Field(
        0,
        ge=0,
        le=50_000,
        description="synthetic log burst: lines per second in the flood phase, "
        "on top of those for requests; 0 for none",
    )
    backlog_s: Annotated[float, SIMULATED] = Field(
        0,
        ge=0,
        le=BACKLOG_S_MAX,
        exclude_if=lambda seconds: not seconds,
        description="the outage leaves the logs of this many seconds, which the pods write while "
        "Kafka is paused; 0 for real time; setting outage_s turns an adaptable backlog off",
    )
    backlog_nodes_share: Annotated[float, SIMULATED] = Field(
        1,
        gt=0,
        le=1,
        exclude_if=lambda share: share == 1,
        description="share of the app nodes whose pods write backlog_s, rounded to whole nodes "
        "and at least one; the others have only the logs of Kafka's real pause",
    )
    drain_s: Annotated[float, SIMULATED] = Field(
        FLOOD_S,
        ge=10,
        le=3600,
        exclude_if=lambda seconds: seconds == FLOOD_S,
        description="the lab adapts backlog_s so that the sidecars need this long to ship it, "
        "if nothing else takes their CPU",
    )
    through: Annotated[Literal["pods", "balancer"], SIMULATED] = Field(
        "pods",
        description="route of requests: pods (a NodePort, to any ready pod) "
        "or balancer (to the pods that are healthy in Consul)",
    )

    @property
    def own_services(self) -> int:
        """Return the number of workloads that have their own service in Consul."""
        if self.services == "per-pod" and self.consul_and_vault:
            return self.pods
        return 0

    @property
    def shippers(self) -> tuple[shipper_table.Shipper, ...]:
        """Return the workload's shipper, followed by the compared ones.

        The first shipper writes to the topic `logs`, unless it is a deployment.
        """
        first = changed_shipper(
            self.shipper, self.shipper_config, self.shipper_image, self.shipper_command
        )
        if self.deployment.path:
            first = shipper_table.DEPLOYED_SHIPPER
        return with_compared(first, self.compared_shippers)


class Shape(Strict):
    """Configures the CPU caps that let a small machine behave like large hosts."""

    capped: Annotated[bool, NOT_SIMULATED] = Field(
        default=True,
        description="cap the nodes' CPU; "
        "without caps the run starts sooner, but a flood cannot starve a node",
    )
    adapt: Annotated[bool, SIMULATED] = Field(
        default=True,
        description="with pinned nodes, let the lab adapt the values in adaptable to this machine; "
        "false keeps them all",
    )
    cap_multiple: Annotated[float, SIMULATED] = Field(
        2.5,
        gt=1,
        le=20,
        description="CPU cap of an app node, as a multiple of its steady use; "
        "the fault waits until that holds within 5 %",
    )
    cap_period_s: Annotated[float, SIMULATED] = Field(
        CAP_PERIOD_S,
        ge=CAP_PERIOD_S,
        le=1,
        description="CFS period of an app node's cap; with a longer one the kernel keeps closer "
        "to pods_weight, and a throttled node stalls longer",
    )
    pods_weight: Annotated[float, SIMULATED] = Field(
        96,
        ge=1,
        le=1000,
        description="CPU weight of all pods of an app node, as a multiple of that of its system "
        "services: 96 as on 96 cores with cgroup v1, 37.5 as on 96 cores with cgroup v2",
    )
    pinned: Annotated[bool, SIMULATED] = Field(
        default=False,
        description="run each app node on one core, so that pods_weight counts as on a host whose "
        "cores are all busy; otherwise kubelet and runtime also use this machine's idle cores",
    )
    kubelet_housekeeping_s: Annotated[float, _UNSIMULATED_LOAD] = Field(
        10,
        ge=1,
        le=10,
        description="interval at which a kubelet collects its containers' statistics; "
        "a shorter one gives it the periodic work of more pods",
    )
    runtime: Annotated[Runtime, _REPLACES_NODES] = Field(
        DEFAULT_RUNTIME,
        description="container runtime of the app nodes: containerd, or dockerd "
        "(one Docker daemon per node, as in the incident; "
        "its node image is built on first use, and the cluster is recreated)",
    )
    core_cap_cores: Annotated[float, SIMULATED] = Field(
        0.4,
        gt=0,
        le=16,
        description="CPU cap of the core node (Kafka, Consul servers, Vault, balancer) in cores; "
        "raised to 2.5 times its idle use, or 4 times with consul_cap_multiple, "
        "if the host has the CPU",
    )
    consul_cap_multiple: Annotated[float, SIMULATED] = Field(
        0,
        ge=0,
        le=100,
        description="CPU cap of each Consul server, as a multiple of the servers' mean steady use, "
        "but at least 1.2 times the leader's; 0 for no cap",
    )
    node_grace_period_s: Annotated[float, SIMULATED] = Field(
        12,
        ge=10,
        le=300,
        description="time without a heartbeat after which a node is NotReady; "
        "Kubernetes' default was 40 s in 2019",
    )


ExpectedRecovery = Literal["recovered", "not recovered"]


class Expected(Strict):
    """States the expected result of a run."""

    verdict: Annotated[Literal["held", "deviated"], SIMULATED]
    links: Annotated[list[Link], SIMULATED] = Field(
        default_factory=list, description="links that must fire, each after one of its causes"
    )
    neighbour: Annotated[ExpectedState, SIMULATED] = Field(
        "unasked",
        description="state of the neighbour: calm, "
        "poisoned (it stays Ready, but link 5 or 6 fires there), "
        "lost (a node fails after the stand-in's members came), or unasked (any)",
    )
    recovery: Annotated[ExpectedRecovery | None, SIMULATED] = Field(
        default=None,
        exclude_if=lambda recovery: recovery is None,
        description="state of the platform at the end of the run; null accepts both",
    )
    backlog_may_grow: Annotated[bool, SIMULATED] = Field(
        default=True,
        exclude_if=lambda may_grow: may_grow,
        description="false fails a run whose backlog of logs still grows at the end; "
        "lab run --fix sets it",
    )
    limits_only: Annotated[bool, SIMULATED] = Field(
        default=False,
        exclude_if=lambda limits_only: not limits_only,
        description="the limits alone decide the verdict; "
        "true in a file with limits that has neither expected nor hypothesis_links",
    )


class ExperimentFields(Strict):
    """Holds the fields of an `Experiment`, before the check that they fit together."""

    name: Annotated[str, SIMULATED] = Field(
        pattern=NAME_PATTERN,
        description="lower-case letters, digits and hyphens, at most 41; begins with a letter",
    )
    title: Annotated[str, SIMULATED]
    hypothesis: Annotated[str, SIMULATED] = Field(
        description="a sentence for the report; limits and links decide the verdict"
    )
    hypothesis_links: Annotated[list[Link], SIMULATED] = Field(
        default_factory=list,
        description="links that must not fire by the hypothesis; the verdict depends only on "
        "these; empty means all links, but if expected.verdict is held, "
        "the links that the injected faults fire directly are left out",
    )
    seed: Annotated[int, SIMULATED] = Field(
        20190115,
        ge=0,
        description="seed of every random choice; the same seed makes the same choices",
    )
    adaptable: Annotated[list[AdaptablePath], SIMULATED] = Field(
        default_factory=list,
        exclude_if=lambda paths: not paths,
        description="values that the lab may adapt to this machine or to --context; "
        "setting an inherited value takes it off the list",
    )

    # The phases, and the end of the run
    steady_s: Annotated[float, SIMULATED] = Field(
        45,
        ge=10,
        le=3600,
        description="seconds of steady state before the timeline starts; "
        "the lab sizes the nodes first",
    )
    outage_s: Annotated[Seconds, SIMULATED] = Field(
        0,
        description="length of the outage phase; "
        "a fault that ends with the phase follows when --set or an extending file changes this",
    )
    flood_s: Annotated[Seconds, SIMULATED] = Field(
        0, description="length of the flood phase, which starts when the outage ends"
    )
    recovery_s: Annotated[Seconds, SIMULATED] = Field(
        120,
        description="length of the recovery phase; "
        "at least metastable_after_s, unless only limits decide",
    )
    recovery_ends_early: Annotated[bool, SIMULATED] = Field(
        default=False,
        description="end the run once the platform has recovered; "
        "saves time, but hides a later relapse; not simulated",
    )
    recovery_stable_s: Annotated[float, SIMULATED] = Field(
        30,
        ge=1,
        le=3600,
        description="the platform has recovered once it has been steady at full load for this long",
    )
    stop_early: Annotated[bool, NOT_SIMULATED] = Field(
        default=False,
        description="end the recovery phase once link 10 is decided "
        "and the last expected link fired a minute ago; not simulated",
    )
    recovery_s_min: Annotated[Seconds | None, NOT_SIMULATED] = Field(
        None,
        exclude_if=lambda seconds: seconds is None,
        description="with stop_early and no expected.links: end the recovery phase once it has "
        "lasted this long, and the platform has been calm for a minute; "
        "--fix raises it to the length in the run without the fix; not simulated",
    )
    hold: Annotated[bool, _ACTS_ON_KIND] = Field(
        default=False,
        description="allow `lab act`, and stay in the recovery phase until `lab act end`, "
        "for at most an hour",
    )
    metastable_after_s: Annotated[Seconds, SIMULATED] = Field(
        60,
        description="the run is metastable if the steady state is not back this long "
        "after Kafka's return and the flood's end",
    )

    # The platform and its load
    workload: Workload = Workload()
    shape: Shape = Shape()
    agents: Annotated[int | None, SIMULATED] = Field(
        None,
        ge=1,
        le=100_000,
        description="simulator only: number of workload pods, with nodes and traffic in "
        "proportion; null for workload.pods",
    )
    kubernetes: Kubernetes = Kubernetes()
    kafka: Kafka = Field(Kafka(), exclude_if=lambda kafka: not kafka.quota)
    consul: Consul = Consul()
    rest_of_pool: RestOfPool = Field(RestOfPool(), exclude_if=lambda rest: rest == RestOfPool())
    vault: Vault = Vault()
    neighbour: Neighbour = Neighbour()
    clusters: Clusters = Clusters()

    # What is done to the platform
    faults: Annotated[list[Annotated[AnyFault, Field(discriminator="fault")]], SIMULATED] = Field(
        default_factory=list
    )
    runbook: Annotated[list[RunbookStep], _ACTS_ON_KIND] = Field(
        default_factory=list,
        description="actions that an operator takes during the run, each with its trigger",
    )
    components: Annotated[list[str], SIMULATED] = Field(
        default_factory=list,
        description="your own fixes: folders with a kustomize Component, "
        "applied in this order before the run starts",
    )

    # How the run is judged
    limits: Annotated[list[Limit], SIMULATED] = Field(
        default_factory=list,
        description="thresholds on measured series, such as SLOs; a broken limit fails the run; "
        "a file with limits needs no expected",
    )
    expected: Expected

    @model_validator(mode="before")
    @classmethod
    def _default_expected(cls, fields: Any) -> Any:
        """Let a file with limits omit `expected`. Links then count only if the file names some."""
        if not isinstance(fields, dict) or not fields.get("limits") or "expected" in fields:
            return fields

        expected = {"verdict": "held", "limits_only": not fields.get("hypothesis_links")}
        return {**fields, "expected": expected}

    @model_validator(mode="after")
    def _check_limits_only(self) -> "ExperimentFields":
        if not self.expected.limits_only:
            return self

        names_links = self.expected.links or self.hypothesis_links
        if not self.limits or self.expected.verdict != "held" or names_links:
            raise ValueError(
                "expected.limits_only needs limits and expected.verdict held, "
                "without expected.links or hypothesis_links"
            )
        return self

    @property
    def time_lapse(self) -> TimeLapse | None:
        """Return the plan for writing `workload.backlog_s`, or None for an outage in real time."""
        workload = self.workload
        outage = find_kafka_outage(self.faults)
        if not workload.backlog_s or outage is None:
            return None

        return TimeLapse(
            begin_s=outage.inject_at_s,
            return_s=outage.heal_at_s,
            backlog_s=workload.backlog_s,
            lines_per_s=workload.requests_per_s * workload.lines_per_request,
            nodes_share=workload.backlog_nodes_share,
        )

    @property
    def unmet_needs(self) -> frozenset[Need]:
        """Return the needs that these settings do not meet. Series with those are not measured."""
        workload = self.workload
        runtime = self.shape.runtime
        has_shipper_per_node = any(shipper.per_node for shipper in workload.shippers)
        effects = {effect for fault in self.faults for effect in fault.effects}

        is_met_by_need = {
            Need.LOGGING: workload.logging,
            Need.SHIPPERS: workload.logging,
            Need.QUOTA: self.kafka.quota,
            Need.CONSUL: workload.consul_and_vault,
            Need.REST_OF_POOL: self.rest_of_pool.members > 0,
            Need.RUNTIME_PROBES: runtime != DEFAULT_RUNTIME or has_shipper_per_node,
            Need.LOG_FILES: runtime_for(runtime, workload.shipper).logs_to_files,
            Need.CAPS: self.shape.capped,
            Need.ONE_CLUSTER: self.clusters.count == 1,
            Need.POD_KILLS: Effect.PODS_KILLED in effects,
            Need.NODE_STOPS: Effect.NODES_STOPPED in effects,
            Need.LEADER_KILLS: Effect.LEADER_KILLED in effects,
        }
        return frozenset(need for need, is_met in is_met_by_need.items() if not is_met)

    @property
    def unmeasured_links(self) -> frozenset[int]:
        """Return the links for which a run of this experiment has no probes."""
        has_consul = self.workload.consul_and_vault
        return unmeasured_links(has_consul=has_consul, clusters=self.clusters.count)

    def limits_that_need(self, need: Need) -> list[Limit]:
        """Return the limits whose series are only measured if this need is met."""
        return [limit for limit in self.limits if need in limit.definition.needs]
