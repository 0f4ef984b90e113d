"""Checks an existing cluster, and describes what the lab would install and do there.

The user sees the checks and the plan before being asked to confirm, and also with `--dry-run`.
Nothing in this module changes the cluster.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.scoped_kube import ScopedKube
from lab.backends.existing.pull_secret import read_pull_secret
from lab.clusters.existing import checks, install, manifests
from lab.clusters.existing.objects import RUN_LABEL, Installation, adapt_objects
from lab.clusters.kind import engine
from lab.core.errors import Command, Refused, join_messages
from lab.core.formatting import pluralize
from lab.core.image_names import parse_registry
from lab.experiments.experiment import Experiment
from lab.experiments.hypothesis import limit_plan_lines
from lab.faults.reach import ClusterSize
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
class InstallationPlan:
    """Describes what the lab will install on a cluster that has passed the checks.

    Args:
        pull_secret: the content of a new pull secret, if the user gave one.
        objects: the Kubernetes objects of all experiments, not yet adapted to the cluster.
        nodes: the names of the lab's nodes.
        tags_to_push: the local images that the registry does not have in their current state.
    """

    installation: Installation
    pull_secret: str | None
    objects: Sequence[Object]
    nodes: Sequence[str]
    tags_to_push: Sequence[str]


def make_plan(
    kube: ScopedKube,
    kubectl: str,
    images_from: str,
    pull_secret_file: Path | None,
    experiments: Sequence[Experiment],
    console: LabConsole,
) -> InstallationPlan:
    """Print the checks, and return the plan. `kubectl` begins the commands that advice suggests.

    Raises:
        Refused: a check failed, or a component, the registry or the pull secret is invalid.
    """
    object_sets = _objects_by_experiment(experiments)
    objects = list(chain.from_iterable(object_sets))
    print_checks(console, [checks.check_permissions(kube)])

    current = install.find_installation(kube)
    nodes = kube.nodes()
    registry = _choose_registry(images_from, current)
    pull_secret = None
    if pull_secret_file and registry:
        pull_secret = read_pull_secret(pull_secret_file, registry)

    pushed = push.pushed_images(registry)
    run_label = current.run if current else SystemClock().utc().strftime("%Y%m%dT%H%M%SZ")
    had_pull_secret = current is not None and current.has_pull_secret
    installation = Installation(
        run_label,
        registry,
        has_pull_secret=bool(pull_secret or had_pull_secret),
        digests={tag: image.digest for tag, image in pushed.items()},
        tolerated_taints=checks.tolerated_taints(nodes, objects),
        selinux=checks.has_selinux(nodes),
    )

    namespace_check = checks.check_namespace(kube.find(checks.NAMESPACE_PATH), kubectl)
    adapted_sets = [adapt_objects(object_set, installation) for object_set in object_sets]
    architecture = next((image.architecture for image in pushed.values()), None)
    node_checks = checks.node_checks(kube, nodes, adapted_sets, architecture, kubectl)
    print_checks(console, [namespace_check, *node_checks, _check_registry(registry)])

    node_names = [node["metadata"]["name"] for node in nodes]
    tags_to_push = _tags_to_push(installation, objects, nodes)
    return InstallationPlan(installation, pull_secret, objects, node_names, tags_to_push)


def _objects_by_experiment(experiments: Sequence[Experiment]) -> list[list[Object]]:
    """Return the objects of each experiment, fewest pods first, or else those of `lab up`."""
    if not experiments:
        return [[*manifests.support_objects(), *components.render(Overlay(), pods=1)]]

    by_size = sorted(experiments, key=lambda experiment: experiment.workload.pods)
    return [_objects_of(experiment) for experiment in by_size]


def _objects_of(experiment: Experiment) -> list[Object]:
    """Return all objects of an experiment, with as many workload and Locust pods as it will run."""
    overlay = Overlay.from_experiment(experiment)
    support_objects = manifests.support_objects()
    components.validate(overlay)

    for item in support_objects:
        if item["kind"] == "Deployment" and item["metadata"]["name"] == "load":
            item["spec"]["replicas"] = workers_for(experiment.workload)
    return [*support_objects, *components.render(overlay, experiment.workload.pods)]


def _choose_registry(images_from: str, current: Installation | None) -> str:
    if images_from:
        return parse_registry(images_from)
    if current:
        return current.registry
    return push.last_registry() or ""


def _check_registry(registry: str) -> checks.Check:
    if registry:
        return checks.Check("registry", registry)
    advice = Command("lab images push REGISTRY") + ", or --images-from REGISTRY"
    return checks.Check("registry", "none yet", advice)


def _tags_to_push(
    installation: Installation, objects: Sequence[Object], nodes: Sequence[Object]
) -> Sequence[str]:
    if engine.find_running_engine() is None:
        return []
    # Images of another architecture would overwrite those that were pushed for these nodes.
    if checks.architectures(nodes) != [target.engine_architecture()]:
        return []

    copied_tags = [tag for tag in components.images(objects) if installation.is_copied(tag)]
    return push.outdated_tags(installation.registry, copied_tags)


def print_checks(console: LabConsole, results: Iterable[checks.Check]) -> None:
    """Print one line for each check. A check has failed if it has a `fix`.

    Raises:
        Refused: at least one check has failed.
    """
    failed = []
    for check in results:
        state = "missing" if check.fix else "ok"
        console.text(f"{state:<9}{check.subject:<12}{check.finding}")
        if check.fix:
            failed.append(check)

    if failed:
        causes = "; ".join(f"{check.subject}: {check.finding}" for check in failed)
        advice = join_messages("\n       ", (check.fix or "" for check in failed))
        raise Refused("use this cluster", causes, advice)


def describe_plan(
    plan: InstallationPlan, experiments: Sequence[Experiment], runs: int
) -> Iterator[str]:
    """Yield the lines that show the plan to the user. Each experiment runs at most `runs` times."""
    objects = _count_objects(plan.objects)
    label = f"{RUN_LABEL}={plan.installation.run}"
    yield "plan"
    yield f"  objects   {objects}, and up to 3 Secrets"
    yield f"            all in the namespace {NAMESPACE}, with the label {label}"
    yield f"  nodes     {checks.summarize_names(plan.nodes)}"
    yield "            each gets a privileged agent; their CPU, weights and timers stay as they are"
    for image in components.images(plan.objects):
        yield f"  image     {_describe_image_source(plan, image)}"

    app_nodes = len(plan.nodes) - 1  # Exactly one node is the core node.
    for experiment in experiments:
        yield from _experiment_lines(experiment, app_nodes)

    if any(runs_users_shipper(experiment) for experiment in experiments):
        yield (
            "  egress    two of the lab's pods test the NetworkPolicy first; "
            "if your shipper could reach real brokers, the lab asks again"
        )

    if experiments:
        count = pluralize(runs * len(experiments), "run")
        longest_min = max(_load_s_max(experiment) for experiment in experiments) / 60
        yield (
            f"  duration  {count} at most, each with up to {longest_min:.0f} min of load, "
            "after some minutes to start pods"
        )


def _count_objects(objects: Sequence[Object]) -> str:
    """Return "3 ConfigMap, 2 Service". An object that several experiments have counts once."""
    distinct = {(item["kind"], item["metadata"]["name"]) for item in objects}
    counts = Counter(kind for kind, _ in distinct)
    return ", ".join(f"{count} {kind}" for kind, count in sorted(counts.items()))


def _describe_image_source(plan: InstallationPlan, image: str) -> str:
    """Say which reference the nodes pull for an image, and how the image gets there."""
    if not plan.installation.is_copied(image):
        return f"{image}: pulled as the component names it; not verified"

    name, _, _ = plan.installation.image(image).partition("@")
    if image in plan.tags_to_push:
        return f"{name}: will be pushed from {image} in the local Docker"
    if image in plan.installation.digests:
        return f"{name}: pushed from this machine, pulled by digest"
    return f"{name}: must be there already; not pushed from this machine, and not verified"


def _experiment_lines(experiment: Experiment, app_nodes: int) -> Iterator[str]:
    workload = experiment.workload
    pods = pluralize(workload.pods, "pod")
    workers = pluralize(workers_for(workload), "Locust worker")
    load = f"{workload.requests_per_s:g} requests/s from {workers}"
    yield f"  load      {experiment.name}: {pods}, {load}; app nodes may become NotReady"

    size = ClusterSize(app_nodes, workload.pods, workload.agents_per_pod)
    for fault in experiment.faults:
        if fault.is_single_act:
            duration = "once"
        else:
            duration_s = fault.heal_at_s - fault.inject_at_s
            duration = f"for {duration_s:g} s, at most {WATCHDOG_GRACE_S:g} s longer"
        yield f"  fault     {fault.name} {duration}: {fault.blast_radius_on(size)}"

        amounts = fault.describe_amounts()
        if amounts:
            yield f"            with {amounts}"

    for line in limit_plan_lines(experiment):
        yield f"  verdict   {line}"


def _load_s_max(experiment: Experiment) -> float:
    return experiment.steady_s + SETTLE_TIMEOUT_S + timeline_end_s(experiment)


def runs_users_shipper(experiment: Experiment) -> bool:
    """Return whether the experiment runs the user's own shipper, which may name real brokers."""
    return any(shipper.name == OWN_SHIPPER for shipper in experiment.workload.shippers)
