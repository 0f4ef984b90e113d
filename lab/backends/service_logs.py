"""Stores the logs of the platform's services and of the kubelets in a run's folder.

Secrets are removed first. The verdict reads only the history, so each log is also searched for
known failures, and is described by the fields of a `log_file` event, in one of two forms:

    {"name": "kubelet-worker2", "lines": 812, "lines_left_out": 0, "restarts": 1}
    {"name": "kubelet-worker3", "problem": "timed out"}
"""

import re
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

from lab.adapters.kube import NAME_LABEL, PODS, Kube, Object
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
    r"""((?:password|secret[_-]?id|token|unseal key)\\?"?"""  # the name of a field,
    r"""(?:=|: ?(?=\\?"|\S{16}))\\?"?"""  # then "=", or ":" before a quoted or long value;
    r"""|\bBearer )"""  # or the start of a bearer token;
    r"""[^\s"\\&,;]+"""  # then the value, which is replaced.
    r"""|\b(?:hv)?s\.[\w-]{24,}""",  # A token of Vault 1.0 or later is replaced anywhere.
    re.IGNORECASE,
)

_KUBELET_START = "systemd[1]: Started kubelet"
_KUBELET_OOM_KILL = "kubelet.service: Failed with result 'oom-kill'"

_RAFT_WAITS_FOR_CONSUL = re.compile(r"^\d+ @.*\n#.*\(\*Raft\)\.runLeader[.+]", re.MULTILINE)
_CONSUL_WAITS_FOR_LEADER_LOOP = re.compile(
    r"\(\*WaitGroup\)\.Wait\+.*\n#.*\(\*Server\)\.monitorLeadership\+"
)
_DEADLOCK_STACKS = (_RAFT_WAITS_FOR_CONSUL, _CONSUL_WAITS_FOR_LEADER_LOOP)
"""A Consul server that keeps both of these stacks has the deadlock of
https://github.com/hashicorp/consul/issues/6852."""

LogSource = Callable[[], tuple[str, int]]
"""A source returns its text, and the number of lines that the size limit has left out."""


def save_service_logs(
    cluster: PlatformCluster, kube: Kube, folder: Path, last_s: float, *, on_kind: bool
) -> list[dict[str, Any]]:
    """Store the last `last_s` seconds of each log in the run's folder, and describe each log."""
    since_utc_s = cluster.clock.utc().timestamp() - last_s
    problems = []
    try:
        query = {"labelSelector": SERVICE_POD_SELECTOR}
        pods = kube.get(PODS, query, timeout_s=API_TIMEOUT_S)["items"]
    except LabError as error:
        pods = []
        problems.append({"name": "services", "problem": reason(error)})

    sources: dict[str, LogSource] = {}
    scheduled_pods = [pod for pod in pods if pod["spec"].get("nodeName")]
    for pod in scheduled_pods:
        sources |= _container_logs(cluster, pod, since_utc_s)
        if on_kind and pod["metadata"]["labels"][NAME_LABEL] == "consul":
            server = pod["metadata"]["name"]
            sources[f"{server}-goroutines"] = partial(_read_goroutines, kube, server)

    # On an existing cluster, the kubelets' logs are not the lab's to read.
    if on_kind:
        for node in cluster.roles:
            short_name = node.removeprefix("cascade-lab-")
            sources[f"kubelet-{short_name}"] = partial(
                cluster.nodes.send_to, node, Handlers.kubelet_log, since_utc_s, FILE_BYTES_MAX
            )

    return [*problems, *_write_logs(sources, folder / LOGS_FOLDER, _lab_secrets(cluster.state))]


def _container_logs(
    cluster: PlatformCluster, pod: Object, since_utc_s: float
) -> dict[str, LogSource]:
    """Return a source for each container of the pod. The node agent reads the logs."""
    pod_id = f"{pod['metadata']['name']}_{pod['metadata']['uid']}"
    node = pod["spec"]["nodeName"]

    def read(container: str) -> tuple[str, int]:
        return cluster.nodes.send_to(
            node, Handlers.container_log, pod_id, container, since_utc_s, FILE_BYTES_MAX
        )

    containers = [container["name"] for container in pod["spec"]["containers"]]
    return {service_name(pod, container): partial(read, container) for container in containers}


def _read_goroutines(kube: Kube, server: str) -> tuple[str, int]:
    """Read the stacks of a Consul server, because a deadlock leaves nothing in its log."""
    path = server_proxy_path(server, "/debug/pprof/goroutine?debug=1")
    text = kube.text(path, timeout_s=API_TIMEOUT_S)
    return text[:FILE_BYTES_MAX], text[FILE_BYTES_MAX:].count("\n")


def _write_logs(
    sources: Mapping[str, LogSource], folder: Path, secrets: Sequence[str]
) -> list[dict[str, Any]]:
    def write(name: str) -> dict[str, Any]:
        try:
            text, lines_left_out = sources[name]()
            (folder / f"{name}.log").write_text(redact(text, secrets), encoding="utf-8")
        except LabError as error:
            return {"name": name, "problem": redact(reason(error), secrets)}
        except OSError as error:
            return {"name": name, "problem": redact(str(error), secrets)}

        size = {"lines": text.count("\n"), "lines_left_out": lines_left_out}
        return {"name": name, **size, **find_failures(text)}

    folder.mkdir(exist_ok=True)
    # All sources are read at once, so that their time-outs do not add up.
    with ThreadPoolExecutor(max(1, len(sources))) as pool:
        return list(pool.map(write, sorted(sources)))


def find_failures(text: str) -> dict[str, int]:
    """Return the failures that a log shows, such as `{"restarts": 2}`, or `{}` if it shows none."""
    failures = {
        "restarts": text.count(_KUBELET_START),
        "oom_kills": text.count(_KUBELET_OOM_KILL),
        "raft_is_blocked": all(stack.search(text) for stack in _DEADLOCK_STACKS),
    }
    return {name: value for name, value in failures.items() if value}


def redact(text: str, secrets: Sequence[str]) -> str:
    """Replace the secrets with `***`, and also whatever else looks like a credential."""
    for secret in secrets:
        if secret:
            text = text.replace(secret, "***")
    return _CREDENTIAL.sub(r"\1***", text)


def _lab_secrets(state: Path) -> list[str]:
    """Return Consul's gossip keys, and the keys and credentials of Vault."""
    secrets = [file.read_text(encoding="ascii") for file in gossip_key.KEYS_DIR.glob("*.key")]

    keys = VaultKeys.load(state / paths.VAULT_KEYS.name)
    if keys:
        vault_secrets = [keys.unseal_key, keys.root_token]
        if keys.deployer:
            vault_secrets += [keys.deployer.role_id, keys.deployer.secret_id]
        secrets += [secret.get_secret_value() for secret in vault_secrets]
    return secrets
