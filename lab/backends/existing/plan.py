"""Checks an existing cluster and prints what the lab would do there. Nothing in this module changes the cluster."""

import base64
import json
import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.scoped_kube import ScopedKube
from lab.clusters.existing import checks, install, manifests
from lab.clusters.existing.objects import RUN_LABEL, Installation, adapt_objects
from lab.clusters.kind import engine
from lab.core.errors import Refused
from lab.core.formatting import pluralize
from lab.core.image_names import DOCKER_HUB_HOSTS, parse_registry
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
        size = ClusterSize(len(plan.nodes) - 1, workload.pods, workload.agents_per_pod)  # Exactly one node is the core node.
        for action in experiment.actions:
            duration = f"for {action.heal_at_s - action.inject_at_s:g} s, at most {WATCHDOG_GRACE_S:g} s longer"
            yield f"  fault     {action.name} {'once' if action.is_single_act else duration}: {action.blast_radius_on(size)}"
            if amounts := action.describe_amounts():
                yield f"            with {amounts}"
        yield from (f"  verdict   {line}" for line in limit_plan_lines(experiment))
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


def read_pull_secret(file: Path, registry: str) -> str:
    """Return the content of a pull secret with the file's credentials for this registry, and with no others.

    The file may also be a Kubernetes Secret of the type dockerconfigjson, as `kubectl get secret --output=json` prints it.

    Raises:
        Refused: the file cannot be read, or has no password for the registry.
    """
    advice = f"write a file with {json.dumps({'auths': {registry.partition('/')[0]: {'username': 'USER', 'password': 'PASSWORD'}}})}"
    try:
        config = json.loads(file.read_bytes())
        if config.get("kind") == "Secret":
            config = json.loads(base64.b64decode(config["data"][".dockerconfigjson"]))
        matching = {key: entry for key, entry in config.get("auths", {}).items() if _matches_registry(key, registry)}
        usable = {key: entry for key, entry in matching.items() if _has_password(entry)}
    except OSError as error:
        raise Refused(f"read the pull secret {file}", error.strerror or str(error), advice) from error
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise Refused(f"read the pull secret {file}", "it is not JSON in the format of Docker's config.json", advice) from error
    if usable:
        return json.dumps({"auths": usable})
    if any("identitytoken" in entry for entry in matching.values()):
        raise Refused(f"use the pull secret {file}", f"it has only an identity token for {registry}, but nodes need a password", advice)
    raise Refused(f"use the pull secret {file}", f"it has no password for {registry}; a keychain or credential helper may have it", advice)


def _matches_registry(key: str, registry: str) -> bool:
    """Return whether the kubelet would use this entry for an image below the registry's path."""
    entry, wanted = _split_address(key), _split_address(registry)
    return entry[: len(wanted)] == wanted[: len(entry)]


def _split_address(address: str) -> list[str]:
    """Split an address into its host and the parts of its path. Like the kubelet, this ignores the scheme and the API version."""
    host, *path = re.sub(r"^((?:https?://)?[^/]+)/v[12](?=/|$)", r"\1", address).split("://")[-1].rstrip("/").split("/")
    return [DOCKER_HUB_HOSTS[0] if host in DOCKER_HUB_HOSTS else host.lower(), *path]


def _has_password(entry: Mapping[str, str]) -> bool:
    if auth := entry.get("auth"):
        return bool(base64.b64decode(f"{auth}==").partition(b":")[2])  # The kubelet also accepts base64 without padding.
    return bool(entry.get("password"))
