"""Checks an existing cluster and prints what the lab would do there. Nothing in this module changes the cluster."""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.scoped_kube import ScopedKube
from lab.clusters.existing import checks, install, manifests
from lab.clusters.existing.objects import RUN_LABEL, Installation, adapt_objects
from lab.clusters.existing.pull_secret import read_pull_secret
from lab.clusters.kind import engine
from lab.core.errors import Refused
from lab.core.formatting import pluralize
from lab.core.image_names import parse_registry
from lab.experiments.experiment import Experiment
from lab.images import push, target
from lab.live.console import LabConsole
from lab.logs.table import OWN_SHIPPER
from lab.platform import components
from lab.platform.overlays import Overlay
from lab.runner.injector import WATCHDOG_GRACE_S
from lab.runner.steady import SETTLE_TIMEOUT_S
from lab.runner.timeline import timeline_end_s
from lab.workload.in_pods import workers_for


@dataclass(frozen=True, slots=True)
class Plan:
    """Describes what the lab will install on a cluster that has passed the checks.

    Args:
        installation: the settings of the installation.
        pull_secret: the content of a new pull secret, if the user gave one.
        objects: the objects of all experiments, not yet adapted to the cluster.
        nodes: the names of the lab's nodes.
        tags_to_push: the local images that the registry does not have in their current state.
    """

    installation: Installation
    pull_secret: str | None
    objects: Sequence[Object]
    nodes: Sequence[str]
    tags_to_push: Sequence[str]


def make_plan(
    kube: ScopedKube, kubectl: str, images_from: str, pull_secret_file: Path | None, experiments: Sequence[Experiment], console: LabConsole
) -> Plan:
    """Print the checks, and return the plan for these experiments. `kubectl` is the start of a suggested command.

    Raises:
        Refused: a check failed, or a component, the registry or the pull secret is invalid.
    """
    variants = [_experiment_objects(experiment) for experiment in sorted(experiments, key=lambda experiment: experiment.workload.pods)]
    variants = variants or [[*manifests.support_objects(), *components.render(Overlay(), pods=1)]]
    objects = [item for variant in variants for item in variant]
    print_checks(console, [checks.check_permissions(kube)])
    current, nodes = install.find_installation(kube), kube.nodes()
    registry = parse_registry(images_from) if images_from else current.registry if current else push.last_registry() or ""
    pull_secret = read_pull_secret(pull_secret_file, registry) if pull_secret_file and registry else None
    pushed = push.pushed_images(registry)
    installation = Installation(
        current.run if current else SystemClock().utc().strftime("%Y%m%dT%H%M%SZ"),
        registry,
        has_pull_secret=bool(pull_secret or (current and current.has_pull_secret)),
        digests={tag: image.digest for tag, image in pushed.items()},
        tolerated_taints=checks.tolerated_taints(nodes, objects),
        selinux=checks.has_selinux(nodes),
    )
    architecture = next((image.architecture for image in pushed.values()), None)
    results = [
        checks.check_namespace(kube.find(checks.NAMESPACE_PATH), kubectl),
        *checks.node_checks(kube, nodes, [adapt_objects(variant, installation) for variant in variants], architecture, kubectl),
        checks.Check("registry", registry or "none yet", None if registry else "lab images push REGISTRY, or --images-from REGISTRY"),
    ]
    print_checks(console, results)
    # Images of another architecture would overwrite those that another machine has pushed for these nodes.
    can_push = engine.find_running_engine() is not None and checks.architectures(nodes) == [target.engine_architecture()]
    tags = push.outdated_tags(registry, list(filter(installation.is_copied, components.images(objects)))) if can_push else []
    return Plan(installation, pull_secret, objects, [node["metadata"]["name"] for node in nodes], tags)


def describe_plan(plan: Plan, experiments: Sequence[Experiment], runs: int) -> Iterator[str]:
    """Yield the lines that show the plan to the user. Each experiment runs at most `runs` times."""
    kinds = Counter(kind for kind, _ in {(item["kind"], item["metadata"]["name"]) for item in plan.objects})
    yield "plan"
    yield f"  objects   {', '.join(f'{count} {kind}' for kind, count in sorted(kinds.items()))}, and up to 3 Secrets"
    yield f"            all in the namespace {NAMESPACE}, with the label {RUN_LABEL}={plan.installation.run}"
    yield f"  nodes     {checks.summarize_names(plan.nodes)}"
    yield "            each gets a privileged agent; their CPU, weights and timers stay as they are"
    for image in components.images(plan.objects):
        yield f"  image     {_describe_image_source(plan, image)}"
    for experiment in experiments:
        workload = experiment.workload
        load = f"{workload.requests_per_s:g} requests/s from {pluralize(workers_for(workload), 'Locust worker')}"
        yield f"  load      {experiment.name}: {pluralize(workload.pods, 'pod')}, {load}; app nodes may become NotReady"
        for action in experiment.actions:
            duration = f"{action.heal_at_s - action.inject_at_s:g} s, at most {WATCHDOG_GRACE_S:g} s longer"
            yield f"  fault     {action.name} for {duration}: {action.blast_radius}"
    if any(map(runs_users_shipper, experiments)):
        yield "  egress    two of the lab's pods test the NetworkPolicy first; if your shipper could reach real brokers, the lab asks again"
    if experiments:
        longest_min = max(experiment.steady_s + SETTLE_TIMEOUT_S + timeline_end_s(experiment) for experiment in experiments) / 60
        count = pluralize(runs * len(experiments), "run")
        yield f"  duration  {count} at most, each with up to {longest_min:.0f} min of load, after some minutes to start pods"


def runs_users_shipper(experiment: Experiment) -> bool:
    """Return whether the experiment runs a shipper's config or image from the user, which may name real brokers."""
    return any(shipper.name == OWN_SHIPPER for shipper in experiment.workload.shippers)


def print_checks(console: LabConsole, results: Iterable[checks.Check]) -> None:
    """Print one line for each check.

    Raises:
        Refused: a check failed.
    """
    causes, fixes = [], []
    for check in results:
        console.text(f"{'missing' if check.fix else 'ok':<9}{check.subject:<12}{check.finding}")
        if check.fix:
            causes.append(f"{check.subject}: {check.finding}")
            fixes.append(check.fix)
    if fixes:
        raise Refused("use this cluster", "; ".join(causes), "\n       ".join(fixes))


def _experiment_objects(experiment: Experiment) -> list[Object]:
    """Return all objects of an experiment, with as many workload and Locust pods as it will run."""
    overlay, support = Overlay.from_experiment(experiment), manifests.support_objects()
    components.validate(overlay)
    for item in support:
        if (item["kind"], item["metadata"]["name"]) == ("Deployment", "load"):
            item["spec"]["replicas"] = workers_for(experiment.workload)
    return [*support, *components.render(overlay, experiment.workload.pods)]


def _describe_image_source(plan: Plan, image: str) -> str:
    """Say which reference the nodes pull for an image, and how the image gets there."""
    if not plan.installation.is_copied(image):
        return f"{image}: pulled as the component names it; not verified"
    name = plan.installation.image(image).partition("@")[0]
    if image in plan.tags_to_push:
        return f"{name}: will be pushed from {image} in the local Docker"
    if image in plan.installation.digests:
        return f"{name}: pushed from this machine, pulled by digest"
    return f"{name}: must be there already; not pushed from this machine, and not verified"
