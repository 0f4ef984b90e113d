"""Explains why no line of a deployment has arrived, which ends an experiment or a shipper test.

The error shows the best clue that the lab has: a record without the lab's ids, the server's first
rejection, or the end of the shipper's log. In the messages, the *writers* are the pods that write
the test's lines, and the *plan* is what `--dry-run` prints.
"""

from lab.adapters.kube import Kube
from lab.core.errors import Aborted
from lab.deployments import writer_pods
from lab.deployments.deployment import OTHER_PROGRAM, Deployment
from lab.deployments.destinations.receiver.observations import REJECTION_CHARACTERS_MAX
from lab.deployments.pods import quoted_deployment_log
from lab.logs.arrivals import LineArrivals
from lab.logs.containers import (
    quoted_log,
)
from lab.logs.no_lines import unreadable_error


def nothing_delivered_error(
    kube: Kube, deployment: Deployment, arrivals: LineArrivals, waited_s: float
) -> Aborted:
    """Return the error for a user's shipper from which no line has arrived, without secrets."""
    rejection = arrivals.first_rejection
    unreadable_bytes = arrivals.unreadable

    # Records without ids prove nothing if the app's lines may have been filtered out or rejected.
    if unreadable_bytes and not deployment.filters and not rejection:
        sample = _printable(deployment, unreadable_bytes.decode(errors="replace"), is_cut=True)
        return unreadable_error(deployment.name, sample)

    servers = [output.title for output in deployment.outputs if output.addresses]
    destinations = ", ".join([*deployment.topics, *servers])
    summary = "; ".join(
        [f"none arrived in {destinations} within {waited_s:.0f} s", *deployment.filters]
    )
    log = f"its log ends with:\n{quoted_deployment_log(kube, deployment)}"
    tried = f"get log lines from the shipper {deployment.name}"
    advice = _advice_for_silent_deployment(deployment)
    if not rejection:
        return Aborted(tried, f"{summary}; {log}", advice)

    is_cut = len(rejection) >= REJECTION_CHARACTERS_MAX
    answer = quoted_log(_printable(deployment, rejection, is_cut=is_cut))
    return Aborted(
        tried,
        f"{summary}; the server's first rejection was:\n{answer}\n{log}",
        f"remove the cause of this rejection; if that does not help, {advice}",
    )


def _advice_for_silent_deployment(deployment: Deployment) -> str:
    if deployment.needed_options:
        options = " ".join(deployment.needed_options)
        return f"add {options}, without which its config drops the writers"

    advice = (
        "check that it reads and keeps the logs of the pods app-*, "
        f"which a shipper test adapts with {writer_pods.OPTIONS}"
    )
    if deployment.topics:
        advice += (
            ", and that its client supports Kafka 4 "
            "(Filebeat before 9 needs `version: 2.1.0`; SCRAM needs librdkafka 2.6.1 or later)"
        )
    if deployment.program == OTHER_PROGRAM:
        advice += ", and that it sends to the address in the plan, which --destination changes"
    return advice


def _printable(deployment: Deployment, text: str, *, is_cut: bool) -> str:
    """Return the text without secrets, and with its control characters escaped."""
    text = deployment.redact_log(text)
    if is_cut:
        # A cut text may end in a part of a secret, which `redact` would miss.
        longest_secret = max(map(len, deployment.secrets), default=0)
        text = text[: max(0, len(text) - longest_secret)]
    return text.encode("unicode_escape").decode()
