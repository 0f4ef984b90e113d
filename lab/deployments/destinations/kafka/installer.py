"""Restarts the lab's Kafka with the listeners, users and topics that the shippers expect.

Kafka reads its listeners from a Secret, but only when it starts. So the installer writes that
Secret and deletes Kafka's pod, which the StatefulSet then replaces.
"""

from collections.abc import Sequence
from contextlib import closing
from functools import partial

from pydantic import SecretStr

from lab.adapters.kafka import Broker
from lab.adapters.kube import NAMESPACE, Kube, label_selector
from lab.backends.kind.installation import KAFKA_LISTENERS, wait_for_no_problem
from lab.clusters.kind.cluster import KindCluster
from lab.core.errors import START_OVER, Command, Refused, TimedOut
from lab.core.progress import Progress
from lab.deployments.deployment import Deployment
from lab.deployments.destinations.installer import is_ready
from lab.deployments.destinations.kafka import listeners

KAFKA_TIMEOUT_S = 120.0
"""Kafka restarts within 10 s, or within 30 s on a busy machine."""
REQUEST_TIMEOUT_S = 15.0
_PROBE_TIMEOUT_S = 2.0

_KAFKA_PODS = label_selector("kafka")


def uses_kafka(deployments: Sequence[Deployment]) -> bool:
    """Return whether any of the shippers connects to Kafka."""
    for deployment in deployments:
        if deployment.brokers or any(output.kind == "kafka" for output in deployment.outputs):
            return True
    return False


class KafkaInstaller:
    """Implements `Installer` for the Kafka outputs of some deployments."""

    object_names = (KAFKA_LISTENERS,)

    def __init__(self, deployments: Sequence[Deployment]) -> None:
        self._plan = listeners.plan_brokers(deployments)
        self.routes = self._plan.routes
        self._topics = {topic for deployment in deployments for topic in deployment.topic_names}
        self._deleted_pod_uids: set[str] = set()  # An old pod may still be ready for a moment.

    def start(self, cluster: KindCluster, kube: Kube) -> None:  # noqa: ARG002  # `Installer` has it.
        files = listeners.secret_files(self._plan)
        secrets = {name: SecretStr(text) for name, text in files.items()}
        kube.apply_secret(KAFKA_LISTENERS.name, secrets)

        self._deleted_pod_uids = {pod["metadata"]["uid"] for pod in kube.pods(_KAFKA_PODS)}
        kube.delete_pods(_KAFKA_PODS)

    def wait_until_ready(self, progress: Progress, cluster: KindCluster, kube: Kube) -> None:
        """Wait until a new pod of Kafka answers, and add the users and topics."""
        _require_configurable_kafka(kube)

        with progress.step("Starting Kafka with the shipper's listeners", KAFKA_TIMEOUT_S):
            check = partial(self._why_not_ready, cluster, kube)
            if problem := wait_for_no_problem(cluster, check, KAFKA_TIMEOUT_S):
                advice = Command("lab status") + "; to start over: " + START_OVER
                raise TimedOut(f"after {KAFKA_TIMEOUT_S:.0f} s waiting for Kafka", problem, advice)

        self._add_users_and_topics(cluster)

    def _add_users_and_topics(self, cluster: KindCluster) -> None:
        with closing(Broker(cluster.clock, port=cluster.endpoints.kafka)) as broker:
            for login in self._plan.scram_logins:
                broker.add_scram_user(
                    login.mechanism, login.user, login.password, REQUEST_TIMEOUT_S
                )
            broker.create_topics(sorted(self._topics), REQUEST_TIMEOUT_S)

    def _why_not_ready(self, cluster: KindCluster, kube: Kube) -> str | None:
        ready_uids = {pod["metadata"]["uid"] for pod in kube.pods(_KAFKA_PODS) if is_ready(pod)}
        if not ready_uids - self._deleted_pod_uids:
            return "its pod is not ready"
        return None if cluster.broker_answers(_PROBE_TIMEOUT_S) else "no answer yet"


def _require_configurable_kafka(kube: Kube) -> None:
    """Refuse a cluster whose Kafka is turned off, or does not mount the listeners' Secret."""
    spec = kube.get(f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/kafka")["spec"]
    volumes = spec["template"]["spec"]["volumes"]
    mounted_secrets = [volume.get("secret", {}).get("secretName") for volume in volumes]
    if not spec["replicas"] or KAFKA_LISTENERS.name not in mounted_secrets:
        cause = "the cluster runs no Kafka, or that of an earlier version"
        raise Refused("add listeners to Kafka", cause, START_OVER)
