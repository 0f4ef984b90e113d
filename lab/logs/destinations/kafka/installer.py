"""Restarts the lab's Kafka with the listeners, users and topics that the shippers expect."""

from collections.abc import Sequence
from contextlib import closing

from pydantic import SecretStr

from lab.adapters.kafka import Broker
from lab.adapters.kube import NAMESPACE, Kube, label_selector
from lab.adapters.kube_objects import ObjectName
from lab.core.errors import Refused, TimedOut
from lab.core.progress import Progress
from lab.logs.deployment import Deployment
from lab.logs.destinations.installer import Target, is_ready, poll_cluster
from lab.logs.destinations.kafka import listeners

KAFKA_TIMEOUT_S = 120.0
"""Kafka restarts within 10 s, or within 30 s on a busy machine."""
REQUEST_TIMEOUT_S = 15.0

_LISTENERS_SECRET = ObjectName("v1", "Secret", NAMESPACE, listeners.SECRET_NAME)
_KAFKA_PODS = label_selector("kafka")


def uses_kafka(deployments: Sequence[Deployment]) -> bool:
    """Return whether any of the shippers writes to Kafka."""
    return any(one.brokers or any(output.kind == "kafka" for output in one.outputs) for one in deployments)


class KafkaInstaller:
    """Implements `Installer` for the Kafka outputs of these deployments."""

    object_names = (_LISTENERS_SECRET,)

    def __init__(self, deployments: Sequence[Deployment]) -> None:
        self._plan = listeners.plan_brokers(deployments)
        self._topics = sorted({topic for deployment in deployments for topic in deployment.topic_names})
        self._outdated_uids: set[str] = set()
        self.routes = self._plan.routes

    def start(self, cluster: Target, kube: Kube) -> None:  # noqa: ARG002  # `Installer` requires it.
        """Store the listeners, and delete Kafka's pod."""
        kube.apply_secret(listeners.SECRET_NAME, {name: SecretStr(text) for name, text in listeners.secret_files(self._plan).items()})
        self._outdated_uids = {pod["metadata"]["uid"] for pod in kube.pods(_KAFKA_PODS)}
        kube.delete_pods(_KAFKA_PODS)

    def wait_until_ready(self, progress: Progress, cluster: Target, kube: Kube) -> None:
        """Wait until a new pod of Kafka answers, and add the users and topics."""
        spec = kube.get(f"/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/kafka")["spec"]
        secrets = [volume.get("secret", {}).get("secretName") for volume in spec["template"]["spec"]["volumes"]]
        if not spec["replicas"] or listeners.SECRET_NAME not in secrets:
            raise Refused("add listeners to Kafka", "the cluster runs no Kafka, or that of an earlier version", "lab down && lab up")

        def check() -> str | None:
            if not any(is_ready(pod) and pod["metadata"]["uid"] not in self._outdated_uids for pod in kube.pods(_KAFKA_PODS)):
                return "its pod is not ready"
            return None if cluster.broker_answers(2.0) else "no answer yet"

        with progress.step("Starting Kafka with the shipper's listeners", KAFKA_TIMEOUT_S):
            if problem := poll_cluster(cluster, check, KAFKA_TIMEOUT_S):
                raise TimedOut(f"after {KAFKA_TIMEOUT_S:.0f} s waiting for Kafka", problem, "lab status; to start over: lab down && lab up")
        with closing(Broker(cluster.clock, port=cluster.endpoints.kafka)) as broker:
            for login in self._plan.scram_logins:
                broker.add_scram_user(login.mechanism, login.user, login.password, REQUEST_TIMEOUT_S)
            broker.create_topics(self._topics, REQUEST_TIMEOUT_S)


def restart_if_changed(kube: Kube, removed: Sequence[ObjectName]) -> None:
    """Give Kafka a new pod without listeners, users and topics, if the removed installation has used it."""
    if _LISTENERS_SECRET in removed:
        kube.delete_pods(_KAFKA_PODS)
