"""Defines the data model of an experiment, which is loaded from YAML, validated before anything starts, and stored with the run."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field, PrivateAttr, ValidationInfo, model_validator
from pydantic_core import PydanticCustomError

from lab.core.durations import Seconds
from lab.core.nodes import CAP_PERIOD_S
from lab.core.series_types import Need
from lab.core.strict import Strict
from lab.experiments.clusters import STRESSED_NODES_MAX, SUPPORTED_FAULTS, UNSUPPORTED_FIELDS, Clusters
from lab.experiments.consul import Consul
from lab.experiments.fault_times import check_same_kind, check_stopped_programs, default_heal_at_s
from lab.experiments.kafka import Kafka
from lab.experiments.kubernetes import Kubernetes
from lab.experiments.limits import Limit
from lab.experiments.links import LINKS_THAT_NEED_CONSUL, unmeasured_links
from lab.experiments.neighbour import ExpectedState, Neighbour
from lab.experiments.runbook import RunbookStep, check_steps, is_possible
from lab.experiments.runtime import DEFAULT_RUNTIME, Runtime, runtime_for
from lab.experiments.shipper import DEFAULT_SHIPPER, ComparedShipper, Shipper, ShipperDeployment, changed_shipper, with_compared
from lab.experiments.time_lapse import TimeLapse, check_backlog, only_outage
from lab.experiments.traits import NOT_SIMULATED, SIMULATED, Traits, iter_settings
from lab.experiments.vault import Vault
from lab.faults.effects import Effect
from lab.faults.fault import Action
from lab.faults.table import AnyFault, AnyRemedy
from lab.logs import table as shipper_table
from lab.logs.objects import read_shipper_config

LINES_PER_REQUEST = 20
"""This is the app's default (manifests/workload/app.yaml)."""
WATCHES_MAX = 10_000
"""Each blocking query takes a connection on this machine, for which Docker's proxy needs up to six open files."""
BACKLOG_S_MAX = 6 * 3600
"""The load of `cascade` writes 4 GB in these six hours."""
NAME_PATTERN = r"^[a-z][a-z0-9-]{0,40}$"
_ACTS_ON_KIND = Traits(simulated=False, needs_kind="actions change the nodes and the control plane")


def _require_existing_link(link: int, info: ValidationInfo) -> int:
    """Refuse a link that is not among the `links` of the context. Stored runs are read without them."""
    if info.context and link not in info.context["links"]:
        raise PydanticCustomError("unknown_link", "there is no such link")
    return link


Link = Annotated[int, AfterValidator(_require_existing_link)]
"""A link is given by its number. `lab.experiments.load` passes the valid numbers as the context."""


class Workload(Strict):
    """Configures the pods and the user traffic. `requests_per_s` and `flood_lines_per_s` are totals over all pods."""

    pods: Annotated[int, Traits(simulated=True, calibration=True)] = Field(
        50, ge=1, le=5000, description="workload pods on all app nodes together; more than 110 only with --context"
    )
    agents_per_pod: Annotated[int, Traits(simulated=False, calibration=True)] = Field(
        1,
        ge=1,
        le=20,
        description="Consul agents in each pod; with more than one, a dead agent is replaced by one with a new name",
    )
    gossip_slowdown: Annotated[float, Traits(simulated=False, calibration=True)] = Field(
        1,
        ge=1,
        le=20,
        description="multiplies gossip intervals and time-outs, so a small machine can carry a large pool",
    )
    logging: Annotated[bool, Traits(simulated=False, calibration=True)] = Field(
        default=True,
        description="run Kafka and the logging sidecars; without them the app logs nothing, and links 0 and 1 cannot fire",
    )
    shipper: Annotated[Shipper, Traits(simulated=False, calibration=True)] = Field(
        DEFAULT_SHIPPER,
        description="program that ships the logs to Kafka; kafka-python is the lab's own sidecar, a -daemonset reads the pods' stdout, "
        "own needs shipper_image, and docker-fluentd needs shape.runtime dockerd",
    )
    shipper_config: Annotated[str, Traits(simulated=False, calibration=True)] = Field(
        "", description="your own config file for the shipper; it can use the variables KAFKA, KAFKA_TOPIC, LOG_FILE and STATE_DIR"
    )
    shipper_image: Annotated[str, Traits(simulated=False, calibration=True)] = Field(
        "", pattern=r"^([A-Za-z0-9][\w.:/-]*)?$", description="your own image for the shipper, as NAME:VERSION in your Docker"
    )
    shipper_command: Annotated[list[str], Traits(simulated=False, calibration=True)] = Field(
        default_factory=list, description="your own command for the shipper; $(CONFIG_FILE) is the path of its config"
    )
    deployment: Annotated[
        ShipperDeployment, Traits(simulated=False, calibration=True, needs_kind="it changes the nodes; use workload.shipper_config")
    ] = ShipperDeployment()
    compared_shippers: Annotated[list[ComparedShipper], Traits(simulated=False, calibration=True)] = Field(
        default_factory=list, description="further shippers that ship the same lines, each to its own topic"
    )
    late_lines_s: Annotated[Seconds, NOT_SIMULATED] = Field(
        150, description="time that the final count waits for a shipper's missing lines; up to twice as long while they are still coming"
    )
    consul_and_vault: Annotated[bool, Traits(simulated=False, calibration=True)] = Field(
        default=True, description="run Consul, Vault and the load balancer; without them links 5 to 9 are not measured"
    )
    services: Annotated[Literal["shared", "per-pod"], SIMULATED] = Field(
        "shared",
        description="shared: the pods only have the Consul service app; per-pod: each pod is also a workload with its own service, "
        "whose name passes to its replacement",
    )
    watches: Annotated[int, SIMULATED] = Field(
        0,
        ge=0,
        le=WATCHES_MAX,
        description="blocking queries from outside the cluster: all on the service app, or spread evenly over the services per pod",
    )
    requests_per_s: Annotated[float, Traits(simulated=True, calibration=True)] = Field(
        10, gt=0, le=2000, description="steady requests per second, sent without waiting for answers"
    )
    lines_per_request: Annotated[int, Traits(simulated=True, calibration=True)] = Field(
        LINES_PER_REQUEST,
        ge=1,
        le=2000,
        description="log lines that the app writes for each request; while Kafka is down, they pile up in the pods",
    )
    flood_lines_per_s: Annotated[float, SIMULATED] = Field(
        0,
        ge=0,
        le=50_000,
        description="synthetic log burst: lines per second in the flood phase, on top of those for requests; 0 for none",
    )
    backlog_s: Annotated[float, SIMULATED] = Field(
        0,
        ge=0,
        le=BACKLOG_S_MAX,
        exclude_if=lambda seconds: not seconds,
        description="the outage leaves the logs of this many seconds, which the pods write while Kafka is paused; 0 for real time, "
        "which --set outage_s also selects",
    )
    through: Annotated[Literal["pods", "balancer"], SIMULATED] = Field(
        "pods",
        description="route of requests: pods (a NodePort, to any ready pod) or balancer (to the pods that are healthy in Consul)",
    )

    @property
    def own_services(self) -> int:
        """Return the number of workloads that have their own service in Consul."""
        return self.pods if self.services == "per-pod" and self.consul_and_vault else 0

    @property
    def shippers(self) -> tuple[shipper_table.Shipper, ...]:
        """Return all shippers of a run. The first one writes to the topic `logs`, unless it is a deployment."""
        first = changed_shipper(self.shipper, self.shipper_config, self.shipper_image, self.shipper_command)
        return with_compared(shipper_table.DEPLOYED_SHIPPER if self.deployment.path else first, self.compared_shippers)


class Shape(Strict):
    """Configures the CPU caps that let a small machine behave like large hosts."""

    capped: Annotated[bool, NOT_SIMULATED] = Field(
        default=True, description="cap the nodes' CPU; without caps the run starts sooner, but a flood cannot starve a node"
    )
    adapt: Annotated[bool, SIMULATED] = Field(
        default=True,
        description="with pinned nodes, let the lab use fewer pods (at least 10) and a lower cap_multiple (at least 2) if they do not "
        "fit, and adapt the time-lapse and Consul's cap "
        "to the cost of a line if they equal cascade's; values from --set always stay",
    )
    cap_multiple: Annotated[float, SIMULATED] = Field(
        2.5,
        gt=1,
        le=20,
        description="CPU cap of an app node, as a multiple of its steady use; the fault waits until that holds within 5 %",
    )
    cap_period_s: Annotated[float, SIMULATED] = Field(
        CAP_PERIOD_S,
        ge=CAP_PERIOD_S,
        le=1,
        description="CFS period of an app node's cap; with a longer one the kernel keeps closer to pods_weight, "
        "and a throttled node stalls longer",
    )
    pods_weight: Annotated[float, SIMULATED] = Field(
        96,
        ge=1,
        le=1000,
        description="CPU weight of all pods of an app node, as a multiple of that of its system services: "
        "96 as on 96 cores with cgroup v1, 37.5 as on 96 cores with cgroup v2",
    )
    pinned: Annotated[bool, SIMULATED] = Field(
        default=False,
        description="run each app node on one core, so that pods_weight counts as on a host whose cores are all busy; "
        "otherwise kubelet and runtime also use this machine's idle cores",
    )
    kubelet_housekeeping_s: Annotated[float, Traits(simulated=False, calibration=True)] = Field(
        10,
        ge=1,
        le=10,
        description=(
            "interval at which a kubelet collects its containers' statistics; a shorter one gives it the periodic work of more pods"
        ),
    )
    runtime: Annotated[Runtime, Traits(simulated=False, calibration=True, needs_kind="it replaces the nodes")] = Field(
        DEFAULT_RUNTIME,
        description="container runtime of the app nodes: containerd, or dockerd (one Docker daemon per node, as in the incident; "
        "its node image is built on first use, and the cluster is recreated)",
    )
    core_cap_cores: Annotated[float, SIMULATED] = Field(
        0.4,
        gt=0,
        le=16,
        description="CPU cap of the core node (Kafka, Consul servers, Vault, balancer) in cores; "
        "raised to 2.5 times its idle use, or 4 times with consul_cap_multiple, if the host has the CPU",
    )
    consul_cap_multiple: Annotated[float, SIMULATED] = Field(
        0,
        ge=0,
        le=100,
        description="CPU cap of each Consul server, as a multiple of the servers' mean steady use, but at least 1.2 times the leader's; "
        "0 for no cap",
    )
    node_grace_period_s: Annotated[float, SIMULATED] = Field(
        12, ge=10, le=300, description="time without a heartbeat after which a node is NotReady; Kubernetes' default was 40 s in 2019"
    )


class Expected(Strict):
    """States the expected result of a run."""

    verdict: Annotated[Literal["held", "deviated"], SIMULATED]
    links: Annotated[list[Link], SIMULATED] = Field(default_factory=list, description="links that must fire, each after one of its causes")
    neighbour: Annotated[ExpectedState, SIMULATED] = Field(
        "unasked",
        description="state of the neighbour: calm, poisoned (it stays Ready, but link 5 or 6 fires there), or unasked (any)",
    )
    backlog_may_grow: Annotated[bool, SIMULATED] = Field(
        True, exclude_if=bool, description="false fails a run whose backlog of logs still grows at the end; lab run --fix sets it"
    )
    limits_only: Annotated[bool, SIMULATED] = Field(
        False,
        exclude_if=lambda is_set: not is_set,
        description="the limits alone decide the verdict; true in a file with limits that has neither expected nor hypothesis_links",
    )


@dataclass(frozen=True, slots=True)
class _ValueOrigin:
    """Records where the values of an experiment came from. Experiments with equal values are equal whatever their origin."""

    user_set: frozenset[str] = field(default=frozenset(), compare=False)
    notices: tuple[str, ...] = field(default=(), compare=False)


class Experiment(Strict):
    """An experiment has four phases: steady, outage, flood and recovery."""

    name: Annotated[str, SIMULATED] = Field(
        pattern=NAME_PATTERN, description="lower-case letters, digits and hyphens, at most 41; begins with a letter"
    )
    title: Annotated[str, SIMULATED]
    hypothesis: Annotated[str, SIMULATED] = Field(description="a sentence for the report; limits and links decide the verdict")
    hypothesis_links: Annotated[list[Link], SIMULATED] = Field(
        default_factory=list,
        description="links that must not fire by the hypothesis; the verdict depends only on these; empty means all links, "
        "but if expected.verdict is held, the links that the injected faults fire directly are left out",
    )
    seed: Annotated[int, SIMULATED] = Field(20190115, ge=0, description="seed of every random choice; the same seed makes the same choices")
    steady_s: Annotated[float, SIMULATED] = Field(
        45, ge=10, le=3600, description="seconds of steady state before the timeline starts; the lab sizes the nodes first"
    )
    outage_s: Annotated[Seconds, SIMULATED] = Field(
        0, description="length of the outage phase; a fault that ends with the phase follows when --set changes this"
    )
    flood_s: Annotated[Seconds, SIMULATED] = Field(0, description="length of the flood phase, which starts when the outage ends")
    recovery_s: Annotated[Seconds, SIMULATED] = Field(
        120, description="length of the recovery phase; at least metastable_after_s, unless only limits decide"
    )
    recovery_ends_early: Annotated[bool, SIMULATED] = Field(
        default=False, description="end the run once the platform has recovered; saves time, but hides a later relapse; not simulated"
    )
    recovery_stable_s: Annotated[float, SIMULATED] = Field(
        30, ge=1, le=3600, description="the platform has recovered once it has been steady at full load for this long"
    )
    stop_early: Annotated[bool, NOT_SIMULATED] = Field(
        default=False,
        description="end the recovery phase once link 10 is decided and the last expected link fired a minute ago; not simulated",
    )
    recovery_s_min: Annotated[Seconds | None, NOT_SIMULATED] = Field(
        None,
        exclude_if=lambda seconds: seconds is None,
        description="with stop_early and no expected.links: end the recovery phase once it has lasted this long, and the platform "
        "has been calm for a minute; --fix raises it to the length in the run without the fix; not simulated",
    )
    hold: Annotated[bool, _ACTS_ON_KIND] = Field(
        default=False, description="allow `lab act`, and stay in the recovery phase until `lab act end`, for at most an hour"
    )
    metastable_after_s: Annotated[Seconds, SIMULATED] = Field(
        60,
        description="the run is metastable if the steady state is not back this long after Kafka's return and the flood's end",
    )
    workload: Workload = Workload()
    shape: Shape = Shape()
    agents: Annotated[int | None, SIMULATED] = Field(
        None,
        ge=1,
        le=100_000,
        description="simulator only: number of workload pods, with nodes and traffic in proportion; null for workload.pods",
    )
    kubernetes: Kubernetes = Kubernetes()
    kafka: Kafka = Field(Kafka(), exclude_if=lambda kafka: not kafka.quota)
    consul: Consul = Consul()
    vault: Vault = Vault()
    neighbour: Neighbour = Neighbour()
    clusters: Clusters = Clusters()
    faults: Annotated[list[Annotated[AnyFault, Field(discriminator="fault")]], SIMULATED] = Field(default_factory=list)
    remedies: Annotated[list[AnyRemedy], NOT_SIMULATED] = Field(default_factory=list, description="actions at fixed times during the run")
    runbook: Annotated[list[RunbookStep], _ACTS_ON_KIND] = Field(
        default_factory=list, description="actions that an operator takes once the incident has begun, each with its trigger"
    )
    components: Annotated[list[str], SIMULATED] = Field(
        default_factory=list,
        description="your own fixes: folders with a kustomize Component, applied in this order before the run starts",
    )
    limits: Annotated[list[Limit], SIMULATED] = Field(
        default_factory=list,
        description="thresholds on measured series, such as SLOs; a broken limit fails the run; a file with limits needs no expected",
    )
    expected: Expected
    _origin: _ValueOrigin = PrivateAttr(_ValueOrigin())

    @model_validator(mode="before")
    @classmethod
    def _expect_kept_limits(cls, fields: Any) -> Any:
        """Let a file with limits omit `expected`. Links then count only if it names them."""
        if not isinstance(fields, dict) or not fields.get("limits") or "expected" in fields:
            return fields
        return {**fields, "expected": {"verdict": "held", "limits_only": not fields.get("hypothesis_links")}}

    @model_validator(mode="after")
    def _check_limits_only(self) -> "Experiment":
        expected = self.expected
        if expected.limits_only and (not self.limits or expected.verdict != "held" or expected.links or self.hypothesis_links):
            raise ValueError("expected.limits_only needs limits and expected.verdict held, without expected.links or hypothesis_links")
        return self

    @model_validator(mode="after")
    def _set_default_heals(self) -> "Experiment":
        for number, spec in enumerate(self.faults):
            if spec.has_default_heal:
                if spec.inject_at_s >= self.outage_s:
                    raise ValueError(
                        f"faults.{number}.inject_at_s ({spec.inject_at_s:g}) must be before outage_s ({self.outage_s:g}), "
                        "which ends the fault; set outage_s to the length of the outage"
                    )
                heal_at_s = default_heal_at_s(spec, self.faults, self.outage_s)
                self.faults[number] = spec.model_copy(update={"heal_at_s": float(heal_at_s)})
        return self

    @model_validator(mode="after")
    def _check_consistency(self) -> "Experiment":
        for number, spec in enumerate(self.faults):
            if spec.heal_at_s > self.outage_s:
                raise ValueError(f"faults.{number}.heal_at_s ({spec.heal_at_s:g}) must not be after outage_s ({self.outage_s:g})")
            if spec.fault == "churn-pods" and spec.pods_high != self.workload.pods:
                raise ValueError(f"faults.{number}.pods_high ({spec.pods_high}) must be workload.pods ({self.workload.pods})")
        check_same_kind(self.faults)
        for number, remedy in enumerate(self.remedies):
            if remedy.heal_at_s > self.outage_s + self.flood_s + self.recovery_s:
                raise ValueError(f"remedies.{number}.heal_at_s ({remedy.heal_at_s:g}) must not be after the end of the recovery phase")
        if self.workload.shipper == "docker-fluentd" and self.shape.runtime != "dockerd":
            raise ValueError(f"workload.shipper (docker-fluentd) needs shape.runtime dockerd: {self.shape.runtime} has no logging drivers")
        if not self.workload.logging:
            self._check_without_kafka()
        self._check_without_consul()
        self._check_neighbour()
        self._check_clusters()
        self._check_limit_times()
        if self.recovery_s < self.metastable_after_s and not self.expected.limits_only:
            raise ValueError(
                f"recovery_s ({self.recovery_s:g}) must be at least metastable_after_s ({self.metastable_after_s:g}), "
                f"when link 10 is judged; raise recovery_s, or add --set metastable_after_s={self.recovery_s:g}"
            )
        return self

    @model_validator(mode="after")
    def _check_stopped_programs(self, info: ValidationInfo) -> "Experiment":
        """Refuse faults that undo each other. Stored runs are read without a context, and keep theirs."""
        if info.context:
            check_stopped_programs(self.faults)
        return self

    @model_validator(mode="after")
    def _check_backlog(self) -> "Experiment":
        if self.workload.backlog_s:
            check_backlog(self.workload.backlog_s, self.faults)
        return self

    @model_validator(mode="after")
    def _check_scaling_faults(self) -> "Experiment":
        if {"churn-pods", "rolling-update"} <= {spec.fault for spec in self.faults}:
            raise ValueError("faults cannot have both churn-pods and rolling-update, because each scales the app")
        return self

    @model_validator(mode="after")
    def _check_cpu_requests(self) -> "Experiment":
        if self.kubernetes.cpu_requests == "honest" and not self.shape.capped:
            raise ValueError("kubernetes.cpu_requests (honest) needs shape.capped: the requests follow from the nodes' CPU caps")
        return self

    @model_validator(mode="after")
    def _check_runbook(self, info: ValidationInfo) -> "Experiment":
        check_steps(self.runbook, info.context["links"] if info.context else None)
        for number, step in enumerate(self.runbook):
            if not is_possible(step, self):
                raise ValueError(f"runbook.{number}.action ({step.action}) needs {step.needs}")
            for spec in self.faults:
                if step.action == "scale-app" and spec.fault in ("churn-pods", "rolling-update"):
                    raise ValueError(
                        f"runbook.{number}.action (scale-app) cannot be used with the fault {spec.fault}, which also scales the app"
                    )
        return self

    @model_validator(mode="after")
    def _check_stop_early(self) -> "Experiment":
        if not self.stop_early and self.recovery_s_min is not None:
            raise ValueError("recovery_s_min needs stop_early")
        if not self.stop_early:
            return self
        if not self.expected.links and self.recovery_s_min is None:
            raise ValueError("stop_early needs expected.links, or else recovery_s_min: how long the platform must hold")
        conflicts = {name: getattr(self, name) for name in ("hold", "runbook", "remedies", "limits", "recovery_ends_early")}
        for path in (path for path, value in {**conflicts, "neighbour.pods": self.neighbour.pods}.items() if value):
            raise ValueError(f"stop_early cannot be used with {path}, which needs the recovery phase")
        return self

    def _check_without_kafka(self) -> None:
        if self.workload.flood_lines_per_s:
            raise ValueError(f"workload.flood_lines_per_s ({self.workload.flood_lines_per_s:g}) must be 0 without workload.logging")
        if self.workload.deployment.path:
            raise ValueError("workload.deployment needs workload.logging")
        if self.kafka.quota:
            raise ValueError("kafka.quota needs workload.logging, because Kafka does not run without it")
        if [shipper.name for shipper in self.workload.shippers] != [DEFAULT_SHIPPER]:
            raise ValueError(f"workload.shipper ({self.workload.shipper}) needs workload.logging")
        for number, spec in enumerate(self.faults):
            if spec.target in ("broker", "shippers"):
                raise ValueError(f"faults.{number}.fault ({spec.fault}) needs workload.logging, because Kafka does not run without it")

    def _check_without_consul(self) -> None:
        workload = self.workload
        needs_consul = {
            "workload.through": workload.through == "balancer",
            "workload.watches": workload.watches,
            "workload.agents_per_pod": workload.agents_per_pod > 1,
            "neighbour.pods": self.neighbour.pods,
            "remedies": self.remedies,
            "hypothesis_links": set(self.hypothesis_links) & LINKS_THAT_NEED_CONSUL,
            **{f"faults.{number}.fault": spec.target in ("agents", "consul", "balancer") for number, spec in enumerate(self.faults)},
        }
        for path in (path for path, needed in needs_consul.items() if needed and not workload.consul_and_vault):
            raise ValueError(f"{path} has a value that needs workload.consul_and_vault")

    @model_validator(mode="after")
    def _check_shipper(self, info: ValidationInfo) -> "Experiment":
        """Refuse a shipper that cannot start. Stored runs are read without a context, because their config file may be gone."""
        name, first = self.workload.shipper, self.workload.shippers[0]
        if first.deployed or self.workload.deployment != ShipperDeployment():
            self._check_deployment()
            return self
        if first.service and (first.name != name or self.workload.compared_shippers):
            raise ValueError(f"workload.shipper ({name}) is part of the node, so it cannot be changed or compared with others")
        if not first.image and not first.service:
            raise ValueError(f"workload.shipper ({name}) needs workload.shipper_image")
        if name == DEFAULT_SHIPPER and self.workload.shipper_config and not self.workload.shipper_image:
            raise ValueError("workload.shipper_config needs the program that reads it, such as workload.shipper fluent-bit")
        if name == DEFAULT_SHIPPER and self.workload.shipper_image and not self.workload.shipper_command:
            raise ValueError("workload.shipper_image needs workload.shipper own or own-daemonset, or the name of the stock shipper in it")
        if info.context and self.workload.shipper_config:
            if first.command and not shipper_table.SHIPPERS[name].config and not self.workload.shipper_command:
                raise ValueError(
                    f"workload.shipper_config needs the program that reads it, such as workload.shipper fluent-bit, not {name}"
                )
            read_shipper_config(first.config)
        if info.context:
            self._check_shipper_command()
        return self

    def _check_shipper_command(self) -> None:
        workload, first = self.workload, self.workload.shippers[0]
        stock = shipper_table.SHIPPERS[workload.shipper]
        runs_lab_script = stock.command and not stock.config and not workload.shipper_command
        if runs_lab_script and workload.shipper_image and stock.name.removesuffix("-daemonset") not in workload.shipper_image:
            raise ValueError(
                "workload.shipper_image needs workload.shipper own or own-daemonset, or workload.shipper_command, "
                f"because the command of {stock.name} fits only the lab's image"
            )
        if not first.config and any("$(CONFIG_FILE)" in word for word in first.command):
            raise ValueError("workload.shipper_command uses $(CONFIG_FILE), which needs workload.shipper_config")

    def _check_deployment(self) -> None:
        workload = self.workload
        if workload.deployment.path in ("", "-"):
            raise ValueError("workload.deployment.path must name a chart, a file or a folder, so that the run can be repeated")
        for name in ("shipper_config", "shipper_image", "shipper_command"):
            if getattr(workload, name):
                raise ValueError(f"workload.{name} cannot be used with workload.deployment, which has its own config, image and command")
        if shipper_table.SHIPPERS[workload.shipper].service:
            raise ValueError(f"workload.shipper ({workload.shipper}) writes no log files, which workload.deployment needs")

    def _check_neighbour(self) -> None:
        if self.expected.neighbour != "unasked" and not self.neighbour.pods:
            raise ValueError(f"expected.neighbour ({self.expected.neighbour}) needs a neighbour: neighbour.pods is 0")
        if self.neighbour.shares_the_pool and (self.consul.encryption != "off" or self.remedies):
            raise ValueError("neighbour.pool (shared) needs consul.encryption off and no remedies: its agents do not have the key")
        if self.neighbour.shares_the_pool and self.workload.gossip_slowdown > 1:
            raise ValueError("neighbour.pool (shared) needs workload.gossip_slowdown 1: its agents gossip at normal speed")

    def _check_clusters(self) -> None:
        count = self.clusters.count
        if count == 1:
            if self.clusters != Clusters():
                raise ValueError("clusters.count (1) must be at least 2 for clusters.split and clusters.app_nodes")
            return
        for path, total in (("clusters.app_nodes", self.clusters.app_nodes), ("workload.pods", self.workload.pods)):
            if total % count:
                raise ValueError(f"{path} ({total}) must be a multiple of clusters.count ({count})")
        for number, spec in enumerate(self.faults):
            if spec.fault not in SUPPORTED_FAULTS:
                raise ValueError(f"faults.{number}.fault ({spec.fault}) must be {' or '.join(SUPPORTED_FAULTS)} with several clusters")
            if spec.fault == "stress-node" and spec.nodes > (most := min(STRESSED_NODES_MAX, self.clusters.app_nodes // count)):
                raise ValueError(f"faults.{number}.nodes ({spec.nodes}) must be at most {most}, to stay within the first cluster")
        for setting in iter_settings(self):
            if setting.path in UNSUPPORTED_FIELDS and not setting.is_default:
                raise ValueError(f"{setting.path} must keep its default with several clusters, because it would change only the first")

    def _check_limit_times(self) -> None:
        lasts_s = {"outage": self.outage_s, "flood": self.flood_s, "recovery": self.recovery_s}
        for number, limit in enumerate(self.limits):
            if limit.during is not None and lasts_s.get(limit.during, self.steady_s) == 0:
                raise ValueError(f"limits.{number}.during ({limit.during}) needs that phase: {limit.during}_s is 0")
            if limit.from_s is not None and limit.from_s >= sum(lasts_s.values()):
                raise ValueError(f"limits.{number}.from_s ({limit.from_s:g}) must be before the end of the recovery phase")
            if limit.name in [other.name for other in self.limits[:number]]:
                raise ValueError(f"limits.{number}.name ({limit.name}) is used twice")

    @model_validator(mode="after")
    def _check_measurements(self, info: ValidationInfo) -> "Experiment":
        """Refuse a limit or a link that this experiment could not judge. Stored runs are read without a context, and keep theirs."""
        if not info.context:
            return self
        for number, limit in enumerate(self.limits):
            for need in (need for need in limit.definition.needs if need in self.unmet_needs):
                raise ValueError(f"limits.{number}.series ({limit.series}) is not measured in this experiment: it needs {need}")
            end_s = self.outage_s + self.flood_s + self.recovery_s
            if limit.to_s is not None and limit.to_s > end_s and not self.hold:
                raise ValueError(
                    f"limits.{number}.to_s ({limit.to_s:g}) must not be after the end of the recovery phase ({end_s:g}); "
                    f"remove to_s, or add --set recovery_s={self.recovery_s + limit.to_s - end_s:g}"
                )
        for link in sorted(self.unmeasured_links.intersection(self.hypothesis_links)):
            raise ValueError(f"hypothesis_links has link {link}, which is not measured in this experiment: it needs {Need.ONE_CLUSTER}")
        return self

    @property
    def unmet_needs(self) -> frozenset[Need]:
        """Return the needs of series that these settings do not meet."""
        workload, runtime = self.workload, self.shape.runtime
        effects = {effect for fault in self.faults for effect in fault.effects}
        is_met = {
            Need.LOGGING: workload.logging,
            Need.SHIPPERS: workload.logging,
            Need.QUOTA: self.kafka.quota,
            Need.CONSUL: workload.consul_and_vault,
            Need.RUNTIME_PROBES: runtime != DEFAULT_RUNTIME or any(shipper.per_node for shipper in workload.shippers),
            Need.LOG_FILES: runtime_for(runtime, workload.shipper).logs_to_files,
            Need.CAPS: self.shape.capped,
            Need.ONE_CLUSTER: self.clusters.count == 1,
            Need.POD_KILLS: Effect.PODS_KILLED in effects,
            Need.NODE_STOPS: Effect.NODES_STOPPED in effects,
            Need.LEADER_KILLS: Effect.LEADER_KILLED in effects,
        }
        return frozenset(need for need, met in is_met.items() if not met)

    @property
    def unmeasured_links(self) -> frozenset[int]:
        """Return the links that a run of this experiment has no probes for."""
        return unmeasured_links(has_consul=self.workload.consul_and_vault, clusters=self.clusters.count)

    def limits_that_need(self, need: Need) -> list[Limit]:
        """Return the limits whose series have this need."""
        return [limit for limit in self.limits if need in limit.definition.needs]

    @property
    def user_set(self) -> frozenset[str]:
        """Return the paths of the overridden values, such as `shape.cap_multiple`. The lab never adapts these to the machine.

        They survive `model_copy`, but are not stored with the run.
        """
        return self._origin.user_set

    def with_user_set(self, paths: Iterable[str]) -> "Experiment":
        """Return a copy in which `user_set` has these paths."""
        copy = self.model_copy()
        copy._origin = replace(self._origin, user_set=frozenset(paths))
        return copy

    @property
    def notices(self) -> tuple[str, ...]:
        """Return a note or warning for each consequence of the settings that the user may not expect."""
        return self._origin.notices

    def with_notice(self, notice: str) -> "Experiment":
        """Return a copy with one more of `notices`."""
        copy = self.model_copy()
        copy._origin = replace(self._origin, notices=(*self.notices, notice))
        return copy

    @property
    def time_lapse(self) -> TimeLapse | None:
        """Return the plan for writing `workload.backlog_s`, or None if the outage is in real time."""
        workload, outage = self.workload, only_outage(self.faults)
        if not workload.backlog_s or outage is None:
            return None
        return TimeLapse(outage.inject_at_s, outage.heal_at_s, workload.backlog_s, workload.requests_per_s * workload.lines_per_request)

    @property
    def actions(self) -> list[Action]:
        """Return the faults, then the remedies. The timeline refers to them by their index here."""
        return [*self.faults, *self.remedies]
