"""Simulates an experiment, and returns a history like that of a run on containers.

Each second runs the models in the order of cause and effect. The *plan* says which traffic and
faults come from outside, and the *platform* (Kubernetes) reacts. The pods' Consul agents gossip
about that, a *stand-in* adds the rest of the pool, and Consul's servers and their clients follow.
Samples are taken at the second's end.

All models draw from one random generator, which starts from the experiment's seed. So an experiment
always gives the same history, as long as the order of the draws stays the same.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Any

import numpy as np

from lab.experiments.experiment import Experiment
from lab.history.history import Event
from lab.sim.chain.agents import PodAgents
from lab.sim.chain.catalog import Catalog
from lab.sim.chain.consul import ConsulServers
from lab.sim.chain.deploys import DEPLOY_INTERVAL_S
from lab.sim.chain.latencies import REQUESTS_CSV_HEADER, Latencies, RequestBatch
from lab.sim.chain.lifecycle import NodeChange, PodEvent, PodTransition
from lab.sim.chain.observer import SERVER_COUNT
from lab.sim.chain.parameters import Costs, Timers, system_share_factor
from lab.sim.chain.plan import RunPlan
from lab.sim.chain.platform import ClusterSetup, Platform, PlatformLoad
from lab.sim.chain.queries import create_queries, servers_spare_cores
from lab.sim.chain.record import EventCollector, record_run_end, record_run_start
from lab.sim.chain.rolling_update import RollingUpdater, Scaling
from lab.sim.chain.sampling import Sampler
from lab.sim.chain.server_list import ServerList
from lab.sim.chain.services import Services
from lab.sim.chain.stand_in import StandIn

UNREPORTED_POD_EVENTS = (PodEvent.STARTED, PodEvent.SIGNALLED)
"""The models need these changes of a pod's containers, but Kubernetes does not report them."""

STAND_IN_NOTE = (
    "The stand-in's members do not gossip in the model. Each only costs CPU, "
    "and stays listed as alive until a server hears of its death, or a suspicion times out."
)

ProgressCallback = Callable[[int, int], None]
"""The simulation calls this after each second, with the seconds done and the seconds in total."""


@dataclass(frozen=True, slots=True)
class SimulationOutput:
    """Holds the events of a simulated history, and the lines of the file of users' requests."""

    events: list[Event]
    requests: list[str]


def simulate(
    experiment: Experiment,
    costs: Costs,
    header: Mapping[str, Any] | None = None,
    on_progress: ProgressCallback | None = None,
) -> SimulationOutput:
    """Simulate the experiment with its seed. `header` has further fields for the opening event.

    Raises:
        Refused: the simulator has no model of a fault.
    """
    simulation = Simulation(experiment, costs, header or {})
    end_s = simulation.plan.end_s
    for at_s in range(end_s):
        simulation.simulate_second(at_s)
        if on_progress is not None:
            on_progress(at_s + 1, end_s)
    return simulation.finish_run()


class Simulation:
    """Holds the models of one simulated run, and passes each one's results on to the next."""

    def __init__(self, experiment: Experiment, costs: Costs, header: Mapping[str, Any]) -> None:
        rng = np.random.default_rng(experiment.seed)
        plan = RunPlan(experiment)
        costs = _costs_for_experiment(experiment, costs)

        self.plan = plan
        self.platform = Platform(_cluster_setup(experiment, plan), costs, rng)
        self.rolling_updater = RollingUpdater(plan.pod_count)
        replacing_s = plan.end_s - plan.outage_begin_s  # No pod is replaced in the steady phase.
        self.agents = PodAgents(plan.pod_count, replacing_s, costs, rng)
        self.stand_in = _create_stand_in(experiment, plan, costs, rng)

        catalog = Catalog(plan.pod_count, pods_max=self.agents.members_max)
        queries = create_queries(experiment, plan, costs)
        server_list = self.stand_in.server if self.stand_in else None
        self.services = Services(ConsulServers(catalog, costs, rng, queries, server_list))
        self.latencies = Latencies(self.platform, costs, rng)
        self._uses_balancer = experiment.workload.through == "balancer"
        self._lines_before_time_lapse = 0.0
        self._fitted_run_count = len(header.get("calibration", {}).get("runs", ()))

        self.events = EventCollector()
        self.sampler = Sampler(
            self.events,
            self.platform,
            self.agents,
            self.stand_in,
            self.services,
            self.latencies,
            rng,
        )
        record_run_start(self.events, experiment, plan, self.platform, header)

    def simulate_second(self, at_s: int) -> None:
        self._record_time_lapse(at_s)
        self.platform.write_backlog(
            self.plan.time_lapse_lines(at_s), self.plan.flooded_node_count()
        )
        load = self._next_load(at_s)
        cluster_changes = self.platform.simulate_second(float(at_s), load)
        for cluster_change in cluster_changes:
            self._record_cluster_change(at_s, cluster_change)

        pod_changes = [change for change in cluster_changes if isinstance(change, PodTransition)]
        member_changes = self.agents.simulate_second(at_s, self.platform, pod_changes)
        for change in member_changes:
            member = change.member_name
            self.events.add(change.at_s, "member_change", member=member, state=change.status)

        if self.stand_in:
            self.stand_in.simulate_second(self.platform, pod_changes)
        self.services.simulate_second(at_s, member_changes, pod_changes)
        self._record_requests(at_s, load)

        end_s = at_s + 1
        self.sampler.take_samples(end_s, is_broker_up=load.broker_up)
        if end_s % DEPLOY_INTERVAL_S == 0:
            self.sampler.record_deploy(end_s, self.services.simulate_deploy(end_s))

    def finish_run(self) -> SimulationOutput:
        """End the history, and add to its opening event how far the run can be trusted."""
        record_run_end(self.events, self.plan, self.platform)
        opening, *later_events = self.events.sorted_events()  # The opening event sorts first.

        fidelity = [*_fidelity_notes(self._fitted_run_count), *self.agents.caveats()]
        if self.stand_in:
            fidelity.append(STAND_IN_NOTE)
        opening = replace(opening, fields={**opening.fields, "fidelity": fidelity})
        requests = [REQUESTS_CSV_HEADER, *self.latencies.request_lines]
        return SimulationOutput([opening, *later_events], requests)

    def _record_time_lapse(self, at_s: int) -> None:
        """Record the *time-lapse*, in which pods write a long outage's logs during a short one.

        time since the outage began   event     what happens
        begin_s                       "pause"   The broker pauses, and the writing begins.
        rest_at_s                     "rest"    The writing ends.
        return_s                      "end"     The broker returns.
        """
        lapse = self.plan.time_lapse
        if lapse is None:
            return

        outage_begin_s = self.plan.outage_begin_s
        if at_s == outage_begin_s + math.floor(lapse.begin_s):
            self._lines_before_time_lapse = self.platform.lines.written
            flooded: dict[str, Any] = {}
            if count := self.plan.flooded_node_count():
                nodes = self.platform.nodes.names[:count]
                flooded = {"nodes": nodes, "nodes_share": lapse.nodes_share}
            self.events.add(outage_begin_s + lapse.begin_s, "backlog", state="pause", **flooded)
            self.events.add(outage_begin_s + lapse.rest_at_s, "backlog", state="rest")
        if at_s == outage_begin_s + math.floor(lapse.return_s):
            lines = round(self.platform.lines.written - self._lines_before_time_lapse)
            self.events.add(outage_begin_s + lapse.return_s, "backlog", state="end", written=lines)

    def _next_load(self, at_s: int) -> PlatformLoad:
        """Advance a rolling update, if one is active, and return what acts on the platform."""
        plan = self.plan
        update = plan.rolling_update(at_s)
        if update is None:
            scaling = Scaling(plan.pods_wanted(at_s))
        else:
            scaling = self.rolling_updater.simulate_second(at_s, self.platform.pods, update.pause_s)

        return PlatformLoad(
            pages=plan.page_requests(at_s),
            burst_requests=plan.burst_requests(at_s),
            broker_up=plan.is_broker_up(at_s),
            stress_workers=tuple(plan.stress_workers_by_node(at_s)),
            frozen_kubelets=plan.frozen_kubelets(at_s),
            pods_wanted=scaling.pods_wanted,
            pod_to_end=scaling.pod_to_end,
            gossip_packets=self.agents.packets_by_pod_row(self.platform),
            agent_demand_cores=self.stand_in.agent_demand_cores if self.stand_in else 0.0,
        )

    def _record_cluster_change(self, at_s: int, change: PodTransition | NodeChange) -> None:
        if isinstance(change, NodeChange):
            self.events.add(at_s, "node", node=change.node, ready=change.ready)
        elif change.event not in UNREPORTED_POD_EVENTS:
            pod = f"app-{change.pod}"
            reason = "DeletionByTaintManager" if change.event is PodEvent.EVICTING else ""
            self.events.add(
                at_s, "pod", pod=pod, node=change.node, change=change.event.value, reason=reason
            )

    def _record_requests(self, at_s: int, load: PlatformLoad) -> None:
        platform = self.platform
        profile = "flood" if self.plan.is_log_burst_on(at_s) else "steady"
        has_route = not self._uses_balancer or self.services.count_live_backends(platform) > 0

        pages = RequestBatch(profile, "page", load.pages, platform.page_pod_rows(), has_route)
        self.latencies.record_requests(at_s, pages)

        # The requests that only write logs go to a NodePort, not through the balancer.
        log_burst = RequestBatch(profile, "log", load.burst_requests, platform.nodeport_pod_rows())
        self.latencies.record_requests(at_s, log_burst)


def _costs_for_experiment(experiment: Experiment, costs: Costs) -> Costs:
    """Adapt the costs, which hold for default settings, to the experiment's CPU limits and logs."""
    system_share = min(1.0, costs.system_share * system_share_factor(experiment.shape))
    lines_per_request = experiment.workload.lines_per_request
    return replace(costs, system_share=system_share, lines_per_request=lines_per_request)


def _cluster_setup(experiment: Experiment, plan: RunPlan) -> ClusterSetup:
    workload = experiment.workload
    timers = Timers(
        grace_s=float(experiment.shape.node_grace_period_s),
        toleration_s=float(experiment.kubernetes.toleration_s),
    )
    return ClusterSetup(
        pods=plan.pod_count,
        nodes=plan.node_count,
        cap_multiple=experiment.shape.cap_multiple,
        lines_per_s=plan.requests_per_s * workload.lines_per_request,
        timers=timers,
        pinned_period_s=experiment.shape.cap_period_s if experiment.shape.pinned else None,
        evicts_pods=experiment.kubernetes.evict_pods,
        max_skew=experiment.kubernetes.max_skew or None,
        # Requests follow Consul's catalog only if each pod has its own service. With a shared one,
        # the model sends them to the pods of Ready nodes.
        routes_by_consul=workload.through == "balancer" and bool(workload.own_services),
    )


def _create_stand_in(
    experiment: Experiment, plan: RunPlan, costs: Costs, rng: np.random.Generator
) -> StandIn | None:
    settings = experiment.rest_of_pool
    if not settings.members:
        return None

    # The servers' CPU grows with the number of pods, as it does for blocking queries.
    spare_cores = plan.scale * servers_spare_cores(experiment, costs) / SERVER_COUNT
    server = ServerList(settings.members, spare_cores, rng)
    return StandIn(settings, plan.pod_count, plan.node_count, server)


def _fidelity_notes(fitted_runs: int) -> list[str]:
    if fitted_runs:
        origin_of_costs = (
            f"Costs and latencies are fitted to {fitted_runs} runs on containers, "
            "or chosen where these runs do not show them."
        )
    else:
        origin_of_costs = "Costs, shares and latencies are chosen, not fitted to real runs."

    models = (
        "Gossip follows the rules of memberlist, message by message. "
        "Nodes, kubelets and logs are small models in steps of one second. "
        "Latencies are random (log-normal)."
    )
    gaps = (
        "Not modelled: network, disks, memory, the load of the API server, "
        "and a lack of CPU at Kafka, Vault and the load balancer."
    )
    warning = "SIMULATED: no container ran. Every figure is a model's."
    return [warning, models, origin_of_costs, gaps]
