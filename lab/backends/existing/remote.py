"""The lab on a team's cluster: checks, plan and consent before anything changes, then moving in; and status, heal and moving out."""

import contextlib
import re
import shutil
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from lab.adapters import forwarder
from lab.adapters.clock import SystemClock
from lab.adapters.kube import NAMESPACE, Object
from lab.adapters.kubeconfig import Context
from lab.adapters.scoped_kube import ScopedKube
from lab.clusters.existing import checks, install, manifests
from lab.clusters.existing.cluster import PORTS, ExistingCluster
from lab.clusters.existing.objects import RUN, Installation, containers, fitted, in_registry, pod_of
from lab.clusters.kind import engine
from lab.clusters.kind.leftovers import Status
from lab.core import paths
from lab.core.errors import LabError, Refused, Unavailable
from lab.core.ledger import Ledger
from lab.core.words import counted
from lab.experiments.experiment import Experiment
from lab.images import auto, build, push
from lab.images.table import IMAGES, ON_REQUEST
from lab.live.console import LabConsole
from lab.platform import overlays, reset
from lab.platform.overlays import Overlay
from lab.runner import heal as healing
from lab.runner.injector import OVERDUE_S
from lab.runner.lock import run_lock
from lab.runner.steady import WAIT_S
from lab.runner.timeline import end_s
from lab.workload.in_pods import workers_for

SHOWN_MAX = 10
"""Chosen: more nodes are summed up."""


@dataclass(frozen=True, slots=True)
class RemoteTarget:
    """What the user has asked for.

    Args:
        context: leads to the cluster.
        registry: has the images; "" for the one that the lab on that cluster uses, or else the one that this machine pushed to last.
        pull_secret: file with the login for it.
        confirm: asks the user whether to go on with the plan.
    """

    context: Context
    registry: str = ""
    pull_secret: Path | None = None
    confirm: Callable[[], bool] = lambda: True


@contextlib.contextmanager
def deployed(target: RemoteTarget, wanted: Sequence[Experiment], console: LabConsole, runs: int = 1) -> Iterator[ExistingCluster]:
    """The lab on the cluster for a block, ready for these experiments. If it was not there before, it leaves afterwards.

    Without experiments it starts one workload pod, and stays.

    Args:
        target: where, and with which images.
        wanted: the experiments.
        console: shows checks, plan and progress.
        runs: the most that there will be of each.

    Raises:
        Refused: a check failed, or the plan was not confirmed; the cluster is as it was.
        LabError: the lab did not start there, or could not leave.
    """
    with opened(target.context, console) as kube:
        installation, login, objects = _planned(kube, target, wanted, console, runs)
        if taken := [port for port in PORTS if not forwarder.is_free(port)]:
            why = "another lab or program on this machine listens there"
            raise Refused(f"use the port {taken[0]} of 127.0.0.1", why, "end it; for the one on kind: make lab-down")
        if not target.confirm():
            raise Refused("go on", "the plan was not confirmed; nothing was changed", "confirm it in a terminal, or add --yes")
        target.context.state.mkdir(mode=0o700, parents=True, exist_ok=True)
        with contextlib.closing(ExistingCluster(target.context, installation)) as cluster, contextlib.ExitStack() as leaving:
            if install.find_installation(kube) is None:
                leaving.callback(_uninstall, cluster, console)
            _install(cluster, kube, login, objects, console)
            arm = Overlay.of(wanted[0]) if wanted else Overlay()
            if not install.has_platform(kube):  # a reset needs one to begin with
                cluster.forget_tallies()
                overlays.apply(arm, kube, cluster.apply)
                cluster.keep_pristine(0)
            with cluster.forwarded():
                if not wanted:
                    reset.reset_platform(cluster, kube, console, 1, arm)
                    cluster.keep_pristine(1)
                    leaving.pop_all()
                yield cluster


def print_plan(target: RemoteTarget, wanted: Sequence[Experiment], console: LabConsole) -> None:
    """Show checks and plan, and change nothing.

    Raises:
        Refused: a check failed.
    """
    with opened(target.context, console) as kube:
        _planned(kube, target, wanted, console, 1)


def status(context: Context, console: LabConsole) -> Status:
    """What the lab has on the cluster. Changes nothing."""
    with opened(context, console) as kube:
        is_up, present = install.find_installation(kube) is not None, install.present(kube)
    faults = [entry.fault for entry in Ledger(context.state / paths.LEDGER.name).open_entries()]
    return Status([context.name] if is_up else [], faults, [] if is_up else present)


def heal(context: Context, console: LabConsole) -> list[str]:
    """Heal what a killed run has left; returns the names of the healed faults.

    Raises:
        Refused: a run is active.
        NotHealed: a fault is still active.
    """
    with opened(context, console) as kube:
        if (installation := install.find_installation(kube)) is None:
            return []
        with contextlib.closing(ExistingCluster(context, installation)) as cluster, _locked(cluster):
            install.await_agents(console, cluster)
            return healing.take_over(Ledger(context.state / paths.LEDGER.name), cluster)


def down(context: Context, console: LabConsole) -> None:
    """Remove all that the lab has on the cluster. Its faults end with its pods.

    Raises:
        Refused: a run is active.
        Aborted: something is left; the message names it.
    """
    with opened(context, console), contextlib.closing(ExistingCluster(context, Installation("", ""))) as cluster:
        _uninstall(cluster, console)


def push_images(console: LabConsole, registry: str) -> None:
    """Get the images that a team's cluster needs, and push them with those that were built on request.

    Raises:
        LabError: an image could not be made or pushed.
    """
    registry = push.checked(registry)
    engine.ensure(console)
    auto.ensure(console)
    build.build_few(console, build.parts_for_a_team())
    tags = push.present([image.tag for image in (*IMAGES, *ON_REQUEST) if image.on not in ("build", "node")])
    push.push(console, registry, {tag: in_registry(registry, tag) for tag in tags})


@contextlib.contextmanager
def opened(context: Context, console: LabConsole) -> Iterator[ScopedKube]:
    """The cluster's API for a block. Commands that an error suggests get the context, as they would mean this machine without it."""
    console.line(f"context {context.name}: {context.server}")
    try:
        with contextlib.closing(ScopedKube(context)) as kube:
            yield kube
    except LabError as error:
        error.next_step = re.sub(r"\blab (up|down|heal|status)\b(?! --)", lambda found: f"{found[0]} {context.options}", error.next_step)
        error.next_step = error.next_step or f"kubectl {context.options} get nodes"
        raise


def _planned(
    kube: ScopedKube, target: RemoteTarget, wanted: Sequence[Experiment], console: LabConsole, runs: int
) -> tuple[Installation, str, list[Object]]:
    """Show checks and plan; returns the stay, a new pull secret or "", and all objects, whose images still have the lab's names."""
    objects = [*manifests.helpers(), *_largest(wanted)]
    _show(console, [checks.rights(kube)])
    before = install.find_installation(kube)
    registry = push.checked(target.registry) if target.registry else before.registry if before else push.last_registry()
    run = before.run if before else SystemClock().utc().strftime("%Y%m%dT%H%M%SZ")
    login = install.login_of(target.pull_secret, registry) if target.pull_secret and registry else ""
    installation = Installation(run, registry, bool(login or (before and before.has_login)))
    architecture = next((one.architecture for one in push.pushed(registry).values()), "")
    images = checks.Check(
        "images", f"from {registry or 'nowhere yet'}", "" if registry else "lab images push REGISTRY, or --images-from REGISTRY"
    )
    _show(console, [*checks.before(kube, target.context, fitted(objects, installation), architecture), images])
    for line in _plan(kube, installation, objects, wanted, runs):
        console.line(line)
    return installation, login, objects


def _largest(wanted: Sequence[Experiment]) -> list[Object]:
    """The platform's objects for all these experiments; of those with the same name, the one of the experiment with the most pods."""
    sizes = sorted(((one.workload.pods, Overlay.of(one)) for one in wanted), key=lambda size: size[0]) or [(1, Overlay())]
    every = [item for pods, arm in sizes for item in manifests.platform(arm, pods)]
    return list({(item["kind"], item["metadata"]["name"], *_images([item])): item for item in every}.values())


def _plan(
    kube: ScopedKube, installation: Installation, objects: Sequence[Object], wanted: Sequence[Experiment], runs: int
) -> Iterator[str]:
    kinds = Counter(kind for kind, _ in {(item["kind"], item["metadata"]["name"]) for item in objects})
    nodes = [node["metadata"]["name"] for node in kube.nodes()]
    yield "plan"
    yield f"  objects   {', '.join(f'{count} {kind}' for kind, count in sorted(kinds.items()))}, and up to 3 Secrets"
    yield f"            all in the namespace {NAMESPACE}, with the label {RUN}={installation.run}"
    yield f"  nodes     {', '.join(nodes[:SHOWN_MAX])}{f' and {len(nodes) - SHOWN_MAX} more' * (len(nodes) > SHOWN_MAX)}"
    yield "            each gets a privileged agent; their CPU, weights and timers stay as they are"
    if unpushed := _unpushed(installation.registry, objects):
        yield f"  pushes    {', '.join(unpushed)}"
    for one in wanted:
        workload = one.workload
        load = f"{workload.requests_per_s:g} requests/s from {counted(workers_for(workload), 'Locust worker')}"
        yield f"  load      {one.name}: {counted(workload.pods, 'pod')}, {load}; app nodes may become NotReady"
        for act in one.actions:
            yield f"  fault     {act.name} for {act.heal_at_s - act.inject_at_s:g} s, at most {OVERDUE_S:g} s longer: {act.blast_radius}"
    if wanted:
        longest_s = max(one.steady_s + WAIT_S + end_s(one) for one in wanted)
        yield f"  duration  {counted(runs * len(wanted), 'run')} at most, each with up to {longest_s / 60:.0f} min of load, after some minutes to start pods"


def _install(cluster: ExistingCluster, kube: ScopedKube, login: str, objects: Sequence[Object], console: LabConsole) -> None:
    with _locked(cluster):
        installation, registry = cluster.installation, cluster.installation.registry
        if install.find_installation(kube):
            with contextlib.suppress(Unavailable):  # agents that do not answer are applied again below
                cluster.nodes.claim()  # a run on another machine must not lose its pods
        install.open_namespace(console, kube, installation)
        _show(console, [checks.admission(kube, fitted(objects, installation))])
        unpushed = _unpushed(registry, objects)
        push.push(console, registry, {tag: in_registry(registry, tag) for tag in unpushed})
        cluster.installation = replace(installation, digests={tag: one.digest for tag, one in push.pushed(registry).items()})
        install.install(console, cluster, login)
        cluster.nodes.claim()
    for line in _cpu_left(cluster):
        console.line(line)


def _cpu_left(cluster: ExistingCluster) -> Iterator[str]:
    """What CPU alone can do to each app node."""
    yield "when pods want all CPU, kubelet and runtime keep"
    alike: dict[tuple[float, float], list[str]] = {}
    for node, left in cluster.cpu_left().items():
        alike.setdefault((left["kept_cores"], left["cores"]), []).append(node)
    for (kept, cores), nodes in sorted(alike.items()):
        yield f"  {kept:.3g} of {cores:g} cores on {', '.join(nodes)}"
    yield "  CPU alone loses a node only if they need more than that; the report compares it with what they use"


def _uninstall(cluster: ExistingCluster, console: LabConsole) -> None:
    cluster.state.mkdir(mode=0o700, parents=True, exist_ok=True)
    with _locked(cluster):
        for warning in install.uninstall(console, cluster):
            console.line(f"warning: {warning}")
    shutil.rmtree(cluster.state, ignore_errors=True)


def _locked(cluster: ExistingCluster) -> contextlib.AbstractContextManager[object]:
    return run_lock(cluster.state / paths.LOCK.name, SystemClock())


def _show(console: LabConsole, results: Iterable[checks.Check]) -> None:
    """One line for each check.

    Raises:
        Refused: one has failed.
    """
    failed = []
    for check in results:
        console.line(f"{'missing' if check.fix else 'ok':<9}{check.subject:<12}{check.saw}")
        failed += [check] * bool(check.fix)
    if failed:
        causes = "; ".join(f"{check.subject}: {check.saw}" for check in failed)
        raise Refused("use this cluster", causes, "\n       ".join(check.fix for check in failed))


def _images(objects: Iterable[Object]) -> list[str]:
    named = (container["image"] for pod in filter(None, map(pod_of, objects)) for container in containers(pod))
    return list(dict.fromkeys(image if ":" in image.rpartition("/")[2] else f"{image}:latest" for image in named))


def _unpushed(registry: str, objects: Sequence[Object]) -> list[str]:
    """Images of these objects that this machine has in a newer state than the registry. Without an engine, the registry's count."""
    return push.changed(registry, _images(objects)) if engine.find() else []
