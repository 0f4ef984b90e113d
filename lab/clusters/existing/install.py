"""The lab's stay on a team's cluster: moving in, what is there, and moving out. Each step is idempotent."""

import contextlib
import json
import secrets
from collections.abc import Sequence
from pathlib import Path

from lab.adapters.clock import SystemClock
from lab.adapters.kube import NAME_LABEL, NAMESPACE, NAMESPACES, Object
from lab.adapters.scoped_kube import KINDS, ScopedKube
from lab.agent.commands import Handlers
from lab.clusters.existing import manifests
from lab.clusters.existing.checks import PART_OF
from lab.clusters.existing.cluster import ExistingCluster
from lab.clusters.existing.objects import PULL_SECRET, RUN, Installation, fitted
from lab.core.errors import Aborted, LabError, Refused, Unavailable
from lab.core.progress import Progress
from lab.platform import overlays
from lab.platform.reset import held_up, pod_ready
from lab.platform.settle import until

HOME = f"{NAMESPACES}/{NAMESPACE}"
RECORD = "installation"
"""The ConfigMap by which later commands find the stay, also from another machine."""
HELPERS = ("node-agent", "coordinator")
STARTS_WITHIN_S = 300.0
"""Chosen: the nodes pull an image first."""
ENDS_WITHIN_S = 45.0
"""Chosen: the lab's pods end within 10 s. Those of a lost node never do."""
GONE_WITHIN_S = 120.0
"""Chosen: Kubernetes deletes an empty namespace within 10 s."""
CLOCK = SystemClock()


def find_installation(kube: ScopedKube) -> Installation | None:
    """The stay that is under way, or None."""
    record = kube.find(f"{KINDS['ConfigMap']}/{RECORD}") if _is_ours(kube.find(HOME)) else None
    if record is None or RUN not in record["metadata"].get("labels", {}):
        return None
    return Installation(record["metadata"]["labels"][RUN], record["data"]["registry"], bool(record["data"].get("login")))


def login_of(file: Path, registry: str) -> str:
    """The login for this registry from a file like Docker's config.json, and none of its other logins.

    Raises:
        Refused: it has none.
    """
    host = registry.partition("/")[0]
    example = json.dumps({"auths": {host: {"username": "USER", "password": "PASSWORD"}}})
    try:
        logins = json.loads(file.read_text(encoding="utf-8-sig"))["auths"]
        ours = {name: login for name, login in logins.items() if name.split("//")[-1].partition("/")[0].removeprefix("index.") == host}
        usable = any(login.get("auth") or login.get("password") for login in ours.values())
    except (OSError, ValueError, LookupError, TypeError, AttributeError) as error:
        why = error.strerror if isinstance(error, OSError) else "it is not JSON with a field auths"
        raise Refused(f"read the pull secret {file}", why or "", f"write a file with {example}") from error
    if not usable:
        raise Refused(
            f"use the pull secret {file}", f"it has no password for {host}; a keychain may have it", f"write a file with {example}"
        )
    return json.dumps({"auths": ours})


def open_namespace(progress: Progress, kube: ScopedKube, installation: Installation) -> None:
    """Create the namespace, unless an administrator has. Only one that the lab has created carries the run's label."""
    if kube.find(HOME) is None:
        home = manifests.read("rights")[0]
        home["metadata"]["labels"][RUN] = installation.run
        kube.create(NAMESPACES, home)
    account = f"{HOME}/serviceaccounts/default"  # no pod is admitted without it
    until(progress, CLOCK, f"the namespace {NAMESPACE}", lambda: "" if kube.find(account) else "no service account yet", ENDS_WITHIN_S)


def install(progress: Progress, cluster: ExistingCluster, login: str) -> None:
    """Start the lab's helpers, and wait until each agent answers. `login` is a new pull secret, or "".

    Raises:
        Aborted: they do not start; the message has Kubernetes' reason, such as ImagePullBackOff.
    """
    installation = cluster.installation
    about = {
        "registry": installation.registry,
        "login": "yes" * installation.has_login,
        "digests": json.dumps(installation.digests, sort_keys=True),
    }
    with contextlib.closing(cluster.kube()) as kube:
        if (before := kube.find(f"{KINDS['ConfigMap']}/{RECORD}")) and before["data"] != about:
            overlays.note(kube, overlays.UNFINISHED)  # the next reset gives the platform its new images
        objects = [manifests.plain("ConfigMap", RECORD, data=about)]
        if login:
            objects.append(
                manifests.plain("Secret", PULL_SECRET, type="kubernetes.io/dockerconfigjson", stringData={".dockerconfigjson": login})
            )
        if kube.find(f"{KINDS['Secret']}/agents") is None:
            objects.append(manifests.plain("Secret", "agents", stringData={"token": secrets.token_hex()}))
        for item in fitted([*objects, *manifests.helpers()], installation):
            kube.apply(item)
        until(progress, CLOCK, "the coordinator and the agents", lambda: _starting(kube, len(cluster.roles) + 1), STARTS_WITHIN_S)
    await_agents(progress, cluster)


def await_agents(progress: Progress, cluster: ExistingCluster) -> None:
    """Wait until each agent answers; the kubelet starts one that was killed.

    Raises:
        Aborted: the time is up.
    """

    def look() -> str:
        cluster.nodes.consul_agents()  # all of them are asked
        return ""

    until(progress, CLOCK, "an answer of each agent", look, GONE_WITHIN_S)


def has_platform(kube: ScopedKube) -> bool:
    """Were the manifests of an arm applied?"""
    return kube.find(f"{KINDS['Deployment']}/app") is not None and overlays.MADE_FROM in kube.get(HOME)["metadata"].get("annotations", {})


def present(kube: ScopedKube) -> list[str]:
    """All that carries the run's label, as `Kind/name`."""
    home = kube.find(HOME)
    if home is None or not _is_ours(home):
        return []
    inside = [
        f"{kind}/{item['metadata']['name']}" for kind, path in KINDS.items() for item in kube.get(path, {"labelSelector": RUN})["items"]
    ]
    return [*([f"Namespace/{NAMESPACE}"] if RUN in home["metadata"]["labels"] else []), *inside]


def uninstall(progress: Progress, cluster: ExistingCluster) -> list[str]:
    """Remove all that carries the run's label; returns warnings about what could not be confirmed.

    Raises:
        Refused: a run on another machine uses the lab.
        Aborted: something is still there; the message names it.
    """
    with contextlib.closing(cluster.kube()) as kube:
        if not _is_ours(home := kube.find(HOME)):
            return []
        warnings = []
        with contextlib.suppress(Unavailable):  # agents that do not answer must not keep the lab here
            cluster.nodes.claim()
        if kube.find(f"{KINDS['DaemonSet']}/node-agent"):
            _remove(progress, kube, "the platform's pods to end", f"{RUN},{NAME_LABEL} notin ({','.join(HELPERS)})")
            try:
                cluster.nodes.send(Handlers.remove_files)
            except LabError as error:
                warnings.append(f"/var/lib/cascade-lab may be left on a node: {error.failure}: {error.cause}")
        cluster.close()
        _remove(progress, kube, "the agents to end", RUN)
        if home and RUN in home["metadata"]["labels"]:
            kube.delete(HOME)
        else:
            kube.merge(HOME, {"metadata": {"annotations": dict.fromkeys((overlays.ANNOTATION, overlays.MADE_FROM))}})
            for kind in KINDS:
                kube.delete_collection(kind, RUN)
        until(progress, CLOCK, "the lab's objects to be gone", lambda: ", ".join(_left(kube)), GONE_WITHIN_S)
    return warnings


def _left(kube: ScopedKube) -> list[str]:
    home = kube.find(HOME)
    return [f"Namespace/{NAMESPACE}"] if home and "deletionTimestamp" in home["metadata"] else present(kube)


def _remove(progress: Progress, kube: ScopedKube, title: str, selector: str) -> None:
    """Delete pods and what makes them. Those of a lost node would hold the namespace for ever."""
    for kind in ("Deployment", "StatefulSet", "DaemonSet", "Pod"):
        kube.delete_collection(kind, selector)
    try:
        until(progress, CLOCK, title, lambda: f"{len(pods)} left" if (pods := kube.pods(selector)) else "", ENDS_WITHIN_S)
    except Aborted:
        kube.delete_pods(selector)


def _starting(kube: ScopedKube, wanted: int) -> str:
    pods: Sequence[Object] = kube.pods(f"{NAME_LABEL} in ({','.join(HELPERS)})")
    ready = sum(map(pod_ready, pods))
    return "" if ready == wanted == len(pods) else f"{ready} of {wanted} ready{held_up(pods)}"


def _is_ours(home: Object | None) -> bool:
    return home is not None and home["metadata"].get("labels", {}).get(PART_OF) == "cascade-lab"
