"""Explains why no line of a shipper has arrived."""

from lab.adapters.kube import Kube
from lab.core.errors import Aborted
from lab.logs import writer_pods
from lab.logs.arrivals import LineArrivals
from lab.logs.containers import SHIPPER_POD_SELECTOR, indented, log_tail, read_log, shipper_containers
from lab.logs.deployment import OTHER_PROGRAM, Deployment
from lab.logs.destinations.receiver.observations import REJECTION_CHARACTERS_MAX
from lab.logs.table import Shipper

FIRST_LINE_TIMEOUT_S = 100.0
"""A shipper may flush or look for new files only once a minute, as Fluentd does by default, and the first line takes up to 12 s."""


def nothing_shipped_error(kube: Kube, shipper: Shipper, arrivals: LineArrivals, waited_s: float) -> Aborted:
    """Return the error for a shipper from which no line has arrived, with a sample of its records or the end of its log."""
    if arrivals.unreadable:
        return _unreadable_error(shipper.name, repr(arrivals.unreadable)[2:-1])
    containers = (container for container in shipper_containers(kube.pods(SHIPPER_POD_SELECTOR)) if container.shipper == shipper.name)
    log = next((container.last_exit.get("message") or read_log(kube, container) for container in containers), "")
    return Aborted(
        f"get log lines from the shipper {shipper.name}",
        f"none arrived in the topic {shipper.topic} within {waited_s:.0f} s; its log ends with:\n{indented(log)}",
        "let its config read $LOG_FILE, write to the topic $KAFKA_TOPIC of the broker $KAFKA, and flush at least once a minute",
    )


def nothing_delivered_error(kube: Kube, deployment: Deployment, arrivals: LineArrivals, waited_s: float) -> Aborted:
    """Return the same error for a deployment, without its secrets."""
    if arrivals.unreadable and not deployment.filters and not arrivals.first_rejection:
        return _unreadable_error(deployment.name, _printable(deployment, arrivals.unreadable.decode(errors="replace"), is_cut=True))
    filters = "".join(f"; {sentence}" for sentence in deployment.filters)
    places = [*deployment.topics, *(output.title for output in deployment.outputs if output.addresses)]
    checks = [f"that it reads and keeps the logs of the pods app-*, which a shipper test adapts with {writer_pods.OPTIONS}"]
    if deployment.topics:
        checks.append("that its client supports Kafka 4 (Filebeat before 9 needs `version: 2.1.0`; SCRAM needs librdkafka 2.6.1 or later)")
    if deployment.program == OTHER_PROGRAM:
        checks.append("that it sends to the address in the plan, which --destination changes")
    advice, rejection = f"check {', and '.join(checks)}", " "
    if deployment.needed_options:
        advice = f"add {' '.join(deployment.needed_options)}, without which its config drops the writers"
    if text := arrivals.first_rejection:
        shown = _printable(deployment, text, is_cut=len(text) >= REJECTION_CHARACTERS_MAX)
        rejection = f" the server's first rejection was:\n{indented(shown)}\n"
        advice = f"remove the cause of this rejection; if that does not help, {advice}"
    cause = f"none arrived in {', '.join(places)} within {waited_s:.0f} s{filters};{rejection}its log ends with:"
    return Aborted(f"get log lines from the shipper {deployment.name}", f"{cause}\n{log_tail(kube, deployment)}", advice)


def _printable(deployment: Deployment, text: str, *, is_cut: bool) -> str:
    """Return a text without secrets and control characters. A cut text may end in a part of a secret, which `redact` would miss."""
    text = deployment.redact(text)
    unsafe = max(map(len, deployment.secrets), default=0) if is_cut else 0
    return text[: max(0, len(text) - unsafe)].encode("unicode_escape").decode()


def _unreadable_error(shipper: str, sample: str) -> Aborted:
    return Aborted(
        f"count the lines of the shipper {shipper}",
        f"its records do not have the text line:POD:NUMBER: of the app's lines; one starts with\n{indented(sample)}",
        "let it read the pods app-* and keep the field `message`, without encoding, encrypting or compressing it",
    )
