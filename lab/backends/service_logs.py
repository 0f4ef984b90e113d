"""Stores the logs of the platform's services and of the kubelets in a run's folder."""

import re
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from lab.adapters.kube import NAME_LABEL, PODS, Kube
from lab.adapters.secrets import VaultKeys
from lab.agent.commands import Handlers
from lab.core import paths
from lab.core.errors import LabError
from lab.history.history import LOGS_FOLDER
from lab.platform import gossip_key
from lab.platform.cluster import PlatformCluster
from lab.probes.consul import server_proxy_path
from lab.probes.polling import reason
from lab.probes.services import SERVICE_POD_SELECTOR, service_name

FILE_BYTES_MAX = 500_000
"""Chosen: the 19 files of a cascade stay below 10 MB."""
API_TIMEOUT_S = 4.0
"""Chosen: the user waits for the result meanwhile."""
_CREDENTIAL = re.compile(
    r"""((?:password|secret[_-]?id|token|unseal key)\\?"?(?:=|: ?(?=\\?"|\S{16}))\\?"?|\bBearer )[^\s"\\&,;]+|\b(?:hv)?s\.[\w-]{24,}""",
    re.IGNORECASE,
)
"""This matches the value of a credential's field, and a token of Vault 1.0 or later."""
_KUBELET_START = "systemd[1]: Started kubelet"
_KUBELET_OOM_KILL = "kubelet.service: Failed with result 'oom-kill'"
_RAFT_WAITS_FOR_CONSUL = re.compile(r"^\d+ @.*\n#.*\(\*Raft\)\.runLeader[.+]", re.MULTILINE)
_CONSUL_WAITS_FOR_LEADER_LOOP = re.compile(r"\(\*WaitGroup\)\.Wait\+.*\n#.*\(\*Server\)\.monitorLeadership\+")
"""A server that keeps both of these stacks has the deadlock of https://github.com/hashicorp/consul/issues/6852."""

LogSource = Callable[[], tuple[str, int]]
"""A source returns its text, and the number of lines that the size limit has left out."""


def save_service_logs(cluster: PlatformCluster, kube: Kube, folder: Path, last_s: float, *, on_kind: bool) -> list[dict[str, Any]]:
    """Implement `World.save_logs`. On an existing cluster, the kubelets' logs are not the lab's to read."""
    since_utc_s = cluster.clock.utc().timestamp() - last_s
    sources: dict[str, LogSource] = {}
    problems = []
    try:
        pods = kube.get(PODS, {"labelSelector": SERVICE_POD_SELECTOR}, timeout_s=API_TIMEOUT_S)["items"]
    except LabError as error:
        pods, problems = [], [{"name": "services", "problem": reason(error)}]
    for pod in (pod for pod in pods if pod["spec"].get("nodeName")):
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        for container in (container["name"] for container in pod["spec"]["containers"]):
            sources[service_name(pod, container)] = partial(
                cluster.nodes.send_to,
                pod["spec"]["nodeName"],
                Handlers.container_log,
                f"{name}_{uid}",
                container,
                since_utc_s,
                FILE_BYTES_MAX,
            )
        if on_kind and pod["metadata"]["labels"][NAME_LABEL] == "consul":
            sources[f"{name}-goroutines"] = partial(_read_goroutines, kube, name)
    for node in cluster.roles if on_kind else ():
        label = node.removeprefix("cascade-lab-")
        sources[f"kubelet-{label}"] = partial(cluster.nodes.send_to, node, Handlers.kubelet_log, since_utc_s, FILE_BYTES_MAX)
    return [*problems, *_write_logs(sources, folder / LOGS_FOLDER, _lab_secrets(cluster.state))]


def _read_goroutines(kube: Kube, server: str) -> tuple[str, int]:
    """Return the stacks of a Consul server, because a deadlock leaves nothing in its log."""
    text = kube.text(server_proxy_path(server, "/debug/pprof/goroutine?debug=1"), timeout_s=API_TIMEOUT_S)
    return text[:FILE_BYTES_MAX], text[FILE_BYTES_MAX:].count("\n")


def _write_logs(sources: Mapping[str, LogSource], folder: Path, secrets: Sequence[str]) -> list[dict[str, Any]]:
    """Read all sources at once, so that their time-outs do not add up, and describe each file or say why it is missing."""

    def write(name: str) -> dict[str, Any]:
        try:
            text, left_out = sources[name]()
            (folder / f"{name}.log").write_text(redact(text, secrets), encoding="utf-8")
        except (LabError, OSError) as error:
            return {"name": name, "problem": redact(reason(error) if isinstance(error, LabError) else str(error), secrets)}
        return {"name": name, "lines": text.count("\n"), "lines_left_out": left_out, **find_failures(text)}

    folder.mkdir(exist_ok=True)
    with ThreadPoolExecutor(max(1, len(sources))) as pool:
        return list(pool.map(write, sorted(sources)))


def find_failures(text: str) -> dict[str, int]:
    """Return what the verdict needs from a log, since it reads only the history."""
    found = {
        "restarts": text.count(_KUBELET_START),
        "oom_kills": text.count(_KUBELET_OOM_KILL),
        "raft_is_blocked": bool(_RAFT_WAITS_FOR_CONSUL.search(text) and _CONSUL_WAITS_FOR_LEADER_LOOP.search(text)),
    }
    return {name: value for name, value in found.items() if value}


def redact(text: str, secrets: Sequence[str]) -> str:
    """Replace these secrets, and whatever else looks like a credential."""
    for secret in filter(None, secrets):
        text = text.replace(secret, "***")
    return _CREDENTIAL.sub(r"\1***", text)


def _lab_secrets(state: Path) -> list[str]:
    secrets = [file.read_text(encoding="ascii") for file in gossip_key.KEYS_DIR.glob("*.key")]
    if keys := VaultKeys.load(state / paths.VAULT_KEYS.name):
        deployer = (keys.deployer.role_id, keys.deployer.secret_id) if keys.deployer else ()
        secrets += [secret.get_secret_value() for secret in (keys.unseal_key, keys.root_token, *deployer)]
    return secrets
